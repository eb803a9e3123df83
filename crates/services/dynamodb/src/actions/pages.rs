//! `Query` and `Scan`.

use std::sync::Arc;

use levada_broker::Table;
use levada_engine::proto::{IndexConfig, QueryTable};
use levada_host::Failure;
use levada_types::Item;
use levada_types::attribute::encode_item;
use levada_types::limits::TABLE_PAGE_BYTES_MAX;

use super::context::Context;
use super::items::{capacity, decode_found_item, read_units};
use super::size::{EncodedSize, page_rows_max};
use super::{convert, keys};
use crate::codec::expression::{KeyQuery, RangeTest};
use crate::codec::{
    DynamoDbError, EncodedItem, PageExpressions, PageResponse, QueryRequest, ScanRequest,
};

/// The parameters that `Query` and `Scan` have in common.
struct PageOptions<'a> {
    index: Option<&'a str>,
    start: Option<&'a Item>,
    limit: Option<i64>,
    counts_only: bool,
    consistent: Option<bool>,
    capacity: Option<&'a String>,
}

pub(super) async fn query(
    cx: &Context<'_>,
    request: QueryRequest,
) -> Result<PageResponse, Failure> {
    let table = find_table_with_index(
        cx,
        request.table_name.as_deref(),
        request.index_name.as_deref(),
    )
    .await?;
    let table_key = keys::schema(&table);
    let index = match &request.index_name {
        Some(name) => Some(keys::index(&table, name)?),
        None => None,
    };
    let schema = index
        .and_then(|index| index.key.as_ref())
        .unwrap_or(&table_key);
    let hash = schema.hash.as_ref().map_or("", |part| &part.name);
    let range = schema.range.as_ref().map(|part| part.name.as_str());
    let expressions = request.parse_expressions(hash, range)?;
    if let Some(chosen) = &expressions.keys {
        check_key_types(schema, chosen)?;
    }
    let options = PageOptions {
        index: request.index_name.as_deref(),
        start: request.exclusive_start_key.as_ref(),
        limit: request.limit,
        counts_only: request.counts_only(),
        consistent: request.consistent_read,
        capacity: request.return_consumed_capacity.as_ref(),
    };
    let backward = request.scan_index_forward == Some(false);
    page(cx, &table, index, expressions, options, |query| {
        query.backward = backward
    })
    .await
}

pub(super) async fn scan(cx: &Context<'_>, request: ScanRequest) -> Result<PageResponse, Failure> {
    let expressions = request.parse_expressions()?;
    let table = find_table_with_index(
        cx,
        request.table_name.as_deref(),
        request.index_name.as_deref(),
    )
    .await?;
    let index = match &request.index_name {
        Some(name) => Some(keys::index(&table, name)?),
        None => None,
    };
    let options = PageOptions {
        index: request.index_name.as_deref(),
        start: request.exclusive_start_key.as_ref(),
        limit: request.limit,
        counts_only: request.counts_only(),
        consistent: request.consistent_read,
        capacity: request.return_consumed_capacity.as_ref(),
    };
    let number = |n: Option<i64>| n.and_then(|n| u32::try_from(n).ok()).unwrap_or_default();
    let (segment, segments) = (number(request.segment), number(request.total_segments));
    page(cx, &table, index, expressions, options, |query| {
        query.segment = segment;
        query.segments = segments;
    })
    .await
}

/// Finds the table. If the local catalog lacks the index, the node catches up with the leader first.
async fn find_table_with_index(
    cx: &Context<'_>,
    name_or_arn: Option<&str>,
    index: Option<&str>,
) -> Result<Arc<Table>, Failure> {
    let cx = Context { index, ..*cx };
    let table = cx.table(name_or_arn).await?;
    match index {
        Some(name) if keys::index(&table, name).is_err() => cx.current(name_or_arn).await,
        _ => Ok(table),
    }
}

async fn page(
    cx: &Context<'_>,
    table: &Arc<Table>,
    index: Option<&IndexConfig>,
    expressions: PageExpressions,
    options: PageOptions<'_>,
    more: impl FnOnce(&mut QueryTable) + Send,
) -> Result<PageResponse, Failure> {
    if let Some(start) = options.start {
        keys::check_start_key(table, index, start)?;
    }
    let limit = options.limit.and_then(|limit| u64::try_from(limit).ok());
    let mut query = QueryTable {
        table: table.row.table,
        version: table.row.config_version,
        index: options.index.unwrap_or_default().to_owned(),
        after: options.start.map(encode_item).unwrap_or_default(),
        filter: convert::condition(expressions.filter),
        projection: convert::paths(expressions.projection),
        rows_max: limit.unwrap_or(u64::MAX),
        bytes_max: TABLE_PAGE_BYTES_MAX as u64,
        count_only: options.counts_only,
        ..QueryTable::default()
    };
    if let Some(chosen) = expressions.keys {
        (query.hash, query.range) = convert::keys(chosen);
    }
    more(&mut query);
    EncodedSize::default().add(&query)?;
    query.rows_max = query.rows_max.min(page_rows_max(&query));
    let read = cx.broker.tables().query(table, &query).await?;
    let items = read.items.iter().filter_map(EncodedItem::new).collect();
    let units = read_units(read.bytes, options.consistent);
    Ok(PageResponse {
        items: (!options.counts_only).then_some(items),
        count: read.found,
        scanned_count: read.scanned,
        last_evaluated_key: decode_found_item(&read.last)?,
        consumed_capacity: capacity(options.capacity, table, units),
    })
}

/// Rejects key conditions whose value types differ from the key schema.
fn check_key_types(
    schema: &levada_engine::proto::KeySchema,
    chosen: &KeyQuery,
) -> Result<(), DynamoDbError> {
    let mismatch = || DynamoDbError::invalid("Condition parameter type does not match schema type");
    let hash = schema
        .hash
        .as_ref()
        .map(|part| keys::type_name(part.r#type()));
    if hash != Some(chosen.hash.type_name()) {
        return Err(mismatch());
    }
    let Some((test, value, high)) = &chosen.range else {
        return Ok(());
    };
    let range = schema
        .range
        .as_ref()
        .map(|part| keys::type_name(part.r#type()));
    let fits = |name: &str| range == Some(name);
    if !fits(value.type_name()) || !high.as_ref().is_none_or(|high| fits(high.type_name())) {
        return Err(mismatch());
    }
    if *test == RangeTest::BeginsWith && fits("N") {
        return Err(DynamoDbError::validation(
            "Query key condition not supported",
        ));
    }
    Ok(())
}
