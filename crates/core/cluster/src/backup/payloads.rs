//! Reads the message payloads of a captured partition: its local blocks and its tiered objects.
//!
//! A tiered object is copied verbatim, in pieces. Each piece is encoded as a block with the object's log and first
//! position, and one record at [`PIECE_POSITION`]. An empty record means that the object expired during the backup.
//! A piece that could not be read has the reason as its record, at [`GAP_POSITION`].

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;

use levada_engine::proto::TieredObject;
use levada_engine::{BlockRef, Partition};
use levada_replica::{FrozenState, Group, proto};
use levada_router::Router;
use levada_router::tier::StoreError;
use levada_storage::blocks::BlockId;
use levada_types::ResourceId;
use tokio::sync::Mutex;

/// The record position that marks a piece of a tiered object. Real positions start at 1.
pub(super) const PIECE_POSITION: u64 = 0;
const GAP_POSITION: u64 = u64::MAX;
/// Timeout for downloading a tiered object. It is shorter than the timeout of a backup request between nodes.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(45);
/// The size of one piece of a tiered object, which must fit in one response between nodes.
const OBJECT_PIECE_BYTES: u32 = 2 << 20;

/// The first outage error of the tiering store during this backup. Once it is set, later downloads fail immediately.
pub(super) type StoreOutage = Arc<OnceLock<String>>;
/// A tiered object's content, which is empty if the object has expired.
type DownloadResult = Result<Bytes, String>;

/// Returns the read error if `block` is the placeholder for an unreadable piece of a tiered object.
pub(super) fn gap_reason(block: &proto::Block) -> Option<String> {
    let record = block
        .records
        .first()
        .filter(|record| record.position == GAP_POSITION)?;
    Some(String::from_utf8_lossy(&record.record).into_owned())
}

/// Identifies a block, or a piece of a tiered object, within a partition. The ID is the same on every replica.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub(super) struct PayloadId {
    #[prost(uint64, tag = "1")]
    pub(super) log: u64,
    #[prost(uint64, tag = "2")]
    pub(super) first: u64,
    /// 0 for a block, otherwise the number of a tiered object's piece.
    #[prost(uint32, tag = "3")]
    pub(super) piece: u32,
}

/// The payloads that a captured state references.
pub(super) struct Payloads {
    pub(super) ids: Vec<PayloadId>,
    /// The partition's snapshot. Holding it prevents the deletion of its blocks. Its tiered objects are sorted by log
    /// and first position.
    frozen: Arc<FrozenState>,
    /// The object that was downloaded last.
    last_download: Mutex<Option<(TieredObject, DownloadResult)>>,
    /// The snapshot's decoded state, once it has been needed to verify a block.
    state: Mutex<Option<Partition>>,
    /// The object store's outage error, if any.
    outage: StoreOutage,
}

impl Payloads {
    pub(super) fn new(frozen: &Arc<FrozenState>, outage: StoreOutage) -> Self {
        let blocks = frozen.state.blocks.iter().map(|block| PayloadId {
            log: block.log,
            first: block.first,
            piece: 0,
        });
        let pieces = frozen.objects.iter().flat_map(|object| {
            (1..=object.bytes.div_ceil(OBJECT_PIECE_BYTES)).map(|piece| PayloadId {
                log: object.log,
                first: object.first,
                piece,
            })
        });
        Self {
            ids: blocks.chain(pieces).collect(),
            frozen: frozen.clone(),
            last_download: Mutex::default(),
            state: Mutex::default(),
            outage,
        }
    }

    /// Reads the payload `id`, which must be one of `self.ids`.
    pub(super) async fn read(
        &self,
        router: &Router,
        group: &Group,
        id: PayloadId,
    ) -> Result<proto::Block, String> {
        let records = match id.piece {
            0 => self.read_verified_block(router, group, id).await,
            _ => match self.read_piece(router, group, id).await {
                Err(reason) => Ok(Arc::from([(GAP_POSITION, reason.into())])),
                Ok(piece) => Ok(Arc::from([(PIECE_POSITION, piece)])),
            },
        };
        let records = records.map_err(|error| format!("failed to read {}: {error}", group.id()))?;
        let records = records.iter().cloned();
        Ok(proto::Block {
            name: Some(proto::BlockName {
                queue: id.log,
                first: id.first,
            }),
            records: records
                .map(|(position, record)| proto::BlockRecord { position, record })
                .collect(),
        })
    }

    /// Any request or the scrubber may have repaired the block since the snapshot was taken.
    async fn read_verified_block(
        &self,
        router: &Router,
        group: &Group,
        id: PayloadId,
    ) -> Result<Arc<[(u64, Bytes)]>, String> {
        let id = BlockId {
            partition: group.id(),
            log: id.log,
            first: id.first,
        };
        let block = read_block(router, group, id).await?;
        if !router.records().has_repaired_block.load(Ordering::SeqCst) {
            return Ok(block);
        }
        let mut cached = self.state.lock().await;
        let (state, frozen, records) = (cached.take(), self.frozen.clone(), block.clone());
        let verify = move || {
            let decode = || {
                let restored = frozen
                    .state
                    .pages()?
                    .read_rows(|rows| Partition::restore(id.partition, rows))?;
                restored.map_err(std::io::Error::other)
            };
            let mut state = state.map_or_else(decode, Ok).map_err(|e| e.to_string())?;
            verify_repaired_block(&mut state, id, &records).map(|()| state)
        };
        let verified = router.records().blocking.run(verify).await;
        *cached = Some(verified.map_err(|error| error.to_string())??);
        Ok(block)
    }

    async fn read_piece(
        &self,
        router: &Router,
        group: &Group,
        id: PayloadId,
    ) -> Result<Bytes, String> {
        let objects = &self.frozen.objects;
        let found = objects.binary_search_by_key(&(id.log, id.first), |o| (o.log, o.first));
        let object = objects[found.map_err(|_| "unknown tiered object")?];
        let mut last_download = self.last_download.lock().await;
        let result = match last_download.take() {
            Some((cached, result)) if cached == object => result,
            _ => download(router, group, &object, self.outage.clone()).await,
        };
        let bytes = last_download.insert((object, result)).1.clone()?;
        let end = |piece: u32| {
            bytes
                .len()
                .min(piece as usize * OBJECT_PIECE_BYTES as usize)
        };
        Ok(bytes.slice(end(id.piece - 1)..end(id.piece)))
    }
}

/// Downloads a tiered object. Returns no bytes if the object has expired since the snapshot was taken, because a
/// snapshot does not protect objects from retention.
async fn download(
    router: &Router,
    group: &Group,
    object: &TieredObject,
    outage: StoreOutage,
) -> DownloadResult {
    let cause = match outage.get() {
        Some(cause) => cause.clone(),
        None => {
            match tokio::time::timeout(DOWNLOAD_TIMEOUT, router.records().tier.download(object))
                .await
            {
                Ok(Ok(bytes)) => return Ok(bytes),
                Ok(Err(error))
                    if matches!(error.cause, StoreError::NotFound | StoreError::Damaged(_)) =>
                {
                    error.to_string()
                }
                Ok(Err(error)) => outage.get_or_init(|| error.to_string()).clone(),
                Err(_) => outage
                    .get_or_init(|| StoreError::TimedOut.to_string())
                    .clone(),
            }
        }
    };
    let resource = router
        .catalog()
        .read(|catalog| levada_router::resource_name(ResourceId(object.log), catalog));
    let error = format!(
        "records {} to {} of {resource}: {cause}",
        object.first, object.last
    );
    let has_expired = router.catch_up(group).await.is_ok()
        && group.read(|state| {
            state
                .tiered_object(ResourceId(object.log), object.first)
                .is_none()
        });
    if has_expired {
        Ok(Bytes::new())
    } else {
        Err(error)
    }
}

async fn read_block(
    router: &Router,
    group: &Group,
    id: BlockId,
) -> Result<Arc<[(u64, Bytes)]>, String> {
    let records = router.records();
    let read = || {
        let blocks = records.blocks.clone();
        records.blocking.run(move || blocks.read_block(id))
    };
    if let Ok(Ok(block)) = read().await {
        return Ok(block);
    }
    // The local block is unreadable. A regular read repairs it from a peer, so do that and read it again.
    let _ = records
        .read_block_from(group, records.start_read(id), 0)
        .await;
    let block = read().await.map_err(|error| error.to_string())?;
    block.map_err(|error| format!("{error}; use --endpoint to back up from another node"))
}

/// Fails if a peer's block lacks blobs of the captured state, because the peer compacted it for a later state.
pub(super) fn verify_repaired_block(
    state: &mut Partition,
    id: BlockId,
    records: &[(u64, Bytes)],
) -> Result<(), String> {
    let block = BlockRef {
        queue: ResourceId(id.log),
        first: id.first,
    };
    match state.adopt_compacted_block(block, records) {
        0 => Ok(()),
        lost => Err(format!(
            "a damaged block was repaired from a peer, which had already removed {lost} items that changed after the backup began; run the backup again"
        )),
    }
}
