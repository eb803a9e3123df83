//! The background verification of stored data. Nodes also send each other [`StartScrub`] and [`NodeScrub`].

use serde::{Deserialize, Serialize};

/// The request of `scrub/start`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StartScrub {
    pub skip_tiered: bool,
}

/// The response of `scrub/status` and `scrub/start`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Scrub {
    pub nodes: Vec<NodeScrub>,
}

/// The scrub state of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeScrub {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Why the node's state is unknown.
    pub error: Option<String>,
    /// Its blocks, linked files and checkpoints.
    pub disk: Option<Scrubber>,
    /// Whether its settings enable the verification of tiered objects.
    pub tiered_enabled: bool,
    /// The cluster's tiered objects, on the one node that verifies them.
    pub tiered: Option<Scrubber>,
}

/// The state of one scrubber.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Scrubber {
    /// The time between the starts of two passes; 0 if passes start only on request.
    pub interval_secs: u64,
    /// The number of completed passes.
    pub passes: u64,
    /// The time since the last pass ended. Before the first, the time since the scrubber first ran.
    pub age_secs: u64,
    pub running: bool,
    /// The progress of the running pass, or else of the last one. The total is an estimate.
    pub scanned_bytes: u64,
    pub total_bytes: u64,
    /// The number of repairs since that pass started.
    pub repaired: u64,
    /// The number of repairs in all passes.
    pub repaired_total: u64,
    /// Why the pass is waiting, or its progress cannot be stored.
    pub error: Option<String>,
    pub findings: Vec<ScrubFinding>,
    /// The number of findings that exceed the list's limit.
    pub unlisted: u64,
}

/// Unresolved items of one resource in the same condition. `detail` describes one of them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ScrubFinding {
    pub resource: String,
    pub condition: Condition,
    pub count: u64,
    pub detail: String,
}

/// The condition of a block, a tiered object or a node's checkpoints, by rising severity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// An error prevented its verification.
    #[default]
    Unverified,
    /// It is damaged, and its repair is being retried.
    Damaged,
    /// It is damaged, and no good copy exists.
    Lost,
}

impl Condition {
    pub const ALL: [Self; 3] = [Self::Unverified, Self::Damaged, Self::Lost];

    /// The name in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unverified => "unverified",
            Self::Damaged => "damaged",
            Self::Lost => "lost",
        }
    }
}

impl NodeScrub {
    /// The node's host name, or else its ID.
    pub fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.node)
    }

    /// The node's scrubbers, each with the name of its target.
    pub fn scrubbers(&self) -> impl Iterator<Item = (&'static str, &Scrubber)> {
        let all = [("disk", &self.disk), ("tiered", &self.tiered)];
        all.into_iter()
            .filter_map(|(target, scrubber)| Some((target, scrubber.as_ref()?)))
    }
}

impl Scrub {
    /// Whether some node is set to verify tiered objects, but the catalog's leader does not.
    pub fn lacks_tiered_scrubber(&self) -> bool {
        self.nodes.iter().any(|node| node.tiered_enabled)
            && self.nodes.iter().all(|node| node.tiered.is_none())
    }
}

impl Scrubber {
    /// Whether no pass has ended for two intervals.
    pub fn is_overdue(&self) -> bool {
        self.interval_secs > 0 && self.age_secs > self.interval_secs.saturating_mul(2)
    }

    /// The progress of the running pass, from 0 to 99.
    pub fn percent(&self) -> u64 {
        (self.scanned_bytes.saturating_mul(100) / self.total_bytes.max(1)).min(99)
    }
}
