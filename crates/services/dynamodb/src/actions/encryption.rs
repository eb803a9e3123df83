//! A table's KMS key, which controls access to its items and its stream.

use levada_broker::Table;
use levada_engine::proto::TableRow;
use levada_host::encryption::{
    KeyAccessError, KeyOperation, KeyProblem, KeyUse, TABLE_KEY_TAG, TABLE_VERIFIED_KEY_TAG,
};

use super::context::Context;
use crate::codec::{DynamoDbError, SSEDescription, SSESpecificationInput, SSEStatus, SSEType};

/// Applies a request's encryption settings. If the request has none, the table's key is unchanged.
pub(super) fn set(
    cx: &Context<'_>,
    row: &mut TableRow,
    requested: Option<&SSESpecificationInput>,
) -> Result<(), DynamoDbError> {
    let Some(requested) = requested.map(SSESpecificationInput::requested_key) else {
        return Ok(());
    };
    let owner = (cx.caller.account, &cx.caller.region);
    let invalid = |error: KeyAccessError| {
        DynamoDbError::validation(format!("KMS validation error: {}", error.message))
    };
    if let Some(current) = row.tags.remove(TABLE_KEY_TAG) {
        let key_use = KeyUse::for_table(&current, owner, &row.name, &[]);
        cx.host
            .check_key_change(cx.caller, &key_use)
            .map_err(invalid)?;
    }
    row.tags.remove(TABLE_VERIFIED_KEY_TAG);
    if let Some(key) = requested {
        let key_use = KeyUse::for_table(key, owner, &row.name, &[KeyOperation::Decrypt]);
        let arn = cx.host.resolve_key(cx.caller, &key_use).map_err(invalid)?;
        let stored = arn.clone().unwrap_or_else(|| key.to_owned());
        row.tags.insert(TABLE_KEY_TAG.to_owned(), stored);
        row.tags
            .extend(arn.map(|arn| (TABLE_VERIFIED_KEY_TAG.to_owned(), arn)));
    }
    Ok(())
}

/// The description of the encryption, if a key was set and is in effect.
pub(super) fn describe(cx: &Context<'_>, table: &Table) -> Option<SSEDescription> {
    let key = table.row.tags.get(TABLE_KEY_TAG);
    let key = key.filter(|_| cx.host.encryption().may_report_enabled())?;
    let (region, account) = (&table.region, table.account);
    let key_use = KeyUse::for_table(key, (account, region), &table.row.name, &[]);
    if table.row.tags.get(TABLE_VERIFIED_KEY_TAG) != Some(key)
        && let Err(error) = cx.host.check_key(cx.caller, &key_use)
        && error.problem == KeyProblem::NotFound
    {
        return None;
    }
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
