//! Converts catalog errors, routing errors and failed writes to DynamoDB errors.

use levada_broker::{RouteError, Table};
use levada_engine::proto::{CatalogError, WriteResult, WriteStatus, item_write};
use levada_host::Failure;
use levada_types::attribute::decode_item;
use levada_types::{Item, attribute};
use levada_wire::AwsError;
use tracing::error;

use crate::codec::{CancellationReason, DynamoDbError, DynamoDbErrorKind, EncodedItem};

/// Converts the error for a table change that the catalog rejected.
pub(super) fn from_catalog_error(catalog_error: CatalogError, table: &str) -> Failure {
    match catalog_error {
        CatalogError::NoSuchTable => DynamoDbError::table_not_found(table).into(),
        CatalogError::TableExists => DynamoDbError::new(
            DynamoDbErrorKind::ResourceInUse,
            format!("Table already exists: {table}"),
        )
        .into(),
        other => {
            error!(
                table,
                ?other,
                "a table metadata update failed with an unexpected result"
            );
            AwsError::internal_failure().into()
        }
    }
}

/// Maps routing errors to DynamoDB's own exceptions, where one exists.
pub(super) fn map_route_error(failure: Failure) -> Failure {
    match failure {
        Failure::Route(RouteError::NoSuchTable) => DynamoDbError::no_such_table().into(),
        Failure::Route(RouteError::Overloaded) => DynamoDbError::new(
            DynamoDbErrorKind::ProvisionedThroughputExceeded,
            "The level of configured provisioned throughput for the table was exceeded. Consider increasing your provisioning level with the UpdateTable API.",
        )
        .into(),
        other => other,
    }
}

/// The item that a write returns, if any.
pub(super) fn returned(result: &WriteResult) -> Result<Option<Item>, Failure> {
    if result.item.is_empty() {
        return Ok(None);
    }
    let item = decode_item(&result.item).map_err(|_| unreadable_item_error())?;
    Ok(Some(item))
}

/// The error for an item from the engine that cannot be decoded.
pub(super) fn unreadable_item_error() -> RouteError {
    RouteError::Unreadable("failed to decode a table item".to_owned())
}

/// Returns the error for a single-item write that was not applied.
pub(super) fn check_write_result(
    table: &Table,
    action: Option<&item_write::Action>,
    result: &WriteResult,
) -> Result<(), Failure> {
    if result.status() == WriteStatus::Done {
        return Ok(());
    }
    if result.status() == WriteStatus::ConditionFailed {
        return Err(DynamoDbError::condition_failed(returned(result)?).into());
    }
    if result.status() == WriteStatus::Malformed {
        error!(
            table = table.row.name,
            "a table write was rejected as malformed"
        );
        return Err(AwsError::internal_failure().into());
    }
    Err(write_error(table, action, result).into())
}

/// The cancellation reason for one write of a canceled transaction.
pub(super) fn cancellation_reason(
    table: &Table,
    action: Option<&item_write::Action>,
    result: &WriteResult,
) -> CancellationReason {
    let (code, message) = match result.status() {
        WriteStatus::Done => ("None", None),
        WriteStatus::ConditionFailed => {
            let message = "The conditional request failed".to_owned();
            ("ConditionalCheckFailed", Some(message))
        }
        WriteStatus::TablesFull => (
            "ItemCollectionSizeLimitExceeded",
            Some(write_error(table, action, result).message.into_owned()),
        ),
        _ => (
            "ValidationError",
            Some(write_error(table, action, result).message.into_owned()),
        ),
    };
    let item = match result.status() {
        WriteStatus::ConditionFailed => EncodedItem::new(&result.item),
        _ => None,
    };
    CancellationReason {
        code,
        message,
        item,
    }
}

fn write_error(
    table: &Table,
    action: Option<&item_write::Action>,
    result: &WriteResult,
) -> DynamoDbError {
    let updates = matches!(action, Some(item_write::Action::Update(_)));
    let (index, attribute) = result
        .detail
        .split_once('/')
        .unwrap_or(("", &result.detail));
    let message = match result.status() {
        WriteStatus::TablesFull => {
            return DynamoDbError::new(
                DynamoDbErrorKind::ItemCollectionSizeLimitExceeded,
                "The tables of this account have reached their memory limit on the server; delete items first.",
            );
        }
        WriteStatus::ItemTooLarge if updates => {
            "Item size to update has exceeded the maximum allowed size".to_owned()
        }
        WriteStatus::ItemTooLarge => "Item size has exceeded the maximum allowed size".to_owned(),
        WriteStatus::NoSuchAttribute => {
            "The provided expression refers to an attribute that does not exist in the item"
                .to_owned()
        }
        WriteStatus::WrongOperandType => {
            "An operand in the update expression has an incorrect data type".to_owned()
        }
        WriteStatus::NoSuchPath => {
            "The document path provided in the update expression is invalid for update".to_owned()
        }
        WriteStatus::NumberTooLarge => {
            "Number overflow. Attempting to store a number with magnitude larger than supported range".to_owned()
        }
        WriteStatus::NumberTooPrecise => {
            "Attempting to store more than 38 significant digits in a Number".to_owned()
        }
        WriteStatus::KeyChanged => {
            return DynamoDbError::invalid(
                "Cannot update attribute. This attribute is part of the key",
            );
        }
        WriteStatus::IndexKeyType => {
            let keys = table.row.indexes.iter().filter_map(|row| row.config.as_ref());
            let keys = keys.filter_map(|config| config.key.as_ref());
            let mut parts = keys.flat_map(|key| key.hash.iter().chain(&key.range));
            let expected = parts
                .find(|part| part.name == attribute)
                .map_or("S", |part| super::keys::type_name(part.r#type()));
            return DynamoDbError::invalid(format_args!(
                "Type mismatch for Index Key {attribute} Expected: {expected} IndexName: {index}"
            ));
        }
        WriteStatus::IndexKeyEmpty => format!(
            "One or more parameter values are not valid. A value specified for a secondary index key is not supported. The AttributeValue for a key attribute cannot contain an empty string value. IndexName: {index}, IndexKey: {attribute}"
        ),
        WriteStatus::IndexKeyTooLarge => {
            return DynamoDbError::invalid(format_args!(
                "Size of the key {attribute} has exceeded the maximum size limit of index {index}"
            ));
        }
        WriteStatus::TooDeep => nesting_error_message(),
        WriteStatus::Done | WriteStatus::ConditionFailed | WriteStatus::Malformed => {
            "The conditional request failed".to_owned()
        }
    };
    DynamoDbError::validation(message)
}

/// The message for lists and maps that are nested too deeply.
pub(super) fn nesting_error_message() -> String {
    format!(
        "Nesting Levels have exceeded supported limits: Attributes can have at most {} levels of nesting",
        attribute::NESTING_MAX
    )
}
