//! A reader's stored progress in a shard.

use bytes::Bytes;
use levada_broker::{Broker, RouteError, decode_row};
use levada_engine::proto::ShardRow;
use levada_host::consumers::ShardPosition;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::handler::Stop;
use crate::commit::Settled;

/// The content of a checkpoint. Each service has its own format.
pub trait Progress: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The position of the first unsettled record.
    fn next(&self) -> u64;

    /// Moves past the records before `next`.
    fn advance(&mut self, next: u64, settled: Settled);

    /// Rewinds positions that are ahead of a recovered shard.
    fn enter_epoch(&mut self, shard: &ShardRow);

    /// Whether it predates a rewind of the reader, whose progress starts at `start`.
    fn is_obsolete(&self, _start: &Self) -> bool {
        false
    }

    /// The cluster time at which the handler must run even without records.
    fn deadline_ms(&self) -> Option<u64> {
        None
    }
}

/// The name of a checkpoint, and the progress to use until one is stored.
pub struct Start<P> {
    /// The name of the reader.
    pub reader: String,
    /// The name of the checkpoint among those of the reader.
    pub name: String,
    /// The initial progress.
    pub progress: P,
}

/// Progress, with the stored value on which the next write is conditional.
pub struct Checkpoint<P> {
    reader: String,
    name: String,
    stored: Option<Bytes>,
    /// The current progress.
    pub progress: P,
}

impl<P: Progress> Start<P> {
    /// Loads the checkpoint.
    ///
    /// # Errors
    /// It is unavailable or unreadable.
    pub async fn load(
        self,
        broker: &Broker,
        shard: &ShardRow,
    ) -> Result<Checkpoint<P>, RouteError> {
        let stored = broker.checkpoints().get(&self.reader, &self.name).await?;
        self.resume(shard, stored)
    }

    /// Where the reader continues, given its stored checkpoint.
    ///
    /// # Errors
    /// The checkpoint is unreadable.
    pub fn position(
        self,
        shard: &ShardRow,
        stored: Option<&Bytes>,
    ) -> Result<ShardPosition, RouteError> {
        let checkpoint = self.resume(shard, stored.cloned())?;
        Ok(ShardPosition::At(checkpoint.progress.next()))
    }

    fn resume(self, shard: &ShardRow, stored: Option<Bytes>) -> Result<Checkpoint<P>, RouteError> {
        let mut progress = stored
            .as_ref()
            .map(|stored| decode_row::<P>("checkpoint of reader", &self.reader, stored))
            .transpose()?
            .filter(|found| !found.is_obsolete(&self.progress))
            .unwrap_or(self.progress);
        progress.enter_epoch(shard);
        Ok(Checkpoint {
            reader: self.reader,
            name: self.name,
            stored,
            progress,
        })
    }
}

impl<P: Progress> Checkpoint<P> {
    /// Stores the progress if it has changed.
    ///
    /// # Errors
    /// The checkpoints are unavailable, or another worker has changed this one.
    pub async fn store(&mut self, broker: &Broker) -> Result<(), Stop> {
        let value = Bytes::from(serde_json::to_vec(&self.progress).unwrap_or_default());
        let previous = self.stored.replace(value.clone());
        let is_stored = previous == self.stored
            || broker
                .checkpoints()
                .set(&self.reader, &self.name, value, previous)
                .await?;
        is_stored.then_some(()).ok_or(Stop::Reload)
    }
}
