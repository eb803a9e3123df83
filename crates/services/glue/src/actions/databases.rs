//! The actions on databases.

use levada_identity::Transaction;
use levada_shapes::Convert as _;
use levada_types::Timestamp;
use levada_wire::AwsError;

use crate::model::{DatabaseRow, TableRow, paging, unused_key};
use crate::shapes::{self, Database, DatabaseInput};

pub(super) fn create(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::CreateDatabaseRequest,
) -> Result<shapes::CreateDatabaseResponse, AwsError> {
    let row = DatabaseRow {
        key: unused_key::<DatabaseRow>(tx, region, &input.database_input.name, "Database")?,
        region: region.to_owned(),
        input: input.database_input.clone(),
        created_ms: tx.now_ms(),
        tags: input.tags.clone().unwrap_or_default(),
    };
    tx.put(&row.key, &row);
    Ok(Default::default())
}

pub(super) fn update(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::UpdateDatabaseRequest,
) -> Result<shapes::UpdateDatabaseResponse, AwsError> {
    let mut row = DatabaseRow::find(tx, region, &input.name)?;
    // A database cannot be renamed.
    row.input = DatabaseInput {
        name: row.name(),
        ..input.database_input.clone()
    };
    tx.put(&row.key, &row);
    Ok(Default::default())
}

pub(super) fn delete(
    tx: &mut Transaction<'_>,
    region: &str,
    input: &shapes::DeleteDatabaseRequest,
) -> Result<shapes::DeleteDatabaseResponse, AwsError> {
    let row = DatabaseRow::find(tx, region, &input.name)?;
    for key in tx.all(
        |table: &TableRow| &table.key,
        |table| row.contains(table),
        |table| table.key,
    ) {
        // Read the table first, because `remove` is conditional on the version that `find` saw.
        if tx.find::<TableRow>(&key).is_some() {
            tx.remove::<TableRow>(&key);
        }
    }
    tx.remove::<DatabaseRow>(&row.key);
    Ok(Default::default())
}

pub(super) fn get(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetDatabaseRequest,
) -> Result<shapes::GetDatabaseResponse, AwsError> {
    let database = Some(describe(tx, &DatabaseRow::find(tx, region, &input.name)?));
    Ok(shapes::GetDatabaseResponse { database })
}

pub(super) fn list(
    tx: &Transaction<'_>,
    region: &str,
    input: &shapes::GetDatabasesRequest,
) -> Result<shapes::GetDatabasesResponse, AwsError> {
    let paging = paging(input.next_token.as_deref(), input.max_results);
    let page = tx.list::<DatabaseRow>(paging, |row| &row.key, |row| row.region == region);
    Ok(shapes::GetDatabasesResponse {
        database_list: page.items.iter().map(|row| describe(tx, row)).collect(),
        next_token: page.marker,
    })
}

fn describe(tx: &Transaction<'_>, row: &DatabaseRow) -> Database {
    Database {
        name: row.name(),
        create_time: Some(Timestamp::from_millis(row.created_ms)),
        catalog_id: Some(tx.account().to_string()),
        ..row.input.convert()
    }
}
