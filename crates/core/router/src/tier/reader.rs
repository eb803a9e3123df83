//! Reads tiered records with range requests, through a cache and with read-ahead.
//!
//! A download is a task of its own, shared by all readers of the range. It continues after a reader has timed out, so
//! retries make progress on a slow store. Failures are not cached.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _, OptionFuture, Shared};
use levada_engine::ObjectKey;
use levada_engine::proto::{ShardRow, StreamRow, TieredObject};
use levada_replica::{Blocking, Group};
use levada_storage::BlockRecords;
use levada_storage::object::{CHUNK_BYTES, Chunk};
use levada_types::{ResourceId, boxed};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use super::cache::Cache;
use super::directory::DirectoryIdentity;
use super::objects::{TRANSFER_TIMEOUT, verified_chunks};
use super::section::{DecodedSection, Section, Span};
use super::store::{StoreError, TierError, TierStore};

/// Maximum number of range requests in flight on a node. Read-ahead may use half of them.
const CONCURRENT_DOWNLOADS_MAX: usize = 32;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of chunks that are read ahead of one reader: a little more than the largest response.
const READ_AHEAD_CHUNKS_MAX: usize = 12;
/// An object is prefetched in one request if it is at most this many times the size of the read-ahead. Some stores
/// decompress much of an object for every range.
const WHOLE_OBJECT_RATIO_MAX: usize = 4;

/// The settings of tiered storage.
#[derive(Clone)]
pub struct TierOptions {
    /// Where objects are stored.
    pub store: Arc<dyn TierStore>,
    /// Blocks older than this are uploaded.
    pub local_age: Duration,
    /// The limit on the bytes of blocks on the local disk. While it is exceeded, blocks are uploaded regardless of age.
    pub local_bytes: Option<u64>,
    /// The size of the read cache.
    pub cache_bytes: usize,
    /// How long an object stays in the store after its records have expired or were deleted.
    pub delete_delay: Duration,
    /// Inspects this node's data directory.
    pub directory: Arc<dyn Fn() -> std::io::Result<DirectoryIdentity> + Send + Sync>,
    /// Selects the shards that are tiered.
    pub applies_to: fn(&StreamRow, &ShardRow) -> bool,
}

/// Counters of reads from tiered storage since the node started.
#[derive(Debug, Default)]
pub struct ReadStats {
    /// Bytes downloaded for readers, backups and the scrubber.
    pub downloaded_bytes: AtomicU64,
    /// Failed reads.
    pub errors: AtomicU64,
    /// Failed reads that found an object missing, truncated or corrupt.
    pub damaged: AtomicU64,
}

type Download = Shared<BoxFuture<'static, Result<DecodedSection, StoreError>>>;

/// A node's access to tiered storage. If no object store is configured, every read fails.
pub struct Tier {
    /// `None` if tiered storage is not configured.
    pub options: Option<TierOptions>,
    /// Whether the node's disk is encrypted, so that its uploads must be too.
    pub encrypts: bool,
    /// Counters of reads.
    pub stats: ReadStats,
    blocking: Blocking,
    cache: Mutex<Cache<Download>>,
    downloads: Arc<Semaphore>,
    last_damage: Mutex<Option<(Instant, TierError)>>,
}

impl Tier {
    /// Creates a node's tiered storage, with an empty cache.
    pub fn new(options: Option<TierOptions>, encrypts: bool, blocking: Blocking) -> Arc<Self> {
        Arc::new(Self {
            cache: Mutex::new(Cache::new(options.as_ref().map_or(0, |o| o.cache_bytes))),
            options,
            encrypts,
            stats: ReadStats::default(),
            blocking,
            downloads: Arc::new(Semaphore::new(CONCURRENT_DOWNLOADS_MAX)),
            last_damage: Mutex::default(),
        })
    }

    /// The current size of the cache.
    pub fn cache_bytes(&self) -> usize {
        lock(&self.cache).bytes()
    }

    /// The latest read that found an object missing, truncated or corrupt.
    pub fn last_damage(&self) -> Option<(Instant, TierError)> {
        lock(&self.last_damage).clone()
    }

    /// Downloads and verifies a whole object, bypassing the cache.
    #[boxed]
    pub async fn download(&self, object: &TieredObject) -> Result<Bytes, TierError> {
        let download = async {
            let bytes = self
                .store()?
                .get(&object.key(), 0..object.bytes as usize)
                .await?;
            self.stats
                .downloaded_bytes
                .fetch_add(bytes.len() as u64, Relaxed);
            verified_chunks(object, &bytes)?;
            Ok(bytes)
        };
        let result = timeout(TRANSFER_TIMEOUT, download).await;
        // Not counted as damage: a backup may request an object that has expired since.
        result
            .unwrap_or(Err(StoreError::TimedOut))
            .map_err(|cause| self.error(object, cause))
    }

    /// Returns the chunk of `object` that holds `position`, and prefetches about `ahead_bytes` after it.
    #[boxed]
    pub async fn read(
        self: Arc<Self>,
        group: &Group,
        object: TieredObject,
        position: u64,
        ahead_bytes: usize,
        deadline: Instant,
    ) -> Result<BlockRecords, TierError> {
        let log = ResourceId(object.log);
        let (key, next) =
            group.read(|p| (p.object_key(log), p.tiered_object(log, object.last + 1)));
        let section = |object, span| Section { object, key, span };
        let read = async {
            let whole = lock(&self.cache).get(section(object, Span::Whole).cache_key());
            let content = match OptionFuture::from(whole).await {
                Some(Ok(content)) => content,
                // Also fall back to single chunks if the whole object failed to load, because its undamaged chunks
                // remain readable.
                _ => self.fetch(section(object, Span::Header)).await?.await?,
            };
            let index = content
                .chunks
                .partition_point(|chunk| chunk.first <= position)
                .saturating_sub(1);
            let ahead_chunks = ahead_bytes.div_ceil(CHUNK_BYTES).min(READ_AHEAD_CHUNKS_MAX);
            let rest = &content.chunks[index + 1..];
            let prefetch_next = || {
                if let Some(next) = next.filter(|_| ahead_chunks > rest.len()) {
                    self.prefetch_object(next, key, ahead_bytes, ahead_chunks - rest.len());
                }
            };
            if let Some(records) = content.records.get(index) {
                prefetch_next();
                return Ok(records.clone());
            }
            let chunk = Span::Chunk(content.chunks[index].clone());
            let download = self.fetch(section(object, chunk)).await?;
            self.prefetch_chunks(object, key, rest, ahead_chunks);
            prefetch_next();
            Ok(download.await?.records[0].clone())
        };
        let result = timeout_at(deadline, read).await;
        result
            .unwrap_or(Err(StoreError::TimedOut))
            .map_err(|cause| self.error(&object, cause))
    }

    /// Counts a failed read in the metrics, and records and logs a missing or damaged object.
    pub fn count_error(&self, error: &TierError) {
        self.stats.errors.fetch_add(1, Relaxed);
        if matches!(error.cause, StoreError::NotFound | StoreError::Damaged(_)) {
            self.stats.damaged.fetch_add(1, Relaxed);
            let previous = lock(&self.last_damage).replace((Instant::now(), error.clone()));
            if previous.is_none_or(|(_, previous)| previous != *error) {
                tracing::error!(%error, "an object in tiered storage is missing or damaged");
            }
        }
    }

    fn store(&self) -> Result<&dyn TierStore, StoreError> {
        let options = self.options.as_ref().ok_or(StoreError::NotConfigured)?;
        Ok(&*options.store)
    }

    fn error(&self, object: &TieredObject, cause: StoreError) -> TierError {
        TierError::new("read", self.store().ok(), &object.key(), cause)
    }

    /// Returns the cached download of a section, or waits for a permit and starts it.
    async fn fetch(self: &Arc<Self>, section: Section) -> Result<Download, StoreError> {
        if let Some(download) = lock(&self.cache).get(section.cache_key()) {
            return Ok(download);
        }
        let permit = self
            .downloads
            .clone()
            .acquire_owned()
            .await
            .map_err(to_store_error)?;
        let mut cache = lock(&self.cache);
        let started = cache.get(section.cache_key());
        Ok(started.unwrap_or_else(|| self.start(&mut cache, section, permit, false)))
    }

    /// Prefetches all of an object for a fast reader if the cache has space, or else its first `chunks_max` chunks.
    fn prefetch_object(
        self: &Arc<Self>,
        object: TieredObject,
        key: Option<ObjectKey>,
        ahead_bytes: usize,
        chunks_max: usize,
    ) {
        let section = |span| Section { object, key, span };
        let whole = if ahead_bytes >= object.bytes as usize / WHOLE_OBJECT_RATIO_MAX {
            self.prefetch(section(Span::Whole))
        } else {
            lock(&self.cache).peek(section(Span::Whole).cache_key())
        };
        if whole.is_none()
            && let Some(header) = self.prefetch(section(Span::Header))
            && let Some(Ok(header)) = header.now_or_never()
        {
            self.prefetch_chunks(object, key, &header.chunks, chunks_max);
        }
    }

    fn prefetch_chunks(
        self: &Arc<Self>,
        object: TieredObject,
        key: Option<ObjectKey>,
        chunks: &[Chunk],
        chunks_max: usize,
    ) {
        for span in chunks.iter().take(chunks_max).cloned().map(Span::Chunk) {
            if self.prefetch(Section { object, key, span }).is_none() {
                break;
            }
        }
    }

    /// Like `fetch`, but returns `None` if read-ahead has used up its share of the cache or of the permits.
    fn prefetch(self: &Arc<Self>, section: Section) -> Option<Download> {
        let mut cache = lock(&self.cache);
        if let Some(download) = cache.peek(section.cache_key()) {
            return Some(download);
        }
        if self.downloads.available_permits() <= CONCURRENT_DOWNLOADS_MAX / 2
            || !cache.can_prefetch(section.memory_bytes())
        {
            return None;
        }
        let permit = self.downloads.clone().try_acquire_owned().ok()?;
        Some(self.start(&mut cache, section, permit, true))
    }

    fn start(
        self: &Arc<Self>,
        cache: &mut Cache<Download>,
        section: Section,
        permit: OwnedSemaphorePermit,
        is_prefetch: bool,
    ) -> Download {
        let (tier, key, bytes) = (self.clone(), section.cache_key(), section.memory_bytes());
        let task = tokio::spawn(async move {
            let result = tier.download_section(section).await;
            if result.is_err() {
                lock(&tier.cache).remove(key);
            }
            drop(permit);
            result
        });
        let download = async { task.await.map_err(to_store_error)? }
            .boxed()
            .shared();
        cache.insert(key, download.clone(), bytes, is_prefetch);
        download
    }

    async fn download_section(&self, section: Section) -> Result<DecodedSection, StoreError> {
        let (key, range) = (section.object.key(), section.range());
        let response = timeout(DOWNLOAD_TIMEOUT, self.store()?.get(&key, range)).await;
        let bytes = response.unwrap_or(Err(StoreError::TimedOut))?;
        self.stats
            .downloaded_bytes
            .fetch_add(bytes.len() as u64, Relaxed);
        self.blocking
            .run(move || section.decode(bytes))
            .await
            .map_err(to_store_error)?
    }
}

fn to_store_error(error: impl std::fmt::Display) -> StoreError {
    StoreError::Failed(error.to_string())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
