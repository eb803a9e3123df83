//! `ListStreams`.

use levada_host::Failure;

use super::context::{Context, arn_of};
use super::describe::mode_of;
use super::opaque_tokens::Kind;
use super::pages;
use super::status::status_of;
use crate::codec::{ListStreamsRequest, ListStreamsResponse, StreamSummary};

/// The default and maximum page size.
const PAGE_SIZE_MAX: usize = 100;

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListStreamsRequest,
) -> Result<ListStreamsResponse, Failure> {
    let after = match &request.next_token {
        Some(token) => {
            let ([], name) = pages::open(cx, Kind::Streams, token)?;
            Some(name)
        }
        None => request.exclusive_start_stream_name,
    };
    let max = pages::size(request.limit, PAGE_SIZE_MAX);
    cx.broker.catch_up_catalog().await?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let found = cx
        .broker
        .streams()
        .list(account, region, after.as_deref(), max + 1);
    let (page, has_more_streams) = pages::take_page(found.into_iter(), max);
    let last = page.last().filter(|_| has_more_streams);
    let next_token = last.map(|last| pages::token(cx, Kind::Streams, &[], &last.row.name));
    let summary = |stream: &levada_broker::Stream| StreamSummary {
        stream_name: stream.row.name.clone(),
        stream_arn: arn_of(stream).to_string(),
        stream_status: status_of(&stream.row),
        stream_mode_details: Some(mode_of(&stream.row)),
        stream_creation_timestamp: Some(stream.created_at().into()),
    };
    Ok(ListStreamsResponse {
        stream_names: page.iter().map(|stream| stream.row.name.clone()).collect(),
        has_more_streams,
        next_token,
        stream_summaries: page.iter().map(summary).collect(),
    })
}
