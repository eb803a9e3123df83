//! The cluster as all of its members report it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::upgrade::Upgrade;

/// `report`. `partitions` omits those without a responding leader.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub partition_count: usize,
    pub unfinished: Option<String>,
    /// The number of partitions that cannot be repaired, by reason.
    pub blocked_repairs: BTreeMap<String, usize>,
    pub members: Vec<MemberReport>,
    pub partitions: Vec<PartitionReport>,
    pub backups: Vec<LastBackup>,
    pub upgrade: Option<Upgrade>,
}

/// The last complete backup of one kind. Only a continuous backup has an interval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LastBackup {
    pub kind: String,
    pub age_ms: u64,
    pub interval_ms: Option<u64>,
    /// The number of tiered objects that it lacks.
    #[serde(default)]
    pub gaps: u64,
}

/// A member's health, or the error of the request for it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberReport {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(flatten)]
    pub health: Option<Health>,
}

/// How full a member is, and what uses its memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Capacity {
    /// `normal`, `warning`, `limited`, `full` or `exhausted`.
    pub memory_level: String,
    /// Like `memory_level`.
    pub disk_level: String,
    pub limit_bytes: u64,
    pub resident_bytes: u64,
    pub state_bytes: u64,
    pub state_limit_bytes: u64,
    /// The accounts whose writes are rejected at the level `limited`.
    pub heaviest_accounts: Vec<String>,
    /// By kind of state, cache and work, the largest first.
    pub uses: Vec<MemoryUse>,
    pub accounts: Vec<MemoryUse>,
    pub resources: Vec<MemoryUse>,
}

/// The memory of one kind of use, account or resource.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MemoryUse {
    pub name: String,
    pub bytes: u64,
}

/// The state of a member that responded. `version` is required, which distinguishes it from an error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Health {
    pub version: String,
    /// The newest partition format that it supports.
    #[serde(default)]
    pub format: u32,
    #[serde(default)]
    pub dropped: Vec<DroppedRecords>,
    #[serde(default)]
    pub workers_paused: bool,
    #[serde(default)]
    pub clock_skewed: bool,
    #[serde(default)]
    pub disk_stalled: bool,
    /// The recent utilization of its SNS signing threads.
    #[serde(default)]
    pub signing_percent: u32,
    /// By account: the age of the oldest request of a route that waits for memory.
    #[serde(default)]
    pub memory_wait_ms: BTreeMap<String, u64>,
    /// Absent for a node of version 0.4.0.
    #[serde(default)]
    pub capacity: Option<Capacity>,
    /// The background tasks that panicked in the last ten minutes.
    #[serde(default)]
    pub failed_tasks: Vec<String>,
    #[serde(default)]
    pub clock_ahead_ms: i64,
    #[serde(default)]
    pub clock_error_ms: u64,
    #[serde(default)]
    pub disk_free_bytes: u64,
    #[serde(default)]
    pub disk_total_bytes: u64,
    /// Why it has been unready for several seconds, if it has.
    #[serde(default)]
    pub unready_reason: Option<String>,
    /// The partitions whose replica is behind and makes no progress.
    #[serde(default)]
    pub stuck_partitions: Vec<u32>,
    /// The members that it reaches only through another member.
    #[serde(default)]
    pub relayed_peers: Vec<String>,
    /// The members that it rejects because their data directories have lost writes.
    #[serde(default)]
    pub reverted_peers: Vec<String>,
    #[serde(default)]
    pub diverged_data: Vec<DivergedData>,
    #[serde(default)]
    pub notices: Vec<Notice>,
    /// Absent while the member is starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zones: Option<TimeZoneDatabase>,
    /// Absent if the member or the reporting node runs version 0.4.0 or earlier, or if the member is starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<Deployment>,
}

/// The facts about a member that the production checklist requires. The default of each flag fails its check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Deployment {
    /// Equal on members that share a kernel. Absent if it is unknown.
    pub boot_id: Option<String>,
    pub operator_account: String,
    pub public_url: Option<String>,
    pub is_release_build: bool,
    /// Whether all its stores are on a persistent file system.
    pub has_supported_file_system: bool,
    /// The mean latency of the Raft log's syncs since the node started.
    pub sync_latency_us: u64,
    /// The setting `s3.built_in`.
    pub built_in_buckets: Option<bool>,
    pub enforces_auth: bool,
    pub has_client_tls: bool,
    pub authenticates_peers: bool,
    pub encrypts_data: bool,
    pub lacks_root_key_file: bool,
    /// Whether it runs with neither `--run-functions` nor `--dev`.
    pub isolates_functions: bool,
    pub has_audit_log: bool,
}

/// A condition of a member's process that needs an operator, such as an expiring certificate.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Notice {
    pub is_problem: bool,
    pub text: String,
}

/// The time zone rules that a member uses.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TimeZoneDatabase {
    /// The IANA release, such as `2026f`, or `unknown`.
    pub version: String,
    /// `embedded`, `system: DIRECTORY` or `time_zone_dir: DIRECTORY`.
    pub source: String,
    /// Equal on members whose rules are equal.
    pub digest: String,
    /// Why the last attempt to load a database failed, if it did.
    pub error: Option<String>,
}

/// A directory that a member has set aside, and the partitions in which it has committed entries that the cluster lacks or
/// may lack.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DivergedData {
    pub path: String,
    pub lost_partitions: Vec<u32>,
    pub unverified_partitions: Vec<u32>,
}

/// Records that a member discarded without delivering them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DroppedRecords {
    pub resource: String,
    pub reason: String,
    pub count: u64,
    pub last_age_ms: u64,
}

/// A partition as its leader reports it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionReport {
    pub partition: u32,
    pub leader: String,
    pub term: u64,
    pub voters: Vec<String>,
    pub learners: Vec<String>,
    pub settled: bool,
    pub bytes_per_s: u64,
    pub lag: BTreeMap<String, u64>,
}

impl Report {
    /// The distinct versions of the members, sorted. Each includes its format if the formats differ.
    pub fn versions(&self) -> Vec<String> {
        let members = self.members.iter().filter_map(|m| m.health.as_ref());
        let releases: BTreeSet<_> = members.map(|m| (&m.version, m.format)).collect();
        let describe = |&(version, format): &(&String, u32)| {
            if releases.iter().all(|other| other.1 == format) {
                version.clone()
            } else {
                format!("{version} (format {format})")
            }
        };
        releases.iter().map(describe).collect()
    }
}
