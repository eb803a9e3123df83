//! `DescribeTable`, `DeleteTable`, `ListTables`.

use levada_engine::proto::{CatalogError, TableSizeReply};
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Failure, pagination};
use levada_types::limits::TABLES_LISTED_MAX;

use super::context::{Context, concurrent_change_error};
use super::describe::describe;
use super::errors;
use crate::codec::{
    DeleteTableRequest, DescribeTableRequest, DescribeTableResponse, DynamoDbError,
    ListTablesRequest, ListTablesResponse, TableDescriptionResponse, TableStatus,
};

pub(super) async fn describe_table(
    cx: &Context<'_>,
    request: DescribeTableRequest,
) -> Result<DescribeTableResponse, Failure> {
    let table = cx.current(request.table_name.as_deref()).await?;
    // If the table's partition has no leader, report a size of zero instead of failing the request.
    let size = cx.broker.tables().size(&table).await.unwrap_or_default();
    let status = TableStatus::Active;
    Ok(DescribeTableResponse {
        table: Some(describe(cx, &table, status, size, |_| status)),
    })
}

pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeleteTableRequest,
) -> Result<TableDescriptionResponse, Failure> {
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let table = cx.current(request.table_name.as_deref()).await?;
        if table.row.protected {
            return Err(DynamoDbError::validation(
                "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first.",
            )
            .into());
        }
        match cx.broker.tables().drop_table(&table).await? {
            Ok(()) => {
                let status = TableStatus::Deleting;
                let size = TableSizeReply::default();
                return Ok(TableDescriptionResponse {
                    table_description: Some(describe(cx, &table, status, size, |_| status)),
                });
            }
            Err(CatalogError::Changed) => {}
            Err(error) => return Err(errors::from_catalog_error(error, &table.row.name)),
        }
    }
    Err(concurrent_change_error().into())
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListTablesRequest,
) -> Result<ListTablesResponse, Failure> {
    let max = request.limit.and_then(|limit| usize::try_from(limit).ok());
    let max = max.unwrap_or(TABLES_LISTED_MAX as usize);
    cx.broker.catch_up_catalog().await?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let after = request.exclusive_start_table_name.as_deref();
    let mut found = cx.broker.tables().list(account, region, after, max + 1);
    let last = pagination::truncate(&mut found, max, |table| table.row.name.clone());
    let table_names: Vec<String> = found.into_iter().map(|table| table.row.name).collect();
    Ok(ListTablesResponse {
        last_evaluated_table_name: last,
        table_names: Some(table_names),
    })
}
