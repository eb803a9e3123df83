//! Tracks the end positions of a stream's shards, in one task that all of the stream's readers on this node share.
//!
//! A reader that waits here needs no task, timer or request for each shard. The ends are hints, because replicas can lag.

use std::convert::Infallible;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use levada_engine::proto::ShardRow;
use levada_replica::RowKey;
use levada_types::{PartitionId, boxed};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::broker::{Broker, Streams};
use crate::model::{is_open, log_id};
use crate::state::streams::watches::{ShardEnd, StreamView};

/// The interval of requests to the leader of a shard without a local replica. It doubles while the shard is idle.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// The interval at which an idle shard's tracker checks whether the local replica still serves reads.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// A subscription to a [`StreamView`].
#[derive(Clone)]
pub struct StreamWatch(watch::Receiver<StreamView>);

impl StreamWatch {
    /// Passes the current stream and its shards' end positions to `read`, which must not block.
    pub fn read<T>(&mut self, read: impl FnOnce(&StreamView) -> T) -> T {
        read(&self.0.borrow_and_update())
    }

    /// Waits for a change after the last [`Self::read`].
    #[boxed]
    pub async fn changed(&mut self) {
        // The sender is dropped only when the node stops.
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

impl Streams {
    /// Subscribes to the stream with this ID.
    pub fn watch(&self, id: u64) -> StreamWatch {
        let mut watches = self.state.streams.watches.lock();
        if let Some(sender) = watches.get(&id) {
            return StreamWatch(sender.subscribe());
        }
        let (sender, receiver) = watch::channel(self.stream_view(id));
        watches.insert(id, sender.clone());
        let broker = Broker::clone(self);
        self.router.spawn(async move {
            loop {
                tokio::select! {
                    never = broker.streams().track_stream(id, &sender) => match never {},
                    () = sender.closed() => {}
                }
                let mut watches = broker.state.streams.watches.lock();
                if sender.is_closed() {
                    watches.remove(&id);
                    return;
                }
            }
        });
        StreamWatch(receiver)
    }

    fn stream_view(&self, id: u64) -> StreamView {
        let stream = self.get(id);
        let shards = stream.iter().flat_map(|stream| &stream.row.shards);
        let ends = shards.map(|shard| {
            let mut end = self.local_shard_end(shard).unwrap_or_default();
            end.next = end.next.max(shard.end);
            end
        });
        StreamView {
            ends: ends.collect(),
            stream,
        }
    }

    fn local_shard_end(&self, shard: &ShardRow) -> Option<ShardEnd> {
        let route = self.router.route(PartitionId(shard.partition))?;
        let view = route
            .serving_group()?
            .read(|p| p.shard_or_archive(log_id(shard)))?;
        Some(ShardEnd {
            next: view.next,
            bytes: view.bytes_written,
        })
    }

    async fn track_stream(&self, id: u64, sender: &watch::Sender<StreamView>) -> Infallible {
        let key = RowKey::Id(id);
        let mut row = self.catalog().watch_row(key.clone());
        loop {
            let stream = sender.borrow().stream.clone();
            let version = stream.as_ref().map(|stream| stream.row.version);
            let shards = stream.iter().flat_map(|stream| &stream.row.shards);
            let mut trackers: FuturesUnordered<_> = (0..)
                .zip(shards)
                .filter(|(_, shard)| is_open(shard))
                .map(|(index, shard)| self.track_shard(shard, index, sender))
                .collect();
            let replaced = async {
                while self.catalog().row_version(&key) == version {
                    row.changed().await;
                }
            };
            tokio::select! {
                () = replaced => {}
                Some(never) = trackers.next() => match never {},
            }
            sender.send_replace(self.stream_view(id));
        }
    }

    async fn track_shard(
        &self,
        shard: &ShardRow,
        index: usize,
        sender: &watch::Sender<StreamView>,
    ) -> Infallible {
        let publish = |end: ShardEnd| {
            sender.send_if_modified(|view| std::mem::replace(&mut view.ends[index], end) != end)
        };
        let listener = self.router.waiters().listen(log_id(shard));
        let mut interval = POLL_INTERVAL_MIN;
        loop {
            let mut appended = std::pin::pin!(listener.wake_ups.notified());
            appended.as_mut().enable();
            if let Some(end) = self.local_shard_end(shard) {
                publish(end);
                let _ = timeout(REPLICA_CHECK_INTERVAL, appended).await;
                continue;
            }
            let has_grown = self.shard_ends(shard, None).await.is_ok_and(|ends| {
                publish(ShardEnd {
                    next: ends.next,
                    bytes: ends.bytes_written,
                })
            });
            interval = if has_grown {
                POLL_INTERVAL_MIN
            } else {
                POLL_INTERVAL_MAX.min(2 * interval)
            };
            sleep(interval).await;
        }
    }
}
