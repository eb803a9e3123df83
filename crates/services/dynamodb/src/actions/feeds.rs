//! A table's change feeds: one for its stream, and one for its Kinesis destination.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_broker::{RouteError, Table};
use levada_engine::proto::{ChangeFeed, TableRow, WriteItems, WriteItemsOutcome, WriteStatus};
use levada_host::Failure;
use levada_host::table_streams::{Cause, SENDER, TableStream};
use levada_host::trace::StepKind;
use levada_wire::model::Values as _;

use super::context::{Context, arn_of};
use crate::codec::{
    DescribeKinesisStreamingDestinationRequest, DescribeKinesisStreamingDestinationResponse,
    DestinationRequest, DestinationResponse, DestinationStatus, DynamoDbError, DynamoDbErrorKind,
    KinesisDataStreamDestination, Precision, StreamSpecificationInput,
};

/// Returns the table's current and closed streams, excluding those of a deleted table with the same name.
pub(super) fn streams(
    cx: &Context<'_>,
    table: &Table,
) -> impl DoubleEndedIterator<Item = TableStream> {
    let streams = TableStream::list(
        cx.broker,
        table.account,
        &table.region,
        Some(&table.row.name),
    );
    streams
        .into_iter()
        .filter(|stream| stream.feed.stream > table.row.table)
}

/// Enables or disables the table's stream.
pub(super) fn set_stream(
    row: &mut TableRow,
    input: Option<&StreamSpecificationInput>,
) -> Result<(), DynamoDbError> {
    let Some(input) = input else { return Ok(()) };
    let is_enabled = row.feeds.iter().any(|feed| feed.destination.is_empty());
    match (input.stream_enabled, &input.stream_view_type) {
        (None, _) => Ok(()),
        (Some(false), _) => {
            row.feeds.retain(|feed| !feed.destination.is_empty());
            Ok(())
        }
        _ if is_enabled => Err(DynamoDbError::validation(format!(
            "Table already has an enabled stream: TableName: {}",
            row.name
        ))),
        (_, None) => Err(DynamoDbError::invalid(
            "StreamViewType is required if StreamEnabled is true",
        )),
        (_, Some(view)) => {
            row.feeds.push(ChangeFeed {
                has_old_image: view.contains("OLD"),
                has_new_image: view.contains("NEW"),
                ..ChangeFeed::default()
            });
            Ok(())
        }
    }
}

/// Writes items. If the request is sampled for tracing, all its change records share one span.
pub(super) async fn write_traced(
    cx: &Context<'_>,
    tables: &[Arc<Table>],
    mut writes: WriteItems,
) -> Result<WriteItemsOutcome, RouteError> {
    let table = tables.iter().find(|table| !table.row.feeds.is_empty());
    let span = table.and_then(|table| {
        cx.host
            .tracer
            .sample(cx.caller, table.account, &|| arn_of(table))
    });
    if table.is_some() {
        writes.trace = Cause::encode(span.map(|span| span.context), cx.caller.trace());
    }
    let outcome = cx.broker.tables().write_items(tables, writes).await?;
    if let Some((table, span)) = table.zip(span)
        && outcome
            .results
            .iter()
            .all(|result| result.status() == WriteStatus::Done)
    {
        cx.host
            .tracer
            .finish(span, StepKind::Accepted, &arn_of(table))
            .id(cx.request_id)
            .detail(cx.action)
            .record();
    }
    Ok(outcome)
}

fn has_microseconds(request: &DestinationRequest) -> bool {
    request.precision().as_deref() == Some(Precision::Microsecond.as_str())
}

/// Updates the table's Kinesis destination. `edit` gets the destination's index in the row's feeds, or an error if it
/// is not active.
async fn change_destination(
    cx: &Context<'_>,
    request: &DestinationRequest,
    status: DestinationStatus,
    edit: impl Fn(&mut TableRow, Result<usize, DynamoDbError>) -> Result<(), DynamoDbError> + Sync,
) -> Result<DestinationResponse, Failure> {
    let arn = request.stream_arn.clone().unwrap_or_default();
    let (table, _) = cx
        .change(request.table_name.as_deref(), |table| {
            let mut row = table.row.clone();
            let index = row.feeds.iter().position(|feed| feed.destination == arn);
            edit(
                &mut row,
                index.ok_or_else(|| {
                    DynamoDbError::validation(format!(
                        "The table has no active Kinesis streaming destination {arn}"
                    ))
                }),
            )?;
            Ok(row)
        })
        .await?;
    Ok(DestinationResponse {
        table_name: table.row.name.clone(),
        stream_arn: arn,
        destination_status: status,
    })
}

pub(super) async fn enable_destination(
    cx: &Context<'_>,
    request: DestinationRequest,
) -> Result<DestinationResponse, Failure> {
    let (table, arn) = (
        cx.current(request.table_name.as_deref()).await?,
        request.stream_arn.as_deref().unwrap_or_default(),
    );
    if !arn.starts_with(&cx.caller.regional_arn("kinesis", "stream/")) {
        return Err(DynamoDbError::invalid(
            "StreamArn must be a Kinesis stream in the table's account and region",
        )
        .into());
    }
    let source = arn_of(&table);
    let route = SENDER.route(table.account, &source, arn);
    cx.host.authorize_route(cx.caller, &route).await?;
    if !cx
        .host
        .resolve_target(&route)
        .is_some_and(|target| target.exists)
    {
        return Err(DynamoDbError::new(
            DynamoDbErrorKind::ResourceNotFound,
            format!("Requested resource not found: Stream: {arn} not found"),
        )
        .into());
    }
    change_destination(cx, &request, DestinationStatus::Enabling, |row, _| {
        if row.feeds.iter().any(|feed| !feed.destination.is_empty()) {
            return Err(DynamoDbError::validation(
                "The table already has an active Kinesis streaming destination. Disable it first",
            ));
        }
        row.feeds.push(ChangeFeed {
            has_old_image: true,
            has_new_image: true,
            destination: arn.to_owned(),
            has_microseconds: has_microseconds(&request),
            ..ChangeFeed::default()
        });
        Ok(())
    })
    .await
}

pub(super) async fn update_destination(
    cx: &Context<'_>,
    request: DestinationRequest,
) -> Result<DestinationResponse, Failure> {
    change_destination(cx, &request, DestinationStatus::Updating, |row, index| {
        index.map(|index| row.feeds[index].has_microseconds = has_microseconds(&request))
    })
    .await
}

pub(super) async fn disable_destination(
    cx: &Context<'_>,
    request: DestinationRequest,
) -> Result<DestinationResponse, Failure> {
    change_destination(cx, &request, DestinationStatus::Disabling, |row, index| {
        index.map(|index| _ = row.feeds.remove(index))
    })
    .await
}

pub(super) async fn describe_destinations(
    cx: &Context<'_>,
    request: DescribeKinesisStreamingDestinationRequest,
) -> Result<DescribeKinesisStreamingDestinationResponse, Failure> {
    let table = cx.current(request.table_name.as_deref()).await?;
    let latest: BTreeMap<_, _> = streams(cx, &table)
        .filter(|stream| !stream.is_public())
        .map(|stream| (stream.feed.destination.clone(), stream.feed))
        .collect();
    let describe = |feed: ChangeFeed| KinesisDataStreamDestination {
        destination_status: Some(if table.row.feeds.contains(&feed) {
            DestinationStatus::Active
        } else {
            DestinationStatus::Disabled
        }),
        destination_status_description: cx
            .host
            .deliveries
            .failure(&arn_of(&table), &feed.destination)
            .map(|failure| failure.message),
        approximate_creation_date_time_precision: Some(if feed.has_microseconds {
            Precision::Microsecond
        } else {
            Precision::Millisecond
        }),
        stream_arn: Some(feed.destination),
    };
    Ok(DescribeKinesisStreamingDestinationResponse {
        table_name: Some(table.row.name.clone()),
        kinesis_data_stream_destinations: Some(latest.into_values().map(describe).collect()),
    })
}
