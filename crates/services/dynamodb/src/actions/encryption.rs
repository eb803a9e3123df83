//! A table's encryption key. It is stored and returned, but KMS is never called.

use levada_broker::Table;
use levada_engine::proto::TableRow;
use levada_host::encryption::NO_MASTER_KEY;

use super::context::Context;
use super::reserved::KEY;
use crate::codec::{DynamoDbError, SSEDescription, SSESpecificationInput, SSEStatus, SSEType};

/// Applies a request's encryption settings. If the request has none, the table's key is unchanged.
pub(super) fn set(
    cx: &Context<'_>,
    row: &mut TableRow,
    requested: Option<&SSESpecificationInput>,
) -> Result<(), DynamoDbError> {
    match requested.map(SSESpecificationInput::requested_key) {
        Some(Some(_)) if !cx.host.encryption().may_report_enabled() => {
            return Err(DynamoDbError::validation(NO_MASTER_KEY));
        }
        Some(Some(key)) => row.tags.insert(KEY.to_owned(), key.to_owned()),
        Some(None) => row.tags.remove(KEY),
        None => None,
    };
    Ok(())
}

/// The description of the encryption, if a key was set.
pub(super) fn describe(cx: &Context<'_>, table: &Table) -> Option<SSEDescription> {
    let key = table.row.tags.get(KEY);
    let key = key.filter(|_| cx.host.encryption().may_report_enabled())?;
    let (region, account) = (&table.region, table.account);
    let keys = format!("arn:{}:kms:{region}:{account}", region.partition());
    let key_arn = if key.starts_with("arn:") {
        key.clone()
    } else if key.starts_with("alias/") {
        format!("{keys}:{key}")
    } else {
        format!("{keys}:key/{key}")
    };
    Some(SSEDescription {
        status: Some(SSEStatus::Enabled),
        sse_type: Some(SSEType::Kms),
        kms_master_key_arn: Some(key_arn),
    })
}
