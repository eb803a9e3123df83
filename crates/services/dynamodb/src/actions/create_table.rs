//! `CreateTable`, and the validation that it shares with `UpdateTable`.

use std::collections::BTreeMap;

use levada_engine::proto::{
    IndexConfig, IndexRow, KeyDefinition, KeySchema, KeyType, Projection, TableRow, TableSizeReply,
    Throughput,
};
use levada_host::{Failure, random};
use levada_types::limits::{INDEX_ATTRIBUTES_MAX, TABLES_MAX, TAGS_MAX};

use super::context::Context;
use super::describe::describe;
use super::reserved::is_reserved;
use super::{encryption, errors, feeds, policy};
use crate::codec::{
    AttributeDefinitionInput, CreateTableRequest, DynamoDbError, DynamoDbErrorKind, IndexInput,
    KeySchemaElementInput, ProvisionedThroughputInput, TableDescriptionResponse, TableStatus,
    TagInput,
};

/// The types of attributes, by name.
pub(super) type Definitions = BTreeMap<String, KeyType>;

pub(super) async fn call(
    cx: &Context<'_>,
    request: CreateTableRequest,
) -> Result<TableDescriptionResponse, Failure> {
    let name = request.table_name.clone().unwrap_or_default();
    let mut row = build_table_row(cx, &request)?;
    if let Some(text) = &request.resource_policy {
        cx.with_action("PutResourcePolicy")
            .check(cx.caller.account, &name, None, None)?;
        policy::attach(&mut row, text)?;
    }
    let (account, region) = (cx.caller.account, &cx.caller.region);
    cx.broker.catch_up_catalog().await?;
    if cx.broker.tables().has_at_least(account, region, TABLES_MAX) {
        return Err(DynamoDbError::new(
            DynamoDbErrorKind::LimitExceeded,
            format!(
                "Subscriber limit exceeded: There is a limit of {TABLES_MAX} tables per subscriber"
            ),
        )
        .into());
    }
    match cx.broker.tables().create(row).await? {
        Ok(table) => Ok(TableDescriptionResponse {
            table_description: Some(describe(
                cx,
                &table,
                TableStatus::Creating,
                TableSizeReply::default(),
                |_| TableStatus::Creating,
            )),
        }),
        Err(error) => Err(errors::from_catalog_error(error, &name)),
    }
}

fn build_table_row(
    cx: &Context<'_>,
    request: &CreateTableRequest,
) -> Result<TableRow, DynamoDbError> {
    let definitions = definitions_of(request.attribute_definitions.as_deref());
    let key = build_key_schema(request.key_schema.as_deref(), &definitions)?;
    let on_demand = request.billing_mode.as_deref() == Some("PAY_PER_REQUEST");
    let mut indexes: Vec<IndexRow> = Vec::new();
    for input in request.global_secondary_indexes.iter().flatten() {
        let index = build_index_row(input, &definitions)?;
        reject_duplicate(&indexes, &index)?;
        indexes.push(index);
    }
    sort(&mut indexes);
    let keys = indexes
        .iter()
        .filter_map(|index| index.config.as_ref()?.key.as_ref());
    let mut used: Vec<&str> = std::iter::once(&key)
        .chain(keys)
        .flat_map(super::keys::key_attributes)
        .map(|part| part.name.as_str())
        .collect();
    used.sort_unstable();
    used.dedup();
    if used.len() != definitions.len() {
        let defined: Vec<&str> = definitions.keys().map(String::as_str).collect();
        return Err(if indexes.is_empty() {
            DynamoDbError::invalid(
                "Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions",
            )
        } else {
            DynamoDbError::invalid(format_args!(
                "Some AttributeDefinitions are not used. AttributeDefinitions: [{}], keys used: [{}]",
                defined.join(", "),
                used.join(", ")
            ))
        });
    }
    let mut tags = BTreeMap::new();
    put_tags(&mut tags, request.tags.as_deref())?;
    let mut row = TableRow {
        account: cx.caller.account.to_string(),
        region: cx.caller.region.as_str().to_owned(),
        name: request.table_name.clone().unwrap_or_default(),
        key: Some(key),
        indexes,
        on_demand,
        throughput: request.provisioned_throughput.as_ref().map(throughput_of),
        protected: request.deletion_protection_enabled == Some(true),
        tags,
        table_class: request.table_class.clone().unwrap_or_default(),
        id: random::uuid().text().to_string(),
        ..TableRow::default()
    };
    encryption::set(cx, &mut row, request.sse_specification.as_ref())?;
    feeds::set_stream(&mut row, request.stream_specification.as_ref())?;
    Ok(row)
}

/// Sorts indexes by name, which is their order in the catalog.
pub(super) fn sort(indexes: &mut [IndexRow]) {
    indexes.sort_by(|a, b| name_of(a).cmp(name_of(b)));
}

/// An index's name.
pub(super) fn name_of(index: &IndexRow) -> &str {
    index.config.as_ref().map_or("", |config| &config.name)
}

/// Rejects a duplicate index name.
pub(super) fn reject_duplicate(
    indexes: &[IndexRow],
    index: &IndexRow,
) -> Result<(), DynamoDbError> {
    let name = name_of(index);
    if indexes.iter().any(|has| name_of(has) == name) {
        return Err(DynamoDbError::invalid(format_args!(
            "Duplicate index name: {name}"
        )));
    }
    Ok(())
}

/// Collects attribute definitions by name.
pub(super) fn definitions_of(inputs: Option<&[AttributeDefinitionInput]>) -> Definitions {
    let definitions = inputs.into_iter().flatten().map(|input| {
        let of = match input.attribute_type.as_deref() {
            Some("N") => KeyType::Number,
            Some("B") => KeyType::Bytes,
            _ => KeyType::String,
        };
        (input.attribute_name.clone().unwrap_or_default(), of)
    });
    definitions.collect()
}

/// Converts a request's provisioned throughput to its stored form.
pub(super) fn throughput_of(input: &ProvisionedThroughputInput) -> Throughput {
    let units = |n: Option<i64>| n.and_then(|n| u64::try_from(n).ok()).unwrap_or_default();
    Throughput {
        read: units(input.read_capacity_units),
        write: units(input.write_capacity_units),
    }
}

/// Builds a key schema, taking the attribute types from the attribute definitions.
fn build_key_schema(
    elements: Option<&[KeySchemaElementInput]>,
    definitions: &Definitions,
) -> Result<KeySchema, DynamoDbError> {
    let mut parts = [None, None];
    let kinds = ["HASH", "RANGE"];
    for (n, element) in elements.into_iter().flatten().enumerate().take(2) {
        let name = element.attribute_name.clone().unwrap_or_default();
        if element.key_type.as_deref() != Some(kinds[n]) {
            let ordinal = ["first", "second"][n];
            return Err(DynamoDbError::validation(format!(
                "Invalid KeySchema: The {ordinal} KeySchemaElement is not a {} key type",
                kinds[n]
            )));
        }
        let Some(of) = definitions.get(&name) else {
            let defined: Vec<&str> = definitions.keys().map(String::as_str).collect();
            return Err(DynamoDbError::invalid(format_args!(
                "Some index key attributes are not defined in AttributeDefinitions. Keys: [{name}], AttributeDefinitions: [{}]",
                defined.join(", ")
            )));
        };
        parts[n] = Some(KeyDefinition {
            name,
            r#type: (*of).into(),
        });
    }
    let [hash, range] = parts;
    let is_twice = matches!((&hash, &range), (Some(hash), Some(range)) if hash.name == range.name);
    if is_twice {
        return Err(DynamoDbError::validation(
            "Invalid KeySchema: Some index key attribute have no definition",
        ));
    }
    Ok(KeySchema { hash, range })
}

/// Validates an index definition and converts it to its stored form.
pub(super) fn build_index_row(
    input: &IndexInput,
    definitions: &Definitions,
) -> Result<IndexRow, DynamoDbError> {
    let projection = input.projection.clone().unwrap_or_default();
    let included = projection.non_key_attributes.unwrap_or_default();
    let kind = match projection.projection_type.as_deref() {
        Some("ALL") => Projection::All,
        Some("KEYS_ONLY") => Projection::KeysOnly,
        Some("INCLUDE") => Projection::Include,
        _ => return Err(DynamoDbError::invalid("Unknown ProjectionType: null")),
    };
    match (kind, included.len()) {
        (Projection::Include, 0) => {
            return Err(DynamoDbError::invalid(
                "ProjectionType is INCLUDE, but NonKeyAttributes is not specified",
            ));
        }
        (Projection::Include, count) if count > INDEX_ATTRIBUTES_MAX => {
            return Err(DynamoDbError::invalid(format_args!(
                "NonKeyAttributes has more than {INDEX_ATTRIBUTES_MAX} members"
            )));
        }
        (Projection::All | Projection::KeysOnly, 1..) => {
            return Err(DynamoDbError::invalid(format_args!(
                "ProjectionType is {}, but NonKeyAttributes is specified",
                projection.projection_type.unwrap_or_default()
            )));
        }
        _ => {}
    }
    Ok(IndexRow {
        config: Some(IndexConfig {
            name: input.index_name.clone().unwrap_or_default(),
            key: Some(build_key_schema(input.key_schema.as_deref(), definitions)?),
            projection: kind.into(),
            included,
        }),
        throughput: input.provisioned_throughput.as_ref().map(throughput_of),
    })
}

/// Adds tags to a table, overwriting those with the same key.
pub(super) fn put_tags(
    of: &mut BTreeMap<String, String>,
    tags: Option<&[TagInput]>,
) -> Result<(), DynamoDbError> {
    for tag in tags.into_iter().flatten() {
        let (key, value) = (tag.key.clone(), tag.value.clone());
        let key = key.unwrap_or_default();
        if key.starts_with("aws:") {
            return Err(DynamoDbError::validation(format!(
                "Tag keys that begin with aws: are reserved: {key}"
            )));
        }
        of.insert(key, value.unwrap_or_default());
    }
    let user_tags = of.keys().filter(|key| !is_reserved(key));
    if user_tags.count() > TAGS_MAX {
        return Err(DynamoDbError::validation(format!(
            "Too many tags: a table can have at most {TAGS_MAX}"
        )));
    }
    Ok(())
}
