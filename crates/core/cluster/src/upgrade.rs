//! The operator's control over the end of an upgrade: holding the data format, and finalizing.
//!
//! The format is held while any member has the setting, or the catalog stores a hold for the current format. The stored
//! hold is an ordinary catalog value, so members that still run the previous version replicate it. The automatic switch
//! first marks the same value with a conditional write, so it cannot follow a hold that has been acknowledged.

use levada_engine::proto::{CatalogError, RaiseFormat, SetValues, ValueWrite, catalog, command};
use levada_router::{Router, proto};
use levada_types::{NodeId, PartitionId, boxed};
use serde::{Deserialize, Serialize};

use crate::report::ClusterReport;
use crate::{OperationError, Operator};

const VALUE_KIND: &str = "upgrade";
const VALUE_NAME: &str = "hold";
/// How long the mark of an automatic switch rejects holds. Its command has timed out long before that.
const SWITCH_MS_MAX: u64 = 60_000;

/// What decides when the cluster's data format changes.
#[derive(Clone, Debug)]
pub struct UpgradeStatus {
    /// The cluster's data format.
    pub format: u32,
    /// Whether the catalog stores a hold for this format.
    pub has_stored_hold: bool,
    /// The members that are configured to hold the format.
    pub holding_members: Vec<NodeId>,
    /// What remains of the longest rollback window of any member.
    pub window_left_secs: u64,
}

impl UpgradeStatus {
    pub(crate) fn new(router: &Router, report: &ClusterReport) -> Self {
        let members = report.members.iter();
        let settings: Vec<_> = members
            .filter_map(|(node, report)| Some((*node, report.as_ref().ok()?.upgrade)))
            .collect();
        let max = |field: fn(&proto::UpgradeReport) -> u64| {
            let values = settings.iter().map(|(_, upgrade)| field(upgrade));
            values.max().unwrap_or(0)
        };
        let holding = settings.iter().filter(|(_, upgrade)| upgrade.hold);
        let (stored, _) = StoredHold::read(router);
        Self {
            format: stored.format,
            has_stored_hold: stored.is_held,
            holding_members: holding.map(|(node, _)| *node).collect(),
            window_left_secs: max(|upgrade| upgrade.rollback_window_secs.into())
                .saturating_sub(max(|upgrade| upgrade.supported_for_secs)),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.has_stored_hold || !self.holding_members.is_empty()
    }
}

/// The catalog value. It applies only while the cluster has its format.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredHold {
    format: u32,
    is_held: bool,
    /// When the catalog's leader started the automatic switch, in cluster time.
    switch_started_ms: Option<u64>,
}

impl StoredHold {
    /// The value for the current format, and the version that a write must be conditional on.
    fn read(router: &Router) -> (Self, u64) {
        let format = router.catalog().group().read(|state| state.format());
        let (stored, version) = router.catalog().read(|catalog| {
            let value = catalog.value(VALUE_KIND, VALUE_NAME);
            let stored = value.and_then(|value| serde_json::from_slice::<Self>(&value.bytes).ok());
            (stored, value.map_or(0, |value| value.version))
        });
        let stored = stored.filter(|stored| stored.format == format);
        let stored = Self {
            format,
            ..stored.unwrap_or_default()
        };
        (stored, version)
    }

    async fn write(&self, router: &Router, version: u64) -> Result<(), OperationError> {
        let writes = vec![ValueWrite {
            kind: VALUE_KIND.to_owned(),
            name: VALUE_NAME.to_owned(),
            value: serde_json::to_vec(self).ok().map(Into::into),
            if_version: Some(version),
        }];
        let change = catalog::Kind::SetValues(SetValues { writes });
        match router.change_catalog_without_result(change).await? {
            Ok(()) => Ok(()),
            Err(CatalogError::Changed) => Err(OperationError::Conflict),
            Err(_) => Err(OperationError::Rejected(
                "cannot store the hold because the cluster's metadata catalog is full; restart a node with upgrade.hold = true instead".into(),
            )),
        }
    }
}

fn now_ms(router: &Router) -> u64 {
    router.replicas().clock().now_or_wall().as_millis()
}

/// Excludes new holds for the duration of an automatic switch. Returns whether the switch may proceed.
pub(crate) async fn start_automatic_switch(router: &Router) -> bool {
    let (mut stored, version) = StoredHold::read(router);
    stored.switch_started_ms = Some(now_ms(router));
    // A catalog that cannot store the mark cannot store a new hold either.
    !stored.is_held
        && matches!(
            stored.write(router, version).await,
            Ok(()) | Err(OperationError::Rejected(_))
        )
}

impl Operator {
    /// Combines the members' reports with the local catalog.
    pub fn upgrade_status(&self, report: &ClusterReport) -> UpgradeStatus {
        UpgradeStatus::new(&self.cluster.router, report)
    }

    /// Stores or cancels a hold on the current format.
    #[boxed]
    pub async fn set_upgrade_hold(&self, is_held: bool) -> Result<(), OperationError> {
        self.members_version().await?;
        let router = &self.cluster.router;
        let (stored, version) = StoredHold::read(router);
        let switch_ends_ms = stored.switch_started_ms.map(|ms| ms + SWITCH_MS_MAX);
        if switch_ends_ms.is_some_and(|ms| now_ms(router) < ms) {
            return Err(OperationError::Rejected(
                "the rollback window has ended, and the cluster is finalizing the upgrade; see `levada upgrade status`".into(),
            ));
        }
        StoredHold { is_held, ..stored }
            .write(router, version)
            .await
    }

    /// Switches the cluster to the newest format, despite any hold. Does nothing if it already has that format.
    #[boxed]
    pub async fn finalize_upgrade(&self) -> Result<(), OperationError> {
        self.members_version().await?;
        let (router, report) = (&self.cluster.router, self.report().await);
        let format = levada_engine::FORMAT;
        for (node, member) in &report.members {
            let cause = match member {
                Ok(member) if member.format == format => continue,
                Ok(member) => format!(
                    "{node} runs version {} (format {}), but this node supports format {format}; upgrade every node first",
                    member.version, member.format
                ),
                Err(error) => format!(
                    "{node} is not responding ({error}), so its version is unknown; start or remove it first"
                ),
            };
            return Err(OperationError::Rejected(format!(
                "cannot finalize the upgrade: {cause}"
            )));
        }
        if self.upgrade_status(&report).format < format {
            tracing::info!(format, "an operator finalized the upgrade");
            let raise = command::Kind::RaiseFormat(RaiseFormat { format });
            router.write(PartitionId::CATALOG, raise).await?;
            router.catch_up_catalog().await?;
        }
        Ok(())
    }
}
