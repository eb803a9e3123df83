//! Reports the state of the scrubbers of each node, and starts passes on request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join_all;
use levada_admin_model::scrub::{NodeScrub, Scrub, ScrubFinding, Scrubber, StartScrub};
use levada_router::{Hooks, method, resource_name};
use levada_rpc::{CallError, Class, RemoteError};
use levada_types::{NodeId, ResourceId, boxed};

use super::worker::now_ms;
use crate::broker::Broker;
use crate::state::State;
use crate::state::scrub::ScrubberHandle;
use crate::state::scrub::progress::ScrubItem;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Registers the handler of peer requests.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    hooks.register_handler(method::SCRUB, state, |router, state, request| async move {
        let start = serde_json::from_slice(&request.body).map_err(method::malformed)?;
        let status = Broker::new(router, state).scrub(start);
        serde_json::to_vec(&status)
            .map(Into::into)
            .map_err(method::malformed)
    });
}

impl Broker {
    /// Returns the status of this node's scrubbers. If `start` is set, idle scrubbers first start a pass.
    pub fn scrub(&self, start: Option<StartScrub>) -> NodeScrub {
        let state = &self.state.scrub;
        if let Some(start) = start {
            state.disk.request_pass(now_ms(self));
            if !start.skip_tiered {
                state.tiered.request_pass(now_ms(self));
            }
        }
        let disk = self.describe_scrubber(&state.disk);
        NodeScrub {
            node: self.node().to_string(),
            error: (disk.is_none()).then(|| "its scrubber is not running; see its log".to_owned()),
            disk,
            tiered_enabled: state.is_tiered_enabled.load(Relaxed),
            tiered: self.describe_scrubber(&state.tiered),
            ..NodeScrub::default()
        }
    }

    /// Calls [`Self::scrub`] on every member.
    #[boxed]
    pub async fn scrub_on_all_members(&self, start: Option<StartScrub>) -> Scrub {
        let members = self.router.members().all().into_keys();
        let nodes = join_all(members.map(|node| async move {
            let result = self.scrub_member(node, start).await;
            result.unwrap_or_else(|error| NodeScrub {
                node: node.to_string(),
                error: Some(error.to_string()),
                ..NodeScrub::default()
            })
        }));
        Scrub { nodes: nodes.await }
    }

    async fn scrub_member(
        &self,
        node: NodeId,
        start: Option<StartScrub>,
    ) -> Result<NodeScrub, CallError> {
        if node == self.node() {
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
            age_secs: now_ms(self).saturating_sub(progress.ended_ms) / 1_000,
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
            Some(id) => self.router.needs_block(id),
            None => catalog.read(|catalog| catalog.shard_of(log).is_some()),
        };
        exists.then(|| catalog.read(|catalog| resource_name(log, catalog)))
    }
}
