//! Enforces `s3.max_bytes`, the total size of all buckets.
//!
//! A node adds its own writes to a recent measurement. Concurrent writes can exceed the limit by about one second of traffic.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use levada_broker::Broker;
use levada_types::PartitionId;
use tokio::time::{Instant, timeout};

use super::bucket::STORE_PREFIX;
use crate::error::{Code, Result};

const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(1);
/// The timeout for measuring a partition. After it, the partition counts with its previous size, so that it does not
/// block other buckets.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct Capacity {
    pub(crate) bytes_max: u64,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    partitions: BTreeMap<PartitionId, u64>,
    measured_at: Option<Instant>,
}

impl Capacity {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            usage: Mutex::default(),
        }
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.usage().partitions.values().sum()
    }

    /// Checks that `bytes` more fit. A rejection is always based on a new measurement.
    pub(crate) async fn check(&self, broker: &Broker, bytes: u64) -> Result<()> {
        let fits = || self.used_bytes().saturating_add(bytes) <= self.bytes_max;
        let is_stale = self
            .usage()
            .measured_at
            .is_none_or(|at| at.elapsed() > MEASUREMENT_AGE_MAX);
        if is_stale || !fits() {
            self.measure(broker).await;
        }
        if fits() {
            return Ok(());
        }
        Err(Code::StorageFull.error(format!(
            "The write would exceed the limit of {} bytes for all built-in buckets. Delete objects, abort incomplete multipart uploads, or raise the setting s3.max_bytes.",
            self.bytes_max
        )))
    }

    /// Counts a write until the next measurement.
    pub(crate) fn add(&self, partition: PartitionId, bytes: u64) {
        *self.usage().partitions.entry(partition).or_default() += bytes;
    }

    pub(crate) async fn measure(&self, broker: &Broker) {
        let mut stores = BTreeMap::<_, Vec<_>>::new();
        for store in broker.blobs().list_stores(STORE_PREFIX) {
            stores
                .entry(store.partition())
                .or_default()
                .push(store.id());
        }
        self.usage()
            .partitions
            .retain(|partition, _| stores.contains_key(partition));
        join_all(stores.into_iter().map(|(partition, ids)| async move {
            if let Ok(Ok(bytes)) = timeout(
                MEASUREMENT_TIMEOUT,
                broker.blobs().blob_bytes(partition, ids),
            )
            .await
            {
                self.usage().partitions.insert(partition, bytes);
            }
        }))
        .await;
        self.usage().measured_at = Some(Instant::now());
    }
}
