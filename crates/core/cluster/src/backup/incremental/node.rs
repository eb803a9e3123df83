//! The node's side of a backup. A *run* is one attempt to take a backup. It holds at most one partition's
//! snapshot on a node at a time.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;

use levada_engine::FORMAT_PAGES;
use levada_replica::proto::SnapshotChunk;
use levada_replica::{FrozenState, Group};
use levada_router::{PeerRequest, Router, method};
use levada_rpc::{Class, RemoteError};

use levada_types::{NodeId, PartitionId, boxed};
use prost::Message as _;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::image::{Image, chunks};
use super::protocol::{
    FETCH_BYTES_MAX, Fetch, FetchAction, ForwardedRequest, ImageInfo, OpenResponse, StartResponse,
    Watermarks,
};
use crate::Cluster;
use crate::backup::capture::Capture;
use crate::backup::cut;
use crate::backup::payloads::Payloads;
use crate::operations::{OperationError, Operator};

/// Maximum number of backup attempts that a node tracks. The least recently used one is evicted.
const BACKUP_RUNS_MAX: usize = 1_024;
/// Maximum number of snapshots on a node. The oldest is evicted, so that a killed backup command cannot block the next
/// backup.
const SNAPSHOTS_MAX: usize = 4;
/// A backup's snapshot is released after this time without a request. It is long to allow for slow uploads.
const BACKUP_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const FETCH_TIMEOUT: Duration = Duration::from_secs(50);

/// The backup runs that use this node, by ID.
#[derive(Default)]
pub(crate) struct BackupRuns(Mutex<BTreeMap<u64, BackupRun>>);

#[derive(Clone)]
struct BackupRun {
    last_used: Instant,
    /// Set once the backup has its consistent cut. Taking a cut pauses writes, so it is deferred until the first partition
    /// is opened, in case the backup fails before that.
    cut: Arc<OnceCell<()>>,
    snapshot: Option<Arc<Snapshot>>,
}

struct Snapshot {
    partition: PartitionId,
    /// The partition's encoded `Image`, followed by the IDs of its chunks.
    bytes: Vec<u8>,
    frozen: Arc<FrozenState>,
    payloads: Payloads,
}

impl BackupRuns {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, BackupRun>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the snapshot of the backup run `id`, and creates the run if needed. Returns whether the run is new.
    fn set_snapshot(&self, id: u64, snapshot: Option<Arc<Snapshot>>) -> bool {
        let mut runs = self.lock();
        let last_used = Instant::now();
        let cut = runs.get(&id).map(|run| run.cut.clone()).unwrap_or_default();
        let is_new = runs
            .insert(
                id,
                BackupRun {
                    last_used,
                    cut,
                    snapshot,
                },
            )
            .is_none();
        let too_many_snapshots =
            runs.values().filter(|run| run.snapshot.is_some()).count() > SNAPSHOTS_MAX;
        if too_many_snapshots || runs.len() > BACKUP_RUNS_MAX {
            let candidates = runs
                .iter()
                .filter(|(_, run)| run.snapshot.is_some() == too_many_snapshots);
            if let Some((&oldest, _)) = candidates.min_by_key(|(_, run)| run.last_used) {
                runs.remove(&oldest);
            }
        }
        is_new
    }

    fn touch(&self, id: u64) -> Result<BackupRun, OperationError> {
        let mut runs = self.lock();
        let run = runs.get_mut(&id).ok_or_else(session_expired_error)?;
        run.last_used = Instant::now();
        Ok(run.clone())
    }

    /// Removes the backup run if its idle timeout has passed; otherwise returns when to check again.
    fn remove_if_idle(&self, id: u64) -> Option<Instant> {
        let mut runs = self.lock();
        let deadline = runs.get(&id)?.last_used + BACKUP_IDLE_TIMEOUT;
        if deadline > Instant::now() {
            return Some(deadline);
        }
        runs.remove(&id);
        None
    }
}

fn set_run_snapshot(cluster: &Cluster, id: u64, snapshot: Option<Snapshot>) {
    if cluster
        .state
        .backup_runs
        .set_snapshot(id, snapshot.map(Arc::new))
    {
        let state = cluster.state.clone();
        cluster.router.spawn(async move {
            while let Some(deadline) = state.backup_runs.remove_if_idle(id) {
                tokio::time::sleep_until(deadline).await;
            }
        });
    }
}

fn rejected(error: impl std::fmt::Display) -> OperationError {
    OperationError::Rejected(error.to_string())
}

fn session_expired_error() -> OperationError {
    rejected("the backup session expired, or was started on another node; start the backup again")
}

impl Operator {
    /// Starts a backup.
    #[boxed]
    pub async fn backup_start(&self) -> Result<StartResponse, OperationError> {
        let router = &self.cluster.router;
        router.catch_up_catalog().await.map_err(|error| {
            rejected(format!(
                "cannot verify that this node is up to date: {error}. Run `levada doctor` to find the cause, \
                 then try again, or use --endpoint to back up from another node"
            ))
        })?;
        let partitions = router.routes().into_iter().map(|route| route.partition().0);
        let run = rand::random();
        set_run_snapshot(&self.cluster, run, None);
        Ok(StartResponse {
            cluster: router.members().cluster(),
            run,
            partitions: partitions.map(|id| (id, Watermarks::default())).collect(),
            encryption: None,
            checks_secrets: true,
        })
    }

    /// Handles one `backup/fetch` request of a backup that was started on this node.
    #[boxed]
    pub async fn backup_fetch(&self, fetch: Fetch) -> Result<Bytes, OperationError> {
        let (run, cuts) = (
            self.cluster.state.backup_runs.touch(fetch.run)?,
            &self.cluster.state.cuts,
        );
        cuts.renew(fetch.run);
        let (router, partition) = (&self.cluster.router, PartitionId(fetch.partition));
        let node = match fetch.node {
            Some(node) => NodeId(node),
            None if matches!(fetch.step, FetchAction::Open { .. }) => {
                let take = || cut::take(&self.cluster, fetch.run);
                run.cut.get_or_try_init(take).await?;
                cuts.take_holder_node(fetch.run, partition)?
            }
            None => router.node(),
        };
        if node == router.node() {
            return execute(&self.cluster, fetch).await;
        }
        let request = ForwardedRequest::Fetch(Fetch {
            has_cut: true,
            ..fetch
        });
        let response = call(router, node, &request, FETCH_TIMEOUT).await;
        response
            .map_err(|error| rejected(format!("failed to read {partition} from {node}: {error}")))
    }
}

async fn call(
    router: &Router,
    node: NodeId,
    request: &ForwardedRequest,
    timeout: Duration,
) -> Result<Bytes, OperationError> {
    let peer = router
        .members()
        .peer(node)
        .ok_or_else(|| rejected("the node is not a cluster member"))?;
    let body = serde_json::to_vec(request).map_err(rejected)?.into();
    peer.call(Class::Bulk, method::INCREMENTAL_BACKUP, 0, body, timeout)
        .await
        .map_err(rejected)
}

/// Handles a request that another node forwards.
pub(crate) async fn handle_request(
    cluster: &Cluster,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let ForwardedRequest::Fetch(fetch) =
        serde_json::from_slice(&peer_request.body).map_err(method::malformed)?;
    execute(cluster, fetch)
        .await
        .map_err(|error| RemoteError::new(method::UNREADABLE, error.to_string()))
}

async fn execute(cluster: &Cluster, fetch: Fetch) -> Result<Bytes, OperationError> {
    let (router, partition) = (&cluster.router, PartitionId(fetch.partition));
    let group = || {
        let group = router.route(partition).and_then(|route| route.group());
        group.ok_or_else(|| {
            rejected(format!(
                "{} no longer has a replica of {partition}; try again",
                router.node()
            ))
        })
    };
    let snapshot = || {
        let snapshot = cluster.state.backup_runs.touch(fetch.run)?.snapshot;
        snapshot
            .filter(|snapshot| snapshot.partition == partition)
            .ok_or_else(session_expired_error)
    };
    let invalid = || rejected("the requested range is too large or outside the snapshot");
    let mut response = Vec::new();
    match fetch.step {
        FetchAction::Open { unless_index } => {
            let opened = open_snapshot(cluster, group()?, &fetch, unless_index).await?;
            response = serde_json::to_vec(&opened).map_err(rejected)?;
        }
        FetchAction::Ranges(ranges) => {
            let snapshot = snapshot()?;
            for (offset, length) in ranges {
                let bytes = snapshot.bytes.get(offset..offset.saturating_add(length));
                let bytes = bytes.filter(|_| response.len() + length <= FETCH_BYTES_MAX);
                response.extend_from_slice(bytes.ok_or_else(invalid)?);
            }
        }
        FetchAction::Pages(indexes) => {
            let snapshot = snapshot()?;
            let read = router
                .records()
                .blocking
                .run(move || read_pages(&snapshot.frozen, indexes));
            response = read
                .await
                .flatten()
                .map_err(|error| read_error(partition, &error))?;
        }
        FetchAction::Payloads(indexes) => {
            let (snapshot, group) = (snapshot()?, group()?);
            for index in indexes {
                let id = *snapshot.payloads.ids.get(index).ok_or_else(invalid)?;
                let block = snapshot.payloads.read(router, &group, id).await;
                let chunk = SnapshotChunk {
                    blocks: vec![block.map_err(rejected)?],
                    ..SnapshotChunk::default()
                };
                // Concatenated protobuf messages decode as one message with all blocks.
                chunk.encode(&mut response).map_err(rejected)?;
                // Stop after a piece of a tiered object, because a second download could exceed the request's timeout.
                if response.len() >= FETCH_BYTES_MAX || id.piece > 0 {
                    break;
                }
            }
        }
        FetchAction::Abort => {
            cluster.state.cuts.release(fetch.run);
        }
        FetchAction::Close => set_run_snapshot(cluster, fetch.run, None),
    }
    Ok(response.into())
}

async fn open_snapshot(
    cluster: &Cluster,
    group: Arc<Group>,
    fetch: &Fetch,
    unless_index: Option<u64>,
) -> Result<OpenResponse, OperationError> {
    let (router, partition) = (&cluster.router, group.id());
    let capture = Capture::select(cluster, group, fetch.run)?;
    let mut image = None;
    if unless_index != Some(capture.index()) {
        let (frozen, payloads) = capture.freeze(router).await?;
        let has_pages = fetch.has_pages && frozen.state.format >= FORMAT_PAGES;
        let encoded = router
            .records()
            .blocking
            .run(move || encode(partition, frozen, payloads, has_pages));
        let (snapshot, info) = encoded
            .await
            .flatten()
            .map_err(|error| read_error(partition, &error))?;
        set_run_snapshot(cluster, fetch.run, Some(snapshot));
        image = Some(info);
    }
    Ok(OpenResponse {
        node: router.node().0,
        applied_index: capture.index(),
        partition_count: cut::partition_count(cluster),
        seen: Watermarks::default(),
        has_cut: true,
        image,
    })
}

fn read_error(partition: PartitionId, error: &io::Error) -> OperationError {
    rejected(format!(
        "failed to read {partition}: {error}; try again, or use --endpoint to back up from another node"
    ))
}

/// Encodes as many of the pages as fit in one response. Blocks the thread.
fn read_pages(frozen: &FrozenState, indexes: Vec<usize>) -> io::Result<Vec<u8>> {
    let (pages, mut chunk, mut bytes) = (frozen.state.pages()?, SnapshotChunk::default(), 0);
    for index in indexes {
        let page = pages
            .read(index)
            .ok_or_else(|| io::Error::other("no such page"))??;
        bytes += page.0.len();
        chunk.pages.push(page.0);
        if bytes >= FETCH_BYTES_MAX {
            break;
        }
    }
    Ok(chunk.encode_to_vec())
}

/// Without `has_pages`, the image has the form that version 0.4.0 reads. Blocks the thread.
fn encode(
    partition: PartitionId,
    frozen: Arc<FrozenState>,
    payloads: Payloads,
    has_pages: bool,
) -> io::Result<(Snapshot, ImageInfo)> {
    let mut bytes = match has_pages {
        true => Image::with_pages(frozen.state.pages()?, payloads.ids.clone()),
        false => Image::with_rows(frozen.state.packed_rows()?, payloads.ids.clone()),
    }
    .encode_to_vec();
    let chunk_list: Vec<u8> = chunks(&bytes).flat_map(|(id, _)| id).collect();
    let info = ImageInfo {
        bytes: bytes.len(),
        crc32c: crc32c::crc32c(&bytes),
        chunk_list_bytes: chunk_list.len(),
    };
    bytes.reserve_exact(chunk_list.len());
    bytes.extend(chunk_list);
    let snapshot = Snapshot {
        partition,
        bytes,
        frozen,
        payloads,
    };
    Ok((snapshot, info))
}
