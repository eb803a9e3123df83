//! The actions on tables.

use std::collections::HashMap;

use levada_host::expressions::{Budget, Regex};
use levada_identity::Transaction;
use levada_shapes::Convert as _;
use levada_types::Timestamp;
use levada_wire::AwsError;

use crate::model::{DatabaseRow, TableRow, paging, unused_key};
use crate::shapes::{self, ErrorKind, PartitionIndex, PartitionIndexDescriptor, Table, TableInput};

pub(super) fn create(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::CreateTableRequest,
) -> Result<shapes::CreateTableResponse, AwsError> {
    let database = DatabaseRow::find(tx, region, &input.database_name)?;
    let (table, indexes) = (&input.table_input, input.partition_indexes.iter().flatten());
    let row = TableRow {
        key: unused_key::<TableRow>(tx, &database.key, &table.name, "Table")?,
        region: region.to_owned(),
        database: database.name(),
        input: table.clone(),
        indexes: indexes
            .map(|index| describe_index(table, index))
            .collect::<Result<_, _>>()?,
        created_ms: tx.now_ms(),
        updated_ms: tx.now_ms(),
        ..TableRow::default()
    };
    tx.put(&row.key, &row);
    Ok(Default::default())
}

fn describe_index(
    table: &TableInput,
    index: &PartitionIndex,
) -> Result<PartitionIndexDescriptor, AwsError> {
    let columns = table.partition_keys.iter().flatten();
    let mut types: HashMap<_, _> = columns
        .map(|column| (column.name.to_lowercase(), &column.r#type))
        .collect();
    let keys = index.keys.iter().map(|name| {
        let column_type = types.remove(&name.to_lowercase()).ok_or_else(|| {
            let message = format!("The index key {name} is repeated, or is not in PartitionKeys.");
            ErrorKind::InvalidInput.error(message)
        })?;
        Ok(shapes::KeySchemaElement {
            name: name.clone(),
            r#type: column_type.clone().unwrap_or_default(),
        })
    });
    Ok(PartitionIndexDescriptor {
        index_name: index.index_name.clone(),
        keys: keys.collect::<Result<_, AwsError>>()?,
        index_status: shapes::PartitionIndexStatus::Active,
    })
}

pub(super) fn update(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::UpdateTableRequest,
) -> Result<shapes::UpdateTableResponse, AwsError> {
    let mut row = TableRow::find(tx, region, &input.database_name, &input.table_input.name)?;
    let version = row.version.to_string();
    if input.version_id.as_ref().is_some_and(|id| *id != version) {
        let message = format!("The table's VersionId is now {version}. Get the table and retry.");
        return Err(ErrorKind::ConcurrentModification.error(message));
    }
    row.input = input.table_input.clone();
    row.updated_ms = tx.now_ms();
    row.version += 1;
    tx.put(&row.key, &row);
    Ok(Default::default())
}

pub(super) fn delete(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::DeleteTableRequest,
) -> Result<shapes::DeleteTableResponse, AwsError> {
    let row = TableRow::find(tx, region, &input.database_name, &input.name)?;
    tx.remove::<TableRow>(&row.key);
    Ok(Default::default())
}

pub(super) fn get(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetTableRequest,
) -> Result<shapes::GetTableResponse, AwsError> {
    let row = TableRow::find(tx, region, &input.database_name, &input.name)?;
    Ok(shapes::GetTableResponse {
        table: Some(describe(tx, &row)),
    })
}

pub(super) fn list(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetTablesRequest,
    budget: &Budget,
) -> Result<shapes::GetTablesResponse, AwsError> {
    let database = DatabaseRow::find(tx, region, &input.database_name)?;
    let expression = input.expression.as_deref().filter(|text| !text.is_empty());
    let names = name_filter(expression.unwrap_or("*"), budget)?;
    let page = tx.list::<TableRow>(
        paging(input.next_token.as_deref(), input.max_results),
        |row| &row.key,
        |row| database.contains(row) && names.is_match(&row.input.name, budget),
    );
    Ok(shapes::GetTablesResponse {
        table_list: Some(page.items.iter().map(|row| describe(tx, row)).collect()),
        next_token: page.marker,
    })
}

/// A regular expression for whole names. As in Hive, a `*` that follows no class or group matches any text.
fn name_filter(expression: &str, budget: &Budget) -> Result<Regex, AwsError> {
    let mut pattern = String::new();
    for character in expression.chars() {
        let follows_escape = pattern
            .chars()
            .rev()
            .take(2)
            .any(|previous| previous == '\\');
        if character == '*' && !follows_escape && !pattern.ends_with(['.', ']', ')']) {
            pattern.push('.');
        }
        pattern.push(character);
    }
    Regex::anchored(&format!("(?is){pattern}"), budget)
        .map_err(|error| ErrorKind::InvalidInput.error(format!("Invalid Expression: {error}")))
}

pub(super) fn list_indexes(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetPartitionIndexesRequest,
) -> Result<shapes::GetPartitionIndexesResponse, AwsError> {
    let row = TableRow::find(tx, region, &input.database_name, &input.table_name)?;
    Ok(shapes::GetPartitionIndexesResponse {
        partition_index_descriptor_list: Some(row.indexes),
        next_token: None,
    })
}

fn describe(tx: &Transaction<'_>, row: &TableRow) -> Table {
    Table {
        name: row.input.name.to_lowercase(),
        database_name: Some(row.database.clone()),
        create_time: Some(Timestamp::from_millis(row.created_ms)),
        update_time: Some(Timestamp::from_millis(row.updated_ms)),
        version_id: Some(row.version.to_string()),
        catalog_id: Some(tx.account().to_string()),
        is_registered_with_lake_formation: Some(false),
        ..row.input.convert()
    }
}
