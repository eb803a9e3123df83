//! Time to live: deletes expired items from the tables whose partitions this node leads (ADR 26).
//!
//! One task serves all tables, one page at a time and round-robin, so a large table does not delay the others. A table is
//! scanned only if it has been written since its last scan started, or if an item that this scan saw has expired.

mod page;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, CatalogChanges, Table};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::warn;

use crate::actions::arn_of;

/// How often the tables are checked for writes and for expired items.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a page, for each of its items. It limits a node to 100,000 scanned items per second.
const PAGE_PAUSE_PER_ITEM: Duration = Duration::from_micros(10);
/// The pause between two scans of a table, for each of its items. It limits the CPU time for a large table in constant use.
const SCAN_PAUSE_PER_ITEM: Duration = Duration::from_micros(200);

/// The state of a table with time to live.
struct Entry {
    table: Arc<Table>,
    /// The table's write counter at the start of the latest scan. `None` forces another scan.
    scanned_writes: Option<u64>,
    /// The earliest future expiry that this scan has seen.
    next_expiry_ms: u64,
    not_before: Instant,
    scan: Option<Scan>,
    is_failing: bool,
}

/// A scan in progress.
#[derive(Default)]
struct Scan {
    /// The key of the last scanned item.
    after: Bytes,
    items: u32,
}

struct Expiry<'a> {
    broker: &'a Broker,
    tables: BTreeMap<u64, Entry>,
    /// The tables with a scan in progress, in the order of their next pages.
    scanning: VecDeque<u64>,
}

pub(crate) async fn run(broker: &Broker) -> Infallible {
    let mut feed = broker.catalog().change_feed();
    let mut expiry = Expiry {
        broker,
        tables: BTreeMap::new(),
        scanning: VecDeque::new(),
    };
    let mut poll_at = Instant::now();
    loop {
        expiry.update_tables(feed.take());
        if Instant::now() >= poll_at {
            expiry.start_due_scans();
            poll_at = Instant::now() + POLL_INTERVAL;
        }
        match expiry.scanning.pop_front() {
            Some(id) => sleep(PAGE_PAUSE_PER_ITEM * expiry.scan_page(id).await.max(1)).await,
            None => sleep_until(poll_at).await,
        }
    }
}

impl Expiry<'_> {
    /// Applies changes of the catalog. A change of leadership arrives as [`CatalogChanges::All`].
    fn update_tables(&mut self, changes: CatalogChanges) {
        let broker = self.broker;
        let (mut previous, tables) = match changes {
            CatalogChanges::All => (
                std::mem::take(&mut self.tables),
                broker.tables_where(&|row| !row.ttl_attribute.is_empty()),
            ),
            CatalogChanges::Rows(rows) => {
                let ids = || rows.iter().filter_map(|row| row.id());
                let previous = ids().filter_map(|id| self.tables.remove_entry(&id));
                let tables = ids().filter_map(|id| broker.tables().get(id));
                (previous.collect(), tables.collect())
            }
        };
        for table in tables {
            if table.row.ttl_attribute.is_empty()
                || !broker.queues().is_leader_of(table.partition())
            {
                continue;
            }
            // A scan in progress continues, so that frequent changes cannot keep it from reaching the table's end.
            let (scan, not_before) = previous
                .remove(&table.row.table)
                .map_or((None, Instant::now()), |old| (old.scan, old.not_before));
            let entry = Entry {
                table: Arc::new(table),
                scanned_writes: None,
                next_expiry_ms: u64::MAX,
                not_before,
                scan,
                is_failing: false,
            };
            self.tables.insert(entry.table.row.table, entry);
        }
    }

    /// Queues the tables that need a scan, and those whose scan an error has interrupted.
    fn start_due_scans(&mut self) {
        let (now, now_ms) = (Instant::now(), self.broker.now_ms());
        let queued = BTreeSet::from_iter(self.scanning.iter().copied());
        for (id, entry) in &mut self.tables {
            if queued.contains(id) || now < entry.not_before {
                continue;
            }
            if entry.scan.is_none() {
                let writes = self.broker.tables().table_writes_if_leader(&entry.table);
                if writes == entry.scanned_writes && now_ms < entry.next_expiry_ms {
                    continue;
                }
                (entry.scanned_writes, entry.next_expiry_ms) = (writes, u64::MAX);
                entry.scan = Some(Scan::default());
            }
            self.scanning.push_back(*id);
        }
    }

    /// Deletes the expired items in the next page of a table. Returns the number of items that it scanned.
    async fn scan_page(&mut self, id: u64) -> u32 {
        let Some(entry) = self.tables.get_mut(&id) else {
            return 0;
        };
        let Some(scan) = &mut entry.scan else {
            return 0;
        };
        let Some(page) = page::read(self.broker, &entry.table, scan.after.clone()) else {
            return 0;
        };
        if let Err(error) = page.delete_expired(self.broker, &entry.table).await {
            if !std::mem::replace(&mut entry.is_failing, true) {
                warn!(%error, table = arn_of(&entry.table), "failed to delete expired items; it will be retried");
            }
            return page.scanned;
        }
        entry.is_failing = false;
        entry.next_expiry_ms = entry.next_expiry_ms.min(page.next_expiry_ms);
        scan.items = scan.items.saturating_add(page.scanned);
        scan.after = page.last;
        if scan.after.is_empty() {
            entry.not_before = Instant::now() + SCAN_PAUSE_PER_ITEM * scan.items;
            entry.scan = None;
        } else {
            self.scanning.push_back(id);
        }
        page.scanned
    }
}
