//! Reads the lease tables of the Kinesis Client Library (KCL), and derives an application's positions from its leases.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_admin_model::streams::{LEASE_KEY, LeaseKey};
use levada_broker::{Broker, RouteError, Stream, Table};
use levada_console::words::of;
use levada_engine::proto::{QueryTable, ShardRow, TableRow};
use levada_host::Host;
use levada_host::consumers::{ConsumerState, ShardPosition};
use levada_host::table_streams::TableStream;
use levada_types::attribute::{AttributeValue, Item, decode_item};
use levada_wire::kinesis::{SequenceNumber, ShardId};
use levada_worker::{Dependency, LagMeter};

const PAGE_BYTES: u64 = 1 << 20;
/// A larger table is not measured. The leases of 10,000 shards need about a third of it.
const TABLE_BYTES_MAX: u64 = 16 << 20;

const AT_LATEST: &str =
    "It started at LATEST, and has no checkpoint in a shard with newer records.";
const NO_CHECKPOINT: &str =
    "It has no checkpoint in a shard, and its lease does not say where it started.";
const MISMATCH: &str = "Its leases do not match the stream, which may have been recreated.";

pub(super) fn is_lease_table(row: &TableRow) -> bool {
    let hash = row.key.as_ref().and_then(|key| key.hash.as_ref());
    hash.is_some_and(|hash| hash.name == LEASE_KEY)
}

/// The lease on one shard.
#[derive(Clone)]
pub(super) struct Lease {
    pub(super) key: String,
    /// The shard's number. A table's stream has only shard 0.
    pub(super) shard: u32,
    /// Whether the shard belongs to a table's stream, whose shard IDs are unique.
    pub(super) is_of_table: bool,
    pub(super) checkpoint: Checkpoint,
    /// The first and last hash key. KCL stores them since version 2.3.
    pub(super) hashes: Option<(u128, u128)>,
    owner: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checkpoint {
    /// The last processed record. A table's sequence numbers have only an epoch and a position.
    After(SequenceNumber),
    TrimHorizon,
    Latest,
    ShardEnd,
    /// `AT_TIMESTAMP`, whose time is only in the application's configuration, or any other word.
    Other,
    /// A sequence number that Levada did not issue.
    Foreign,
}

impl Lease {
    /// None for the other items that KCL 3 stores in the table.
    fn parse(item: &Item) -> Option<Self> {
        let text = |name: &str| match item.get(name)? {
            AttributeValue::S(text) => Some(text.as_str()),
            _ => None,
        };
        let key = text(LEASE_KEY)?;
        let id = LeaseKey::parse(key).shard;
        let is_of_table = id.strip_prefix("shardId-")?.contains('-');
        let hash = |name: &str| text(name)?.parse::<u128>().ok();
        Some(Self {
            key: key.to_owned(),
            shard: if is_of_table {
                0
            } else {
                id.parse::<ShardId>().ok()?.0.try_into().ok()?
            },
            is_of_table,
            checkpoint: Checkpoint::parse(text("checkpoint")?, is_of_table),
            hashes: hash("startingHashKey").zip(hash("endingHashKey")),
            owner: text("leaseOwner").map(str::to_owned),
        })
    }

    /// The position after the checkpoint, if that is a sequence number.
    pub(super) fn next(&self, shard: &ShardRow) -> Option<u64> {
        let Checkpoint::After(number) = self.checkpoint else {
            return None;
        };
        Some(shard.resume_position(number.position.saturating_add(1), number.epoch))
    }
}

impl Checkpoint {
    fn parse(text: &str, is_of_table: bool) -> Self {
        let number = if is_of_table {
            TableStream::parse_sequence_number(text).map(|(epoch, position)| SequenceNumber {
                epoch,
                position,
                ..SequenceNumber::default()
            })
        } else {
            text.parse().ok()
        };
        match (number, text) {
            (Some(number), _) => Self::After(number),
            (_, "TRIM_HORIZON") => Self::TrimHorizon,
            (_, "LATEST") => Self::Latest,
            (_, "SHARD_END") => Self::ShardEnd,
            _ if text.starts_with(|first: char| first.is_ascii_digit()) => Self::Foreign,
            _ => Self::Other,
        }
    }
}

/// The leases in a table, or None if it is unavailable or too large. The bytes read are subtracted from `budget`.
pub(super) async fn scan(
    broker: &Broker,
    meter: &LagMeter,
    table: &Arc<Table>,
    budget: &mut u64,
) -> Option<Vec<Lease>> {
    let mut query = QueryTable {
        table: table.row.table,
        version: table.row.config_version,
        rows_max: u64::from(u32::MAX),
        bytes_max: PAGE_BYTES,
        ..QueryTable::default()
    };
    let (mut leases, floor) = (Vec::new(), budget.saturating_sub(TABLE_BYTES_MAX));
    while *budget > floor {
        let leader = Dependency::Leader(table.row.partition);
        let page = meter.request(leader, broker.tables().query(table, &query));
        let page = page.await?;
        *budget = budget.saturating_sub(page.bytes.max(1));
        let items = page.items.iter().filter_map(|item| decode_item(item).ok());
        leases.extend(items.filter_map(|item| Lease::parse(&item)));
        if page.last.is_empty() {
            return Some(leases);
        }
        query.after = page.last;
    }
    None
}

/// An application's leases on one stream.
pub(super) struct Leases {
    pub(super) by_shard: BTreeMap<u32, Lease>,
    /// The ancestors of the leased shards. KCL deletes their leases, or started after them.
    ancestors: BTreeSet<u32>,
    /// When the table was created.
    created_ms: u64,
    /// False if the stream was specified, but the leases are from another one.
    is_match: bool,
}

impl Leases {
    pub(super) fn new(table: &Table, stream: &Stream, leases: Vec<Lease>, is_match: bool) -> Self {
        Self {
            ancestors: ancestors(stream, &leases),
            by_shard: leases.into_iter().map(|one| (one.shard, one)).collect(),
            created_ms: table.row.created_at,
            is_match,
        }
    }
}

/// The shards from which a leased shard descends.
pub(super) fn ancestors(stream: &Stream, leases: &[Lease]) -> BTreeSet<u32> {
    let leased: BTreeSet<u32> = leases.iter().map(|lease| lease.shard).collect();
    let mut ancestors = BTreeSet::new();
    // Children follow their parents.
    for shard in stream.shards().rev() {
        if leased.contains(&shard.number) || ancestors.contains(&shard.number) {
            ancestors.extend(shard.parent.into_iter().chain(shard.adjacent_parent));
        }
    }
    ancestors
}

impl ConsumerState for Leases {
    fn position(&self, shard: &ShardRow, _: Option<&Bytes>) -> Result<ShardPosition, RouteError> {
        let unknown = |since_ms, reason| ShardPosition::Unknown { since_ms, reason };
        Ok(match self.by_shard.get(&shard.number) {
            _ if !self.is_match => unknown(0, MISMATCH),
            None if self.ancestors.contains(&shard.number) => ShardPosition::Finished,
            // KCL creates the lease of a child when it has finished the parents.
            None => ShardPosition::Oldest,
            Some(lease) => match (lease.next(shard), lease.checkpoint) {
                // Position 0 is the shard's starting sequence number.
                (Some(1), _) => ShardPosition::Oldest,
                (Some(next), _) => ShardPosition::At(next),
                (_, Checkpoint::TrimHorizon) => ShardPosition::Oldest,
                (_, Checkpoint::ShardEnd) => ShardPosition::Finished,
                (_, Checkpoint::Latest) => unknown(self.created_ms, AT_LATEST),
                _ => unknown(0, NO_CHECKPOINT),
            },
        })
    }

    fn error<'a>(&'a self, _: &'a Host) -> BoxFuture<'a, Option<String>> {
        let leases = self.by_shard.values();
        let unowned = leases
            .filter(|lease| lease.owner.is_none() && lease.checkpoint != Checkpoint::ShardEnd)
            .count() as u64;
        let error = (unowned > 0).then(|| format!("{} unassigned", of(unowned, "shard", "shards")));
        Box::pin(ready(error))
    }

    fn workers(&self) -> Option<u64> {
        let owners = self.by_shard.values().flat_map(|lease| &lease.owner);
        Some(BTreeSet::from_iter(owners).len() as u64)
    }
}
