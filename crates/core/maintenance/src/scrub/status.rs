//! Reports the state of the scrubbers of each node, and starts passes on request.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_admin_model::node_names::NodeNames;
use levada_admin_model::scrub::{NodeScrub, Scrub, ScrubFinding, Scrubber, StartScrub};
use levada_router::{method, resource_name};
use levada_rpc::{CallError, Class, RemoteError};
use levada_types::{NodeId, ResourceId, boxed};

use super::handle::ScrubberHandle;
use super::progress::ScrubItem;
use crate::Maintenance;
use crate::repair::needs_block;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

impl Maintenance {
    pub(crate) fn handle_scrub_request(&self, body: &[u8]) -> Result<Bytes, RemoteError> {
        let start = serde_json::from_slice(body).map_err(method::malformed)?;
        serde_json::to_vec(&self.scrub(start))
            .map(Into::into)
            .map_err(method::malformed)
    }

    /// Returns the status of this node's scrubbers. If `start` is set, idle scrubbers first start a pass.
    pub fn scrub(&self, start: Option<StartScrub>) -> NodeScrub {
        let state = &self.state;
        if let Some(start) = start {
            state.disk_scrubber.request_pass(self.now_ms());
            if !start.skip_tiered {
                state.tiered_scrubber.request_pass(self.now_ms());
            }
        }
        let disk = self.describe_scrubber(&state.disk_scrubber);
        NodeScrub {
            node: self.router.node().to_string(),
            error: (disk.is_none()).then(|| "its scrubber is not running; see its log".to_owned()),
            disk,
            tiered_enabled: state.is_tiered_scrub_enabled.load(Relaxed),
            tiered: self.describe_scrubber(&state.tiered_scrubber),
            ..NodeScrub::default()
        }
    }

    /// Calls [`Self::scrub`] on every member.
    #[boxed]
    pub async fn scrub_on_all_members(&self, start: Option<StartScrub>) -> Scrub {
        let names = &NodeNames::new(self.router.members().all());
        let nodes = join_all(
            self.router
                .members()
                .all()
                .into_keys()
                .map(|node| async move {
                    let result = self.scrub_member(node, start).await;
                    let status = result.unwrap_or_else(|error| NodeScrub {
                        node: node.to_string(),
                        error: Some(error.to_string()),
                        ..NodeScrub::default()
                    });
                    NodeScrub {
                        name: names.get(&status.node).map(Into::into),
                        ..status
                    }
                }),
        );
        Scrub { nodes: nodes.await }
    }

    async fn scrub_member(
        &self,
        node: NodeId,
        start: Option<StartScrub>,
    ) -> Result<NodeScrub, CallError> {
        if node == self.router.node() {
            return Ok(self.scrub(start));
        }
        let peer = self.router.members().peer(node);
        let peer = peer.filter(|_| self.router.is_healthy(Some(node)));
        let peer = peer.ok_or(CallError::Unreachable { sent: false })?;
        let request = serde_json::to_vec(&start).unwrap_or_default().into();
        let response = peer.call(Class::Request, method::SCRUB, 0, request, PEER_TIMEOUT);
        serde_json::from_slice(&response.await?).map_err(|error| {
            CallError::Remote(RemoteError::new(method::UNREADABLE, error.to_string()))
        })
    }

    fn describe_scrubber(&self, shared: &ScrubberHandle) -> Option<Scrubber> {
        let active = shared.lock().clone()?;
        let progress = active.progress;
        let blocked = (progress.is_running && progress.is_blocked())
            .then(|| "the pass is waiting until the unverified items can be read".to_owned());
        let mut findings = BTreeMap::new();
        for finding in &progress.findings {
            let Some(resource) = self.affected_resource(finding.item) else {
                continue;
            };
            let key = (std::cmp::Reverse(finding.condition), resource.clone());
            let summary = findings.entry(key).or_insert_with(|| ScrubFinding {
                resource,
                condition: finding.condition,
                count: 0,
                detail: finding.detail.clone(),
            });
            summary.count += 1;
        }
        Some(Scrubber {
            interval_secs: active.interval.as_secs(),
            passes: progress.passes,
            age_secs: self.now_ms().saturating_sub(progress.ended_ms) / 1_000,
            running: progress.is_running,
            scanned_bytes: progress.scanned_bytes,
            total_bytes: progress.total_bytes,
            repaired: progress.repaired,
            repaired_total: progress.repaired_total,
            error: active.list_error.or(blocked).or(active.save_error),
            findings: findings.into_values().collect(),
            unlisted: progress.unlisted(),
        })
    }

    /// The name of the resource that an item belongs to, or `None` if the item has been deleted since it was checked.
    fn affected_resource(&self, item: ScrubItem) -> Option<String> {
        let Some(log) = item.log().map(ResourceId) else {
            return Some("checkpoints".to_owned());
        };
        let catalog = self.router.catalog();
        let exists = match item.block() {
            Some(id) => needs_block(&self.router, id),
            None => catalog.read(|catalog| catalog.shard_of(log).is_some()),
        };
        exists.then(|| catalog.read(|catalog| resource_name(log, catalog)))
    }
}
