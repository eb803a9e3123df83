//! Scrubs the cluster's tiered objects. The catalog's leader downloads and verifies them one at a time (ADR 85).
//!
//! The partitions' leaders list the objects. The progress is a catalog value, so that the next leader resumes the pass.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{TieredObject, ValueWrite};
use levada_maintenance::Maintenance;
use levada_maintenance::scrub::{ScrubItem, ScrubSchedule, ScrubTarget, Verdict};
use levada_router::tier::{StoreError, TierError};
use levada_router::{PeerRequest, Router, method};
use levada_rpc::RemoteError;
use levada_types::PartitionId;
use prost::Message;
use tokio::time::sleep;

use super::timing::RETRY_DELAY;
use super::{marker, reupload};
use crate::broker::Broker;

/// The error while the cluster's marker object is unreadable. Objects are not checked then, because a missing one may
/// only mean that the node has the wrong bucket.
const STORE_UNVERIFIED_ERROR: &str = "tiered storage is unavailable; run `levada tiering status`";

/// A request for a partition's first object at or after a position of a shard.
#[derive(Message)]
struct FindObjectRequest {
    #[prost(uint64, tag = "1")]
    log: u64,
    #[prost(uint64, tag = "2")]
    first: u64,
}

#[derive(Message)]
struct FindObjectResponse {
    #[prost(message, optional, tag = "1")]
    object: Option<TieredObject>,
    /// The position that follows the newest tiered object of the shard that `object` belongs to.
    #[prost(uint64, tag = "2")]
    tiered_end: u64,
}

pub(super) async fn handle_find_object(
    router: Router,
    request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let from = FindObjectRequest::decode(request.body).map_err(method::malformed)?;
    let group = router.confirmed_leader_group(request.partition).await?;
    let response = group.read(|p| {
        let is_before = |o: &TieredObject| (o.log, o.first) < (from.log, from.first);
        let mut objects = p.tiered_objects().skip_while(is_before);
        let object = objects.next()?;
        let newest = objects.take_while(|o| o.log == object.log).last();
        Some(FindObjectResponse {
            object: Some(object),
            tiered_end: newest.unwrap_or(object).last + 1,
        })
    });
    Ok(response.unwrap_or_default().encode_to_vec().into())
}

/// Verifies tiered objects whenever this node leads the catalog, until the node stops. Returns immediately if tiered
/// storage is not configured.
pub async fn scrub_tiered(broker: Broker, maintenance: Maintenance, schedule: ScrubSchedule) {
    if broker.router.records().tier.options.is_none() {
        return;
    }
    maintenance.enable_tiered_scrub();
    broker.catalog().wait_cluster_created().await;
    let catalog = broker.router.catalog().group();
    loop {
        let leader = catalog.leader();
        tokio::select! {
            biased;
            _ = catalog.leader_changed(leader) => {}
            () = scrub_as_leader(&broker, &maintenance, schedule), if leader == Some(broker.node()) => {}
        }
    }
}

async fn scrub_as_leader(broker: &Broker, maintenance: &Maintenance, schedule: ScrubSchedule) {
    while broker.catch_up_catalog().await.is_err() {
        sleep(RETRY_DELAY).await;
    }
    let objects = TieredTarget {
        broker,
        name: format!("{:016x}/scrub", broker.cluster()),
        shard_end: None,
    };
    let stored = broker.catalog().value(marker::MARKER_KIND, &objects.name);
    maintenance
        .scrub_tiered(schedule, objects, stored.map(|(value, _)| value))
        .await;
}

struct TieredTarget<'a> {
    broker: &'a Broker,
    /// The name of the catalog value that stores the progress. It contains the cluster's ID, so that a restored cluster
    /// starts a new pass.
    name: String,
    /// The current shard, and where its objects ended when the pass reached it. The pass stops there, because a shard
    /// can grow faster than it is read.
    shard_end: Option<(u64, u64)>,
}

impl TieredTarget<'_> {
    async fn find_object(
        &self,
        partition: u32,
        log: u64,
        first: u64,
    ) -> Result<FindObjectResponse, String> {
        let (partition, request) = (PartitionId(partition), FindObjectRequest { log, first });
        let router = &self.broker.router;
        let response = router.query_leader(partition, method::FIND_OBJECT, &request);
        response.await.map_err(|error| {
            format!("failed to list the tiered objects of {partition}: {error}; check that its leader is up and upgraded")
        })
    }

    /// Looks up an item's object. Returns `None` if it has expired, or its stream was deleted.
    async fn object_for_item(&self, item: ScrubItem) -> Result<Option<TieredObject>, String> {
        let ScrubItem::Object {
            partition,
            log,
            first,
        } = item
        else {
            return Ok(None);
        };
        let found = self.find_object(partition, log, first).await?.object;
        Ok(found.filter(|object| (object.log, object.first) == (log, first)))
    }

    fn check_store(&self) -> Result<(), String> {
        let is_store_verified = self.broker.state.tiering.is_store_verified.load(Relaxed);
        is_store_verified
            .then_some(())
            .ok_or(STORE_UNVERIFIED_ERROR.to_owned())
    }

    /// Downloads an object. Returns `Some` with the error if the object is missing or corrupt.
    async fn download(&self, object: &TieredObject) -> Result<Option<TierError>, String> {
        self.check_store()?;
        match self.broker.router.records().tier.download(object).await {
            Ok(_) => Ok(None),
            Err(error) => match error.cause {
                StoreError::NotFound | StoreError::Damaged(_) => Ok(Some(error)),
                _ => Err(error.to_string()),
            },
        }
    }

    async fn scrub(&self, item: ScrubItem, object: &TieredObject) -> Result<Verdict, String> {
        // A second download rules out corruption in transit.
        if self.download(object).await?.is_none() {
            return Ok(Verdict::Intact);
        }
        let Some(damage) = self.download(object).await? else {
            return Ok(Verdict::Intact);
        };
        let verdict = reupload::request(self.broker, object, &damage).await;
        Ok(match self.object_for_item(item).await? {
            Some(_) => verdict,
            None => Verdict::Intact,
        })
    }
}

impl ScrubTarget for TieredTarget<'_> {
    // Retries are infrequent, because each downloads the object, which may cost money.
    const RETRY_DELAY_MAX: Duration = Duration::from_secs(180);
    // Progress is stored infrequently, because every change of the catalog wakes tasks on all nodes.
    const PROGRESS_SAVE_INTERVAL: Duration = Duration::from_secs(60);

    async fn total_bytes(&self) -> u64 {
        let members = self.broker.members_tiering_status().await.into_iter();
        let statuses = members.filter_map(|(_, status)| status);
        statuses.map(|status| status.object_bytes).sum()
    }

    async fn next(&mut self, cursor: Option<ScrubItem>) -> Result<Option<ScrubItem>, String> {
        let (mut partition, mut log, mut first) = match cursor {
            Some(ScrubItem::Object {
                partition,
                log,
                first,
            }) => (partition, log, first + 1),
            _ => (1, 0, 0),
        };
        while self.broker.router.route(PartitionId(partition)).is_some() {
            let found = self.find_object(partition, log, first).await?;
            let Some(object) = found.object else {
                (partition, log, first) = (partition + 1, 0, 0);
                continue;
            };
            self.shard_end.take_if(|(log, _)| *log != object.log);
            let (_, end) = *self.shard_end.get_or_insert((object.log, found.tiered_end));
            if object.first < end {
                self.check_store()?;
                let (log, first) = (object.log, object.first);
                return Ok(Some(ScrubItem::Object {
                    partition,
                    log,
                    first,
                }));
            }
            (log, first) = (object.log + 1, 0);
        }
        self.shard_end = None;
        Ok(None)
    }

    async fn check(&mut self, item: ScrubItem, _is_retry: bool) -> (Verdict, u64) {
        match self.object_for_item(item).await {
            Ok(Some(object)) => {
                let verdict = self.scrub(item, &object).await;
                (
                    verdict.unwrap_or_else(Verdict::Unverified),
                    object.bytes.into(),
                )
            }
            Ok(None) => (Verdict::Intact, 0),
            Err(error) => (Verdict::Unverified(error), 0),
        }
    }

    async fn save_progress(&self, progress: Bytes) -> Result<(), String> {
        let value = ValueWrite {
            kind: marker::MARKER_KIND.to_owned(),
            name: self.name.clone(),
            value: Some(progress),
            if_version: None,
        };
        let cause = match self.broker.catalog().set_values(vec![value]).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(_)) => "the catalog is full".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(format!("failed to store the progress: {cause}"))
    }
}
