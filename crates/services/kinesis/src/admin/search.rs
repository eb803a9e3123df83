//! `streams/search`: finds records by content. It requires the permissions of `GetRecords`, but does not count against
//! a shard's read limits.

use std::sync::Arc;

use levada_admin_model::search::{Match, SearchStep};
use levada_broker::{RouteError, Stream};
use levada_capacity::Work;
use levada_engine::proto::{Record, ShardRow};
use levada_host::Caller;
use levada_host::admin::{AdminCall, Request, Scope, ViewError};
use levada_host::search::{Matcher, Search};
use levada_host::web::memory::reserve;

use crate::actions::{READ_KEY_OPERATIONS, check_key};

/// The size of one read, which limits the memory that a search uses.
const READ_RECORDS_MAX: usize = 4_096;
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;

pub(super) fn find(scope: &Scope, request: &Request) -> Result<Arc<Stream>, ViewError> {
    let name = request.name()?;
    let stream = scope
        .broker
        .streams()
        .find_local(scope.account, &scope.region, name);
    stream.ok_or_else(|| scope.missing("stream", name))
}

/// Checks the stream's KMS key as `GetRecords` does.
pub(super) fn may_decrypt(call: AdminCall<'_>, caller: &Caller) -> Result<(), ViewError> {
    let stream = find(&call.local_scope()?, &call.parse()?)?;
    check_key(call.host, caller, &stream, READ_KEY_OPERATIONS).map_err(ViewError::denied)
}

pub(super) async fn step(
    call: AdminCall<'_>,
    stream: &Stream,
    request: &Request,
) -> Result<SearchStep, ViewError> {
    let broker = call.host.broker();
    let mut search = Search::new(request, broker.now_ms())?;
    if request.after.is_none() {
        let shards = broker.streams().inspect_shards(stream).await.into_iter();
        search.step.total = shards
            .map(|(_, ends)| ends.map(|ends| ends.next.saturating_sub(ends.horizon)))
            .sum();
    }
    for shard in stream.shards() {
        if search.position_in(shard.number).is_none() {
            continue;
        }
        // Without a fixed end, the search would follow a busy shard indefinitely.
        let end = broker.streams().shard_ends(shard, None).await?.next;
        while let Some(from) = search.position_in(shard.number).filter(|from| *from < end) {
            if search.is_overdue(broker.now_ms()) {
                return Ok(search.pause());
            }
            let _permit = reserve(broker.memory(), Work::Reads, None, READ_BYTES_MAX)
                .await
                .map_err(|_| RouteError::Overloaded)?;
            let read = broker
                .streams()
                .read_shard_current(shard, from, READ_RECORDS_MAX, READ_BYTES_MAX)
                .await?;
            if read.records.is_empty() {
                break;
            }
            for record in &read.records {
                if search.is_full() {
                    return Ok(search.pause());
                }
                let found = match_record(&search.matcher, shard, record);
                search.advance(record.position, found);
            }
            tokio::task::yield_now().await;
        }
    }
    Ok(search.step)
}

fn match_record(matcher: &Matcher, shard: &ShardRow, record: &Record) -> Option<Match> {
    let is_match =
        matcher.matches_body(&record.payload) || matcher.matches_metadata(record.group.as_bytes());
    let number = levada_host::sequence_number(shard, record.position);
    is_match.then(|| Match {
        partition: shard.number,
        position: record.position,
        id: number.to_string(),
        sent_at_ms: record.sent_at,
        excerpt: matcher.excerpt(&record.payload),
    })
}
