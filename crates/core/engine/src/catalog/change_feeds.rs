//! Creates and closes the streams of a table's change feeds, in the command that changes the table (ADR 80).

use levada_types::Timestamp;

use super::Catalog;
use crate::effects::Effects;
use crate::proto::{
    ChangeFeed, SetStream, ShardRow, StreamRow, StreamStatus, TableRow, TableSource,
};
use crate::table::FEED_RETENTION_HOURS;

/// The internal pseudo-region of change feed streams. Their names have the form `REGION:TABLE:MILLISECONDS`.
pub const CHANGE_FEED_REGION: &str = "table-events";

impl Catalog {
    /// Creates a stream for each change feed of `table` that has none yet.
    pub(super) fn create_feed_streams(
        &mut self,
        at: Timestamp,
        table: &mut TableRow,
        effects: &mut Effects,
    ) {
        for feed in table.feeds.iter_mut().filter(|feed| feed.stream == 0) {
            let name = (at.as_millis()..=u64::MAX)
                .map(|label| format!("{}:{}:{label:013}", table.region, table.name))
                .find(|name| {
                    self.stream_by_name(&table.account, CHANGE_FEED_REGION, name)
                        .is_none()
                });
            // `set_stream` below assigns the next two IDs to the stream and to its shard's log.
            (feed.stream, feed.log) = (self.next_queue, self.next_queue + 1);
            let row = StreamRow {
                account: table.account.clone(),
                region: CHANGE_FEED_REGION.to_owned(),
                name: name.unwrap_or_default(),
                status: StreamStatus::Active.into(),
                retention_hours: FEED_RETENTION_HOURS,
                shards: vec![ShardRow {
                    partition: table.partition,
                    ..ShardRow::default()
                }],
                table: Some(Box::new(TableSource {
                    feed: Some(feed.clone()),
                    key: table.key.clone(),
                    is_closed: false,
                })),
                ..StreamRow::default()
            };
            if self
                .set_stream(
                    at,
                    SetStream {
                        row: Some(row),
                        if_version: 0,
                    },
                    effects,
                )
                .is_ok()
            {
                self.usage.replace(None, self.footprint(feed.stream));
            }
        }
    }

    /// Copies changed feed settings to the feeds' streams, and starts closing the streams of removed feeds.
    pub(super) fn update_feeds(
        &mut self,
        at: Timestamp,
        old: &[ChangeFeed],
        new: &[ChangeFeed],
        effects: &mut Effects,
    ) {
        for feed in old.iter().filter(|feed| !new.contains(feed)) {
            let Some(mut row) = self.stream(feed.stream).cloned() else {
                continue;
            };
            let Some(source) = &mut row.table else {
                continue;
            };
            if let Some(current) = new.iter().find(|current| current.stream == feed.stream) {
                source.feed = Some(current.clone());
            } else {
                source.is_closed = true;
                row.set_status(StreamStatus::Updating);
            }
            // The update cannot fail, because `if_version` is the row's current version.
            let _ = self.set_stream(
                at,
                SetStream {
                    if_version: row.version,
                    row: Some(row),
                },
                effects,
            );
        }
    }
}

impl StreamRow {
    /// Whether this stream belongs to a change feed that was removed.
    pub fn is_closed_feed(&self) -> bool {
        self.table.as_ref().is_some_and(|source| source.is_closed)
    }
}
