//! What happened to each record, and the invariants of the services workload.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::read::GzDecoder;
use levada_broker::{DropReason, Dropped};

use crate::world::Failure;

/// Every record's data is this prefix and its number.
pub(super) const RECORD_PREFIX: &str = "record-";
/// Functions and endpoints always reject one record in this many.
const POISON_INTERVAL: u64 = 7;
/// The message groups of the FIFO queue.
pub(super) const GROUPS: u64 = 3;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// A source, its worker and its destinations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Flow {
    DirectToBucket,
    StreamToBucket,
    DirectToEndpoint,
    QueueMapping,
    StreamMapping,
    AsyncInvocation,
    TopicPush,
    LogSubscription,
    EventRule,
    FifoMapping,
    /// Its first queue denies the notifications until the update.
    BucketNotification,
    Schedule,
    Alarm,
    OneTimeTimer,
    TablePipe,
    TableMapping,
    /// A pipe from a FIFO queue to a remote endpoint.
    Forwarding,
    ApiDestination,
}

impl Flow {
    pub(super) const ALL: [Self; 18] = [
        Self::DirectToBucket,
        Self::StreamToBucket,
        Self::DirectToEndpoint,
        Self::QueueMapping,
        Self::StreamMapping,
        Self::AsyncInvocation,
        Self::TopicPush,
        Self::LogSubscription,
        Self::EventRule,
        Self::FifoMapping,
        Self::BucketNotification,
        Self::Schedule,
        Self::Alarm,
        Self::OneTimeTimer,
        Self::TablePipe,
        Self::TableMapping,
        Self::Forwarding,
        Self::ApiDestination,
    ];

    /// The name of the flow's resources.
    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// The flow whose resource a URL or an ARN names.
    pub(super) fn from_resource(resource: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|flow| resource.contains(&flow.name()))
    }

    /// The destination that the flow's update replaces.
    pub(super) fn old_target(self) -> String {
        self.name() + "-old"
    }

    /// Its replacement.
    pub(super) fn new_target(self) -> String {
        self.name() + "-new"
    }

    /// Whether the targets are queues: for failed records, or for events.
    pub(super) fn has_failure_queue(self) -> bool {
        matches!(
            self,
            Self::StreamMapping
                | Self::AsyncInvocation
                | Self::TopicPush
                | Self::EventRule
                | Self::BucketNotification
        )
    }

    /// Whether each record is a resource of its own, which always has the new target.
    pub(super) fn creates_resources(self) -> bool {
        matches!(self, Self::Schedule | Self::Alarm | Self::OneTimeTimer)
    }

    /// Whether the flow has a failure destination for the records that its function or endpoint rejects.
    pub(super) fn has_poison(self) -> bool {
        !self.creates_resources()
            && !self.is_ordered()
            && !matches!(
                self,
                Self::QueueMapping | Self::ApiDestination | Self::LogSubscription
            )
    }

    /// Whether the records of a group must arrive in order.
    pub(super) fn is_ordered(self) -> bool {
        matches!(
            self,
            Self::FifoMapping | Self::TablePipe | Self::TableMapping | Self::Forwarding
        )
    }

    pub(super) fn reads_stream(self) -> bool {
        matches!(self, Self::StreamToBucket | Self::StreamMapping)
    }
}

pub(super) fn is_poison(record: u64) -> bool {
    record.is_multiple_of(POISON_INTERVAL)
}

/// The records in a body, whether they are plain text or JSON strings in base64, with or without gzip.
pub(super) fn records_in(body: &str) -> Vec<u64> {
    let mut records = Vec::new();
    for piece in body.split('"') {
        let decoded = BASE64_STANDARD
            .decode(piece)
            .unwrap_or_else(|_| piece.into());
        if decoded.starts_with(&GZIP_MAGIC)
            && let Ok(text) = std::io::read_to_string(GzDecoder::new(&decoded[..]))
        {
            records.extend(records_in(&text));
            continue;
        }
        let text = String::from_utf8_lossy(&decoded);
        records.extend(
            text.split(RECORD_PREFIX)
                .skip(1)
                .flat_map(str::parse::<u64>),
        );
    }
    records
}

/// The history of one flow.
#[derive(Clone, Default)]
pub(super) struct Ledger {
    /// The cluster was restored from a backup, so it repeats the deliveries that followed the cut.
    pub(super) is_restored: bool,
    pub(super) acknowledged: BTreeSet<u64>,
    /// The stream's records by shard id and sequence number, which is how failure records name them.
    pub(super) positions: BTreeMap<(String, String), u64>,
    /// The ranges of `positions` that each failure queue was sent.
    pub(super) failed_ranges: Vec<(String, [(String, String); 2])>,
    /// The records that each endpoint, function and failure queue accepted.
    pub(super) accepted: BTreeSet<(String, u64)>,
    /// The records that functions and endpoints accepted, in order.
    pub(super) sequence: Vec<u64>,
    /// Whether a queue received a record while its policy denied that.
    pub(super) has_bypassed_deny: bool,
    /// The size and the records of each object, by path. Overwriting an object loses its records.
    pub(super) objects: BTreeMap<String, (usize, Vec<u64>)>,
    /// The drop counters of each process.
    pub(super) dropped: BTreeMap<(u64, String, DropReason), Dropped>,
    /// Records up to this number have outlived their retention.
    pub(super) expired_through: Option<u64>,
    /// The last record, which was sent after the update and after all faults.
    pub(super) probe: Option<u64>,
}

impl Ledger {
    fn arrivals(&self) -> Vec<(&String, u64)> {
        let mut all: Vec<_> = self
            .accepted
            .iter()
            .map(|(at, record)| (at, *record))
            .collect();
        for (path, (_, records)) in &self.objects {
            all.extend(records.iter().map(|record| (path, *record)));
        }
        for (queue, [first, last]) in &self.failed_ranges {
            all.extend(
                self.positions
                    .range(first..=last)
                    .map(|(_, record)| (queue, *record)),
            );
        }
        all
    }

    /// An acknowledged record that was first processed after a later one of its group.
    fn overtaken(&self) -> Option<u64> {
        let (mut unseen, mut last) = (self.acknowledged.clone(), BTreeMap::new());
        self.sequence.iter().copied().find(|record| {
            unseen.remove(record) && last.insert(record % GROUPS, *record) > Some(*record)
        })
    }

    pub(super) fn has_probe_arrived(&self) -> bool {
        self.arrivals()
            .iter()
            .any(|(_, record)| Some(*record) == self.probe)
    }

    /// Checks a flow whose workers have had time to drain it.
    pub(super) fn check(&self, flow: Flow) -> Result<(), Failure> {
        let violation = |invariant, what: String| {
            Err(Failure::Violation {
                invariant,
                what: format!("{flow:?}: {what}"),
            })
        };
        if self.has_bypassed_deny {
            return violation(
                "an explicit Deny holds",
                "the queue has messages".to_owned(),
            );
        }
        if flow.is_ordered()
            && let Some(record) = self.overtaken()
        {
            return violation(
                "a message group is processed in order",
                format!("{record} is late in {:?}", self.sequence),
            );
        }
        let arrivals = self.arrivals();
        let arrived = arrivals.iter().map(|(_, record)| *record).collect();
        let missing = &self.acknowledged - &arrived;
        let counted: u64 = self.dropped.values().map(|dropped| dropped.count).sum();
        if missing.last().copied() > self.expired_through || missing.len() as u64 > counted {
            let what = format!(
                "{missing:?} are missing; {counted} were counted; retention ended for {:?}",
                self.expired_through
            );
            return violation(
                "an acknowledged record is delivered, dead-lettered or expired",
                what,
            );
        }
        for dropped in self.dropped.values() {
            if self.expired_through.is_none() || dropped.reason != DropReason::Expired {
                return violation("only expired records are dropped", format!("{dropped:?}"));
            }
        }
        let probes = arrivals
            .iter()
            .filter(|(_, record)| Some(*record) == self.probe);
        let destinations: Vec<_> = probes.map(|(at, _)| at).collect();
        if destinations.is_empty()
            || !destinations
                .iter()
                .all(|at| at.contains(&flow.new_target()))
        {
            return violation(
                "an update reaches running work",
                format!("record {:?} went to {destinations:?}", self.probe),
            );
        }
        if !self.is_restored && matches!(flow, Flow::DirectToBucket | Flow::StreamToBucket) {
            // A bucket that denies access cannot confirm an earlier write, so an update may repeat it in the new bucket.
            let mut seen = BTreeMap::new();
            for (path, record) in arrivals {
                if let Some(other) = seen.insert((record, path.contains(&flow.new_target())), path)
                {
                    return violation(
                        "a record is in one object of a bucket",
                        format!("{record} is in {other} and {path}"),
                    );
                }
            }
        }
        Ok(())
    }
}
