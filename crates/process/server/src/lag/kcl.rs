//! Finds the KCL applications of an account, and their streams.
//!
//! Anyone can write any lease into their own table, so only streams in the table's account and region are considered.
//! The monitor stores the stream that it has found for a table. The result thus stays the same when a similar stream appears.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_admin_model::streams::LeaseKey;
use levada_broker::{Broker, Stream, Table};
use levada_host::consumers::{Consumer, ConsumerKind};
use levada_host::table_streams::TableStream;
use levada_types::{AccountId, Region};
use levada_worker::{Dependency, LagMeter};

use super::attribution::{candidates, is_match};
use super::lease_table::{Lease, Leases, is_lease_table, scan};

/// The tag by which a user names the stream of a lease table.
pub(super) const STREAM_TAG: &str = "levada:stream";
/// The reader whose checkpoints are the stored matches, named `ACCOUNT:TABLE_ID`.
const MATCHES_READER: &str = "lease-tables";
const PAGE_MATCHES: usize = 1_000;
/// The stored matches that one write removes.
const REMOVED_MATCHES_MAX: usize = 100;
/// The bytes of one account's lease tables that one measurement reads.
const ACCOUNT_BYTES_MAX: u64 = 64 << 20;

pub(super) const AMBIGUOUS: &str =
    "Its leases match several streams. Tag its lease table with levada:stream = the stream's name.";

/// The lease tables of one account, or of all.
pub(super) fn lease_tables(broker: &Broker, account: Option<AccountId>) -> Vec<Arc<Table>> {
    let tables = broker.tables_where(&|row| {
        is_lease_table(row) && account.is_none_or(|account| row.account.parse() == Ok(account))
    });
    tables.into_iter().map(Arc::new).collect()
}

pub(super) fn table_arn(table: &Table) -> String {
    let (region, account, name) = (&table.region, table.account, &table.row.name);
    let partition = region.partition();
    format!("arn:{partition}:dynamodb:{region}:{account}:table/{name}")
}

/// An application's leases on one stream.
pub(super) struct Application {
    pub(super) table: Arc<Table>,
    pub(super) stream: Arc<Stream>,
    pub(super) leases: Leases,
}

impl From<Application> for Consumer {
    fn from(
        Application {
            table,
            stream,
            leases,
        }: Application,
    ) -> Self {
        Self {
            kind: ConsumerKind::Kcl,
            account: table.account,
            region: table.region.clone(),
            name: table.row.name.clone(),
            id: None,
            arn: table_arn(&table),
            stream: stream.row.stream,
            is_enabled: true,
            is_denied: false,
            state: Box::new(leases),
        }
    }
}

/// The content of some lease tables.
#[derive(Default)]
pub(super) struct Found {
    pub(super) applications: Vec<Application>,
    /// Tables whose leases match several streams, with the IDs of those.
    pub(super) ambiguous: Vec<(Arc<Table>, Vec<u64>)>,
    /// Tables that are unavailable or too large.
    pub(super) unreadable: Vec<Arc<Table>>,
}

/// The streams of an account in a region, each loaded when it is first needed.
#[derive(Default)]
struct RegionStreams {
    kinesis: Option<Vec<Arc<Stream>>>,
    /// By shard ID.
    tables: Option<BTreeMap<String, Arc<Stream>>>,
}

pub(super) struct Finder<'a> {
    broker: &'a Broker,
    meter: &'a LagMeter,
    /// The stored matches. None if they are unavailable.
    stored: Option<BTreeMap<String, u64>>,
    /// The stored matches, updated with the results of this search.
    matches: BTreeMap<String, u64>,
    streams: BTreeMap<(AccountId, Region), RegionStreams>,
    found: Found,
}

fn match_name(table: &Table) -> String {
    format!("{}:{}", table.account, table.row.table)
}

impl<'a> Finder<'a> {
    /// Loads the stored matches of one account, or of all. `meter` must be unused.
    pub(super) async fn new(
        broker: &'a Broker,
        meter: &'a LagMeter,
        account: Option<AccountId>,
    ) -> Self {
        let prefix = account.map(|account| format!("{account}:"));
        let stored = load_matches(broker, meter, prefix).await;
        Self {
            broker,
            meter,
            matches: stored.clone().unwrap_or_default(),
            stored,
            streams: BTreeMap::new(),
            found: Found::default(),
        }
    }

    /// Whether a table is known to be for another stream, so that it need not be read.
    pub(super) fn excludes(&self, table: &Table, stream: &Stream) -> bool {
        let known = self.matches.get(&match_name(table));
        known.is_some_and(|id| *id != stream.row.stream && self.meter.stream(*id).is_some())
            && table.row.tags.get(STREAM_TAG) != Some(&stream.row.name)
    }

    /// Reads the tables. `named` overrides their tags.
    pub(super) async fn find(&mut self, tables: &[Arc<Table>], named: Option<&str>) -> Found {
        let mut by_account = BTreeMap::<_, Vec<_>>::new();
        for table in tables {
            by_account.entry(table.account).or_default().push(table);
        }
        for tables in by_account.into_values() {
            let (mut scanned, mut budget) = (Vec::new(), ACCOUNT_BYTES_MAX);
            for table in tables {
                match scan(self.broker, self.meter, table, &mut budget).await {
                    Some(leases) => scanned.push((table, leases)),
                    None => self.found.unreadable.push(Arc::clone(table)),
                }
            }
            for (table, leases) in scanned {
                self.add_table(table, leases, named).await;
                tokio::task::yield_now().await;
            }
            self.streams.clear();
        }
        std::mem::take(&mut self.found)
    }

    async fn add_table(&mut self, table: &Arc<Table>, leases: Vec<Lease>, named: Option<&str>) {
        let (mut unnamed, mut groups) = (Vec::new(), BTreeMap::<_, (_, Vec<_>)>::new());
        let account = table.account.to_string();
        for lease in leases {
            let key = LeaseKey::parse(&lease.key);
            let stream = match key.stream {
                _ if lease.is_of_table => self.table_stream(table, key.shard),
                Some(name) if key.account == Some(account.as_str()) => self.stream(table, name),
                Some(_) => None,
                None => {
                    unnamed.push(lease);
                    continue;
                }
            };
            if let Some(stream) = stream {
                // The leases of a recreated stream have another prefix.
                let prefix = lease.key.strip_suffix(key.shard).map(str::to_owned);
                let group = groups.entry((stream.row.stream, prefix));
                group.or_insert((stream, Vec::new())).1.push(lease);
            }
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        if unnamed.is_empty() || !groups.is_empty() {
            self.matches.remove(&match_name(table));
        }
        if !unnamed.is_empty()
            && let Some(stream) = self.attribute(table, &unnamed, named).await
        {
            if groups.is_empty() {
                self.matches.insert(match_name(table), stream.row.stream);
            }
            groups.insert(0, (stream, unnamed));
        }
        // Each stream gets its last matching group.
        let mut by_stream = BTreeMap::new();
        for (stream, leases) in groups {
            let matches = is_match(self.meter, &stream, &leases).await;
            if matches || !by_stream.contains_key(&stream.row.stream) {
                let application = Application {
                    leases: Leases::new(table, &stream, leases, matches),
                    table: Arc::clone(table),
                    stream,
                };
                by_stream.insert(application.stream.row.stream, application);
            }
        }
        self.found.applications.extend(by_stream.into_values());
    }

    /// The stream of leases whose keys do not name it.
    async fn attribute(
        &mut self,
        table: &Arc<Table>,
        leases: &[Lease],
        named: Option<&str>,
    ) -> Option<Arc<Stream>> {
        let tag = table.row.tags.get(STREAM_TAG).map(String::as_str);
        if let Some(stream) = named.or(tag).and_then(|name| self.stream(table, name)) {
            return Some(stream);
        }
        let (broker, meter) = (self.broker, self.meter);
        let previous = self.matches.get(&match_name(table)).copied();
        if let Some(stream) = previous.and_then(|id| meter.stream(id))
            && stream.account == table.account
            && is_match(meter, &stream, leases).await
        {
            return Some(stream);
        }
        let streams = self.region(table).kinesis.get_or_insert_with(|| {
            let streams = broker
                .streams()
                .list(table.account, &table.region, None, usize::MAX);
            streams.into_iter().map(Arc::new).collect()
        });
        let mut found = candidates(meter, (table, leases), streams, previous).await;
        if found.len() > 1 {
            let ids = found.drain(..).map(|stream| stream.row.stream).collect();
            self.found.ambiguous.push((Arc::clone(table), ids));
        }
        found.pop()
    }

    fn region(&mut self, table: &Table) -> &mut RegionStreams {
        let key = (table.account, table.region.clone());
        self.streams.entry(key).or_default()
    }

    /// A stream by its name, or by its ARN.
    fn stream(&self, table: &Table, name: &str) -> Option<Arc<Stream>> {
        let own = format!(":{}:{}:stream/", table.region, table.account);
        let name = name.split_once(&own).map_or(name, |(_, name)| name);
        self.broker
            .streams()
            .find_local(table.account, &table.region, name)
    }

    fn table_stream(&mut self, table: &Table, shard_id: &str) -> Option<Arc<Stream>> {
        let broker = self.broker;
        let streams = self.region(table).tables.get_or_insert_with(|| {
            let streams = TableStream::list(broker, table.account, &table.region, None);
            let public = streams.into_iter().filter(TableStream::is_public);
            public.map(|one| (one.shard_id(), one.stream)).collect()
        });
        streams.get(shard_id).cloned()
    }

    /// Stores new matches, and removes the others. `tables` are all of the cluster's. The next search repeats a failed write.
    pub(super) async fn store(mut self, tables: &[Arc<Table>]) {
        let (broker, meter, Some(stored)) = (self.broker, self.meter, self.stored) else {
            return;
        };
        let mut current = BTreeMap::new();
        for table in tables {
            current.extend(self.matches.remove_entry(&match_name(table)));
        }
        let obsolete = stored.keys().filter(|name| !current.contains_key(*name));
        let obsolete: Vec<_> = obsolete.take(REMOVED_MATCHES_MAX).cloned().collect();
        let removal = broker.checkpoints().remove_named(MATCHES_READER, &obsolete);
        meter.request(Dependency::Checkpoints, removal).await;
        for (name, id) in current {
            let before = stored.get(&name);
            if before != Some(&id) {
                let (value, before) = (id.to_string(), before.map(|id| id.to_string().into()));
                let write = broker
                    .checkpoints()
                    .set(MATCHES_READER, &name, value.into(), before);
                meter.request(Dependency::Checkpoints, write).await;
            }
        }
    }
}

async fn load_matches(
    broker: &Broker,
    meter: &LagMeter,
    prefix: Option<String>,
) -> Option<BTreeMap<String, u64>> {
    let (mut matches, mut after) = (BTreeMap::new(), prefix.clone());
    let prefix = prefix.unwrap_or_default();
    loop {
        let read = broker
            .checkpoints()
            .list(MATCHES_READER, after.as_deref(), PAGE_MATCHES);
        let page = meter.request(Dependency::Checkpoints, read).await?;
        let is_last = page.len() < PAGE_MATCHES;
        for (name, value) in page {
            if !name.starts_with(&prefix) {
                return Some(matches);
            }
            let id = str::from_utf8(&value).ok().and_then(|id| id.parse().ok());
            matches.extend(id.map(|id: u64| (name.clone(), id)));
            after = Some(name);
        }
        if is_last {
            return Some(matches);
        }
    }
}
