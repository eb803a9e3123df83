//! The node's side of an incremental backup. Each run holds at most one partition's snapshot on a node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_replica::proto::SnapshotPart;
use levada_replica::{Group, block_id};
use levada_router::{Question, Router, method};
use levada_rpc::{Class, RemoteError};
use levada_storage::blocks::PinGuard;
use levada_types::{NodeId, PartitionId, boxed};
use prost::Message as _;
use tokio::time::Instant;

use super::image::{Image, chunks};
use super::protocol::{Fetch, Hold, ImageInfo, Opened, PeerRequest, READ_BYTES_MAX, Started, Step};
use crate::Cluster;
use crate::backup::payloads::Payloads;
use crate::backup::session::{catch_up, seen_in};
use crate::backup::{Seen, remote};
use crate::operations::{OperationError, Operator};

/// Runs that a node remembers. The least recently used one is evicted.
const RUNS_MAX: usize = 1_024;
/// Snapshots on a node. Eviction, unlike rejection, lets no killed command block its successor.
const SNAPSHOTS_MAX: usize = 4;
/// The snapshot of an idle run is released after this time, which allows for a slow upload.
const IDLE_MAX: Duration = Duration::from_secs(300);
const FETCH_TIMEOUT: Duration = Duration::from_secs(50);
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);
/// A hold that is not renewed ends after this time.
const HOLD_MAX: Duration = Duration::from_secs(30);

/// The runs that use this node, by ID.
#[derive(Default)]
pub(crate) struct Runs(Mutex<BTreeMap<u64, Run>>);

struct Run {
    used: Instant,
    snapshot: Option<Arc<Snapshot>>,
}

struct Snapshot {
    partition: PartitionId,
    /// The image, followed by its chunk list.
    bytes: Vec<u8>,
    payloads: Payloads,
    _pin: PinGuard,
}

impl Runs {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Run>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the run is new.
    fn set(&self, id: u64, snapshot: Option<Arc<Snapshot>>) -> bool {
        let mut runs = self.lock();
        let used = Instant::now();
        let is_new = runs.insert(id, Run { used, snapshot }).is_none();
        let too_many_snapshots =
            runs.values().filter(|run| run.snapshot.is_some()).count() > SNAPSHOTS_MAX;
        if too_many_snapshots || runs.len() > RUNS_MAX {
            let candidates = runs
                .iter()
                .filter(|(_, run)| run.snapshot.is_some() == too_many_snapshots);
            if let Some((&oldest, _)) = candidates.min_by_key(|(_, run)| run.used) {
                runs.remove(&oldest);
            }
        }
        is_new
    }

    fn touch(&self, id: u64) -> Result<Option<Arc<Snapshot>>, OperationError> {
        let mut runs = self.lock();
        let run = runs.get_mut(&id).ok_or_else(expired)?;
        run.used = Instant::now();
        Ok(run.snapshot.clone())
    }

    /// Removes the run if it is idle; otherwise returns when to check again.
    fn expire(&self, id: u64) -> Option<Instant> {
        let mut runs = self.lock();
        let deadline = runs.get(&id)?.used + IDLE_MAX;
        if deadline > Instant::now() {
            return Some(deadline);
        }
        runs.remove(&id);
        None
    }
}

fn set_run(cluster: &Cluster, id: u64, snapshot: Option<Snapshot>) {
    if cluster.state.backup_runs.set(id, snapshot.map(Arc::new)) {
        let state = cluster.state.clone();
        cluster.router.spawn(async move {
            while let Some(deadline) = state.backup_runs.expire(id) {
                tokio::time::sleep_until(deadline).await;
            }
        });
    }
}

fn refused(error: impl std::fmt::Display) -> OperationError {
    OperationError::Refused(error.to_string())
}

fn expired() -> OperationError {
    refused("the backup session expired, or was started on another node; start the backup again")
}

impl Operator {
    /// Starts an incremental backup.
    #[boxed]
    pub async fn backup_start(&self) -> Result<Started, OperationError> {
        let partitions = self.backup_begin().await?;
        let run = rand::random();
        set_run(&self.cluster, run, None);
        Ok(Started {
            cluster: self.cluster.router.members().cluster(),
            run,
            partitions,
            encryption: None,
        })
    }

    /// Executes one step of a run that was started on this node.
    #[boxed]
    pub async fn backup_fetch(&self, fetch: Fetch) -> Result<Bytes, OperationError> {
        self.cluster.state.backup_runs.touch(fetch.run)?;
        let (router, partition) = (&self.cluster.router, PartitionId(fetch.partition));
        let route = router
            .route(partition)
            .ok_or_else(|| refused(format!("{partition} does not exist")))?;
        let node = match fetch.node {
            Some(node) => NodeId(node),
            None if route.serving_group().is_some() => router.node(),
            None => remote::leader(&route)?,
        };
        if node == router.node() {
            return execute(&self.cluster, fetch).await;
        }
        let response = call(router, node, &PeerRequest::Fetch(fetch), FETCH_TIMEOUT).await;
        response
            .map_err(|error| refused(format!("failed to read {partition} from {node}: {error}")))
    }

    /// Applies a hold on every reachable node. The consistency of a backup is checked independently of it.
    #[boxed]
    pub async fn backup_hold(&self, hold: Hold) {
        let router = &self.cluster.router;
        hold_acks(router, hold);
        let request = PeerRequest::Hold(hold);
        let mut peers = router.members().all();
        peers.remove(&router.node());
        let calls: Vec<_> = peers
            .into_keys()
            .map(|node| call(router, node, &request, HOLD_TIMEOUT))
            .collect();
        join_all(calls).await;
    }
}

async fn call(
    router: &Router,
    node: NodeId,
    request: &PeerRequest,
    timeout: Duration,
) -> Result<Bytes, OperationError> {
    let peer = router
        .members()
        .peer(node)
        .ok_or_else(|| refused("the node is not a cluster member"))?;
    let body = serde_json::to_vec(request).map_err(refused)?.into();
    peer.call(Class::Bulk, method::INCREMENTAL_BACKUP, 0, body, timeout)
        .await
        .map_err(refused)
}

/// Handles a request that another node forwards.
pub(crate) async fn answer(cluster: &Cluster, question: Question) -> Result<Bytes, RemoteError> {
    match serde_json::from_slice(&question.body).map_err(method::malformed)? {
        PeerRequest::Hold(hold) => {
            hold_acks(&cluster.router, hold);
            Ok(Bytes::new())
        }
        PeerRequest::Fetch(fetch) => execute(cluster, fetch)
            .await
            .map_err(|error| RemoteError::new(method::UNREADABLE, error.to_string())),
    }
}

fn hold_acks(router: &Router, Hold { hold }: Hold) {
    let until = hold.then(|| Instant::now() + HOLD_MAX);
    for route in router.routes() {
        route.hold_acks(until);
    }
}

async fn execute(cluster: &Cluster, fetch: Fetch) -> Result<Bytes, OperationError> {
    let (router, partition) = (&cluster.router, PartitionId(fetch.partition));
    let group = || {
        let group = router.route(partition).and_then(|route| route.group());
        group.ok_or_else(|| {
            refused(format!(
                "{} no longer has a replica of {partition}; try again",
                router.node()
            ))
        })
    };
    let snapshot = || {
        let snapshot = cluster.state.backup_runs.touch(fetch.run)?;
        snapshot
            .filter(|snapshot| snapshot.partition == partition)
            .ok_or_else(expired)
    };
    let invalid = || refused("the requested range is too large or outside the snapshot");
    let mut response = Vec::new();
    match fetch.step {
        Step::Open { unless_index } => {
            let opened = open(cluster, group()?, fetch.run, unless_index).await?;
            response = serde_json::to_vec(&opened).map_err(refused)?;
        }
        Step::Ranges(ranges) => {
            let snapshot = snapshot()?;
            for (offset, length) in ranges {
                let bytes = snapshot.bytes.get(offset..offset.saturating_add(length));
                let bytes = bytes.filter(|_| response.len() + length <= READ_BYTES_MAX);
                response.extend_from_slice(bytes.ok_or_else(invalid)?);
            }
        }
        Step::Payloads(indexes) => {
            let (snapshot, group) = (snapshot()?, group()?);
            for index in indexes {
                let id = *snapshot.payloads.ids.get(index).ok_or_else(invalid)?;
                let block = snapshot.payloads.read(router, &group, id).await;
                let part = SnapshotPart {
                    blocks: vec![block.map_err(refused)?],
                    ..SnapshotPart::default()
                };
                // Concatenated messages decode as one.
                part.encode(&mut response).map_err(refused)?;
                // One download of a tiered object for each request, which has a timeout.
                if response.len() >= READ_BYTES_MAX || id.piece > 0 {
                    break;
                }
            }
        }
        Step::Close => set_run(cluster, fetch.run, None),
    }
    Ok(response.into())
}

async fn open(
    cluster: &Cluster,
    group: Arc<Group>,
    run: u64,
    unless_index: Option<u64>,
) -> Result<Opened, OperationError> {
    let router = cluster.router.clone();
    catch_up(&router, &group).await?;
    // The index is read second: if it is unchanged, so were the transfers.
    let mut seen = group.read(seen_in);
    let applied_index = group.applied_index();
    let mut image = None;
    if unless_index != Some(applied_index) {
        let captured = tokio::task::spawn_blocking(move || capture(&router, &group));
        let (snapshot, info, transfers) = captured.await.map_err(refused)?;
        set_run(cluster, run, Some(snapshot));
        (image, seen) = (Some(info), transfers);
    }
    let router = &cluster.router;
    let placed = router.catalog().read(|catalog| {
        catalog
            .all_placed()
            .map(|row| row.partition as usize + 1)
            .max()
    });
    Ok(Opened {
        node: router.node().0,
        applied_index,
        partition_count: router.routes().len().max(placed.unwrap_or(0)),
        seen,
        image,
    })
}

fn capture(router: &Router, group: &Group) -> (Snapshot, ImageInfo, Seen) {
    let partition = group.id();
    let (pin, rows, payloads, seen) = group.read(|state| {
        let blocks: Vec<_> = state
            .blocks()
            .into_iter()
            .map(|block| block_id(partition, block))
            .collect();
        let pin = router.records().blocks.pin(&blocks);
        (pin, state.snapshot(), Payloads::of(state), seen_in(state))
    });
    let mut bytes = Image::new(rows, payloads.ids.clone()).encode_to_vec();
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
        payloads,
        _pin: pin,
    };
    (snapshot, info, seen)
}
