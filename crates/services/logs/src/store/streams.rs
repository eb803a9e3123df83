//! The log streams of a group.
//!
//! `CreateLogStream` stores a row in the shared store. The streams of functions and rules have no row: they exist while they
//! have events, so they use no memory and expire with the group's retention period.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use futures::future::try_join_all;
use levada_broker::{Broker, Precondition, PutResult, RouteError};
use levada_types::AccountId;

use super::index::{self, Span};
use super::records::Entry;
use crate::limits::{STREAM_NAME_BYTES_MAX, STREAMS_MAX};
use crate::model::Group;

/// Rows that are read or removed at a time.
const ROWS_PER_PAGE: usize = 1_000;
/// A node's allowance: the log streams that it creates for an account before it counts the account's streams again.
const CREATIONS_BEFORE_RECOUNT_MAX: usize = 1_000;
/// Accounts whose allowances a node caches.
const CACHED_ACCOUNTS_MAX: usize = 4_096;

pub(crate) struct StreamInfo {
    pub(crate) created_ms: u64,
    /// `None` if the stream has no events.
    pub(crate) span: Option<Span>,
}

fn kind(account: AccountId) -> String {
    format!("log-streams/{account}")
}

fn key(group: &Group, stream: &str) -> String {
    format!("{}/{stream}", group.id())
}

/// The keys and creation times of an account's rows that start with `prefix`.
async fn rows(
    broker: &Broker,
    account: AccountId,
    prefix: &str,
) -> Result<Vec<(String, u64)>, RouteError> {
    let mut rows: Vec<(String, u64)> = Vec::new();
    loop {
        let after = rows.last().map_or(prefix, |(key, _)| key);
        let page = broker
            .shared_store()
            .list(
                &kind(account),
                (!after.is_empty()).then_some(after),
                ROWS_PER_PAGE,
            )
            .await?;
        let is_last = page.last().is_none_or(|(key, _)| !key.starts_with(prefix));
        for (key, value) in page.into_iter().filter(|(key, _)| key.starts_with(prefix)) {
            rows.push((
                key,
                value.first_chunk().copied().map_or(0, u64::from_be_bytes),
            ));
        }
        if is_last {
            return Ok(rows);
        }
    }
}

async fn remove_rows(
    broker: &Broker,
    account: AccountId,
    rows: &[(String, u64)],
) -> Result<(), RouteError> {
    let kind = kind(account);
    for page in rows.chunks(ROWS_PER_PAGE) {
        try_join_all(
            page.iter()
                .map(|(key, _)| broker.shared_store().remove(&kind, key)),
        )
        .await?;
    }
    Ok(())
}

/// Counts an account's rows, and removes those that an interrupted `DeleteLogGroup` left.
async fn count_rows(broker: &Broker, account: AccountId) -> Result<usize, RouteError> {
    let mut rows = rows(broker, account, "").await?;
    broker.catch_up_catalog().await?;
    let group_of = |row: &(String, u64)| row.0.split('/').next()?.parse::<u64>().ok();
    let mut deleted: BTreeSet<u64> = rows.iter().filter_map(group_of).collect();
    deleted.retain(|id| broker.streams().get(*id).is_none());
    let total = rows.len();
    rows.retain(|row| group_of(row).is_some_and(|id| deleted.contains(&id)));
    remove_rows(broker, account, &rows).await?;
    Ok(total - rows.len())
}

/// Enforces [`STREAMS_MAX`]. Each node can exceed it by its allowance.
#[derive(Debug, Default)]
pub(crate) struct StreamQuota(Mutex<BTreeMap<AccountId, usize>>);

impl StreamQuota {
    /// Whether the account may create another stream.
    pub(crate) async fn try_reserve(
        &self,
        broker: &Broker,
        account: AccountId,
    ) -> Result<bool, RouteError> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(allowance) = lock().get_mut(&account).filter(|left| **left > 0) {
            *allowance -= 1;
            return Ok(true);
        }
        let free = STREAMS_MAX.saturating_sub(count_rows(broker, account).await?);
        let mut allowances = lock();
        if allowances.len() >= CACHED_ACCOUNTS_MAX {
            allowances.clear();
        }
        allowances.insert(
            account,
            free.min(CREATIONS_BEFORE_RECOUNT_MAX).saturating_sub(1),
        );
        Ok(free > 0)
    }
}

pub(crate) async fn create(
    broker: &Broker,
    group: &Group,
    stream: &str,
) -> Result<PutResult, RouteError> {
    let created = broker.now_ms().to_be_bytes().to_vec();
    broker
        .shared_store()
        .put(
            &kind(group.account()),
            &key(group, stream),
            created.into(),
            &Precondition::Absent,
        )
        .await
}

/// Whether `CreateLogStream` has created the stream.
pub(crate) async fn has_row(
    broker: &Broker,
    group: &Group,
    stream: &str,
) -> Result<bool, RouteError> {
    Ok(stream.len() <= STREAM_NAME_BYTES_MAX
        && broker
            .shared_store()
            .get(&kind(group.account()), &key(group, stream))
            .await?
            .is_some())
}

pub(crate) async fn exists(
    broker: &Broker,
    group: &Group,
    stream: &str,
) -> Result<bool, RouteError> {
    Ok(has_row(broker, group, stream).await?
        || spans(broker, group, stream).await?.contains_key(stream))
}

/// Hides the stream's events, and then removes its row. The disk space is freed when the events expire.
pub(crate) async fn delete(broker: &Broker, group: &Group, stream: &str) -> Result<(), RouteError> {
    let deletion = Entry {
        is_deletion: true,
        ..Entry::default()
    };
    index::write(broker, group, stream, &deletion).await?;
    broker
        .shared_store()
        .remove(&kind(group.account()), &key(group, stream))
        .await
}

/// Removes the rows of a deleted group.
pub(crate) async fn remove_all(broker: &Broker, group: &Group) -> Result<(), RouteError> {
    let rows = rows(broker, group.account(), &key(group, "")).await?;
    remove_rows(broker, group.account(), &rows).await
}

/// The streams that start with `prefix` and have events.
async fn spans(
    broker: &Broker,
    group: &Group,
    prefix: &str,
) -> Result<BTreeMap<String, Span>, RouteError> {
    let mut spans = BTreeMap::new();
    let from_ms = group.retained_from_ms(broker.now_ms());
    let mut add = |summary: index::Summary| {
        for stream in summary.deletions.keys() {
            spans.remove(stream);
        }
        for (stream, span) in summary.spans {
            if stream.starts_with(prefix) && span.last_ms >= from_ms {
                span.add_to(&mut spans, stream);
            }
        }
    };
    index::visit(broker, group, from_ms, &mut add).await?;
    Ok(spans)
}

/// All streams that start with `prefix`.
pub(crate) async fn list(
    broker: &Broker,
    group: &Group,
    prefix: &str,
) -> Result<Vec<(String, StreamInfo)>, RouteError> {
    let mut spans = spans(broker, group, prefix).await?;
    let (mut streams, group_key) = (Vec::new(), key(group, ""));
    for (key, created_ms) in rows(broker, group.account(), &group_key).await? {
        let name = &key[group_key.len()..];
        if name.starts_with(prefix) {
            let span = spans.remove(name);
            streams.push((name.to_owned(), StreamInfo { created_ms, span }));
        }
    }
    for (name, span) in spans {
        streams.push((
            name,
            StreamInfo {
                created_ms: span.first_ingested_ms,
                span: Some(span),
            },
        ));
    }
    Ok(streams)
}
