//! The encryption key of a table: it is stored and returned, but nothing is encrypted.

use levada_broker::Table;
use levada_engine::proto::TableRow;
use levada_wire::dynamodb::{EncryptionDescription, EncryptionInput};

use super::reserved::KEY;

/// Applies the encryption settings of a request. Without any the key stays as it is.
pub(super) fn set(row: &mut TableRow, wanted: Option<&EncryptionInput>) {
    match wanted.map(EncryptionInput::wanted) {
        Some(Some(key)) => row.tags.insert(KEY.to_owned(), key.to_owned()),
        Some(None) => row.tags.remove(KEY),
        None => None,
    };
}

/// The description of the encryption, if a key was set.
pub(super) fn describe(table: &Table) -> Option<EncryptionDescription> {
    let key = table.row.tags.get(KEY)?;
    let (region, account) = (&table.region, table.account);
    let keys = format!("arn:{}:kms:{region}:{account}", region.partition());
    let key_arn = if key.starts_with("arn:") {
        key.clone()
    } else if key.starts_with("alias/") {
        format!("{keys}:{key}")
    } else {
        format!("{keys}:key/{key}")
    };
    Some(EncryptionDescription {
        key_arn,
        ..EncryptionDescription::default()
    })
}
