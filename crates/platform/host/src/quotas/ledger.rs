//! One node's view of the usage of accounts, and the decisions based on that view. It has no clock and performs no I/O.
//!
//! Every node has the full budget of each rate, and deducts its own traffic and the traffic that its peers report.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use levada_admin_model::quotas::{Limits, PerQuota, Quota, QuotaStatus};
use levada_broker::StoredBytes;
use levada_types::{AccountId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::bucket::Bucket;
use super::error::QuotaExceeded;
use super::settings::Settings;

/// Active accounts whose traffic is tracked. Beyond this number, only accounts with overrides are added.
const METERS_MAX: usize = 50_000;
/// An account without traffic, connections or debt is removed after this time.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// The connections of a peer stop counting if the peer does not report them for this long.
const PEER_SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a quota is shown as throttled.
const THROTTLED_WINDOW: Duration = Duration::from_secs(60);
/// Writes stop waiting for partitions of unknown size if their number does not change for this long.
const UNKNOWN_WAIT_MAX: Duration = Duration::from_secs(10);

/// The usage at which a delivery is rejected.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Ceiling {
    #[default]
    Quota,
    Overdraft,
}

impl Ceiling {
    fn for_quota(self, quota: u64) -> u64 {
        match self {
            Self::Quota => quota,
            Self::Overdraft => levada_types::limits::overdraft_limit(quota),
        }
    }
}

/// Deliveries of routes that can loop. They have a budget of their own, so that a loop cannot lock the account's clients out.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RouteTraffic {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

/// A node's traffic since its previous report, by account number.
pub(super) type Report = BTreeMap<u64, Traffic>;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Traffic {
    requests: u64,
    bytes: u64,
    /// The current number, not a difference.
    connections: u64,
    /// In the order of [`Quota::ALL`], without `metadata_bytes`. Nodes of version 0.4.0 require exactly four elements.
    throttled: [bool; 4],
    routes: RouteTraffic,
}

/// The cost of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Demand {
    pub(super) bytes: u64,
    /// Whether the request is accepted although the byte rate is exceeded.
    pub(super) ignores_byte_rate: bool,
    /// The connections that the request adds, 0 or 1. None exempts the request from the connection quota.
    pub(super) new_connections: Option<u64>,
}

struct Meter {
    limits: Limits,
    requests: Bucket,
    bytes: Bucket,
    route_requests: Bucket,
    route_bytes: Bucket,
    connections: u64,
    peer_connections: BTreeMap<NodeId, (u64, Instant)>,
    /// Rejections on this node, in the order of [`Quota::ALL`].
    throttled: [u64; Quota::ALL.len()],
    /// The last rejection on any node.
    throttled_at: [Option<Instant>; Quota::ALL.len()],
    active_at: Instant,
}

impl Meter {
    fn all_connections(&self) -> u64 {
        let peers = self.peer_connections.values();
        peers.fold(self.connections, |sum, (count, _)| {
            sum.saturating_add(*count)
        })
    }

    fn exhausted(&self, demand: Demand, now: Instant) -> Option<(Quota, Duration)> {
        if let Some((limit, new)) = self.limits.connections.zip(demand.new_connections)
            && self.all_connections().saturating_add(new) > limit
        {
            return Some((Quota::Connections, Duration::ZERO));
        }
        match self.bytes.delay(now) {
            Some(delay) if !demand.ignores_byte_rate => Some((Quota::BytesPerSecond, delay)),
            _ => Some((Quota::RequestsPerSecond, self.requests.delay(now)?)),
        }
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    settings: Settings,
    meters: BTreeMap<AccountId, Meter>,
    unreported: BTreeMap<AccountId, Traffic>,
    /// None while storage is not measured.
    stored: Option<BTreeMap<AccountId, u64>>,
    /// Bytes that this node has accepted since the latest measurement started.
    written: BTreeMap<AccountId, u64>,
    /// The bytes of the fan-outs and deliveries in flight.
    reserved: BTreeMap<AccountId, u64>,
    /// Bytes accepted before the running measurement started.
    measuring: BTreeMap<AccountId, u64>,
    /// Whether the last measurement predates the settings, or omits partitions that are expected to report soon.
    is_stale: bool,
    /// Whether the settings have changed since the latest measurement started.
    is_reconfigured: bool,
    /// The number of partitions of unknown size, and when that number last changed.
    unknown: Option<(usize, Instant)>,
    /// For each full account, the size of its small tables when it became full, and their latest size.
    small_tables: BTreeMap<AccountId, (u64, u64)>,
    members: u64,
}

impl Ledger {
    pub(super) const fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(super) fn configure(&mut self, settings: Settings, now: Instant) {
        for (account, meter) in &mut self.meters {
            let limits = settings.limits(Some(*account));
            if limits != meter.limits {
                meter.requests.set_rate(limits.requests_per_second, now);
                meter.bytes.set_rate(limits.bytes_per_second, now);
                meter
                    .route_requests
                    .set_rate(limits.requests_per_second, now);
                meter.route_bytes.set_rate(limits.bytes_per_second, now);
                (meter.limits, meter.throttled_at) = (limits, [None; _]);
            }
        }
        // Writes of an account that had no storage quota were not counted.
        self.is_stale = true;
        self.is_reconfigured = true;
        if !settings.uses(Quota::StoredBytes) {
            self.stored = None;
            self.small_tables.clear();
        }
        self.settings = settings;
    }

    /// None if the account has no quota, or too many accounts are active.
    fn meter(&mut self, account: AccountId, now: Instant) -> Option<&mut Meter> {
        let is_full = self.meters.len() >= METERS_MAX;
        let meter = match self.meters.entry(account) {
            Entry::Occupied(entry) if entry.get().limits == Limits::default() => return None,
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let limits = self.settings.limits(Some(account));
                if limits == Limits::default()
                    || (is_full && !self.settings.overrides.contains_key(&account))
                {
                    return None;
                }
                entry.insert(Meter {
                    limits,
                    requests: Bucket::new(limits.requests_per_second, now),
                    bytes: Bucket::new(limits.bytes_per_second, now),
                    route_requests: Bucket::new(limits.requests_per_second, now),
                    route_bytes: Bucket::new(limits.bytes_per_second, now),
                    connections: 0,
                    peer_connections: BTreeMap::new(),
                    throttled: [0; _],
                    throttled_at: [None; _],
                    active_at: now,
                })
            }
        };
        meter.active_at = now;
        Some(meter)
    }

    /// Returns whether the request was counted. A rejected request costs nothing.
    pub(super) fn admit(
        &mut self,
        account: AccountId,
        demand: Demand,
        now: Instant,
    ) -> Result<bool, QuotaExceeded> {
        let Some(meter) = self.meter(account, now) else {
            return Ok(false);
        };
        if let Some((quota, retry_after)) = meter.exhausted(demand, now) {
            return Err(self.reject(
                QuotaExceeded {
                    account,
                    quota,
                    retry_after,
                },
                now,
            ));
        }
        meter.connections += demand.new_connections.unwrap_or(0);
        self.charge(account, 1, demand.bytes, now);
        Ok(true)
    }

    pub(super) fn charge(&mut self, account: AccountId, requests: u64, bytes: u64, now: Instant) {
        if let Some(meter) = self.meter(account, now) {
            meter.requests.spend(requests, now);
            meter.bytes.spend(bytes, now);
            let traffic = self.unreported.entry(account).or_default();
            traffic.requests += requests;
            traffic.bytes += bytes;
        }
    }

    /// Deducts deliveries that are about to start from this node's budget. [`Self::settle_route`] must follow.
    pub(super) fn admit_route(
        &mut self,
        account: AccountId,
        traffic: RouteTraffic,
        now: Instant,
    ) -> Result<(), QuotaExceeded> {
        let Some(meter) = self.meter(account, now) else {
            return Ok(());
        };
        let delays = [
            (Quota::BytesPerSecond, meter.route_bytes.delay(now)),
            (Quota::RequestsPerSecond, meter.route_requests.delay(now)),
        ];
        if let Some((quota, Some(retry_after))) = delays.into_iter().max_by_key(|(_, delay)| *delay)
        {
            return Err(self.reject(
                QuotaExceeded {
                    account,
                    quota,
                    retry_after,
                },
                now,
            ));
        }
        meter.route_requests.spend(traffic.requests, now);
        meter.route_bytes.spend(traffic.bytes, now);
        Ok(())
    }

    /// Refunds the deliveries that failed, and reports the others to the peers.
    pub(super) fn settle_route(
        &mut self,
        account: AccountId,
        admitted: RouteTraffic,
        delivered: RouteTraffic,
        now: Instant,
    ) {
        if let Some(meter) = self.meter(account, now) {
            meter
                .route_requests
                .refund(admitted.requests - delivered.requests);
            meter.route_bytes.refund(admitted.bytes - delivered.bytes);
            let routes = &mut self.unreported.entry(account).or_default().routes;
            routes.requests += delivered.requests;
            routes.bytes += delivered.bytes;
        }
    }

    pub(super) fn byte_delay(&self, account: AccountId, now: Instant) -> Option<Duration> {
        self.meters.get(&account)?.bytes.delay(now)
    }

    pub(super) fn disconnect(&mut self, account: AccountId) {
        if let Some(meter) = self.meters.get_mut(&account) {
            meter.connections = meter.connections.saturating_sub(1);
            self.unreported.entry(account).or_default();
        }
    }

    fn reject(&mut self, exceeded: QuotaExceeded, now: Instant) -> QuotaExceeded {
        let index = exceeded.quota as usize;
        if let Some(meter) = self.meter(exceeded.account, now) {
            meter.throttled[index] += 1;
            meter.throttled_at[index] = Some(now);
            self.unreported
                .entry(exceeded.account)
                .or_default()
                .throttled[index] = true;
        }
        exceeded
    }

    /// The free part of the storage quota at the last measurement; None if the account has no such quota.
    fn headroom(&self, account: AccountId) -> Option<u64> {
        let limit = self.settings.limits(Some(account)).stored_bytes?;
        Some(limit.saturating_sub(self.stored_by(account)))
    }

    fn stored_by(&self, account: AccountId) -> u64 {
        let stored = self.stored.as_ref().and_then(|stored| stored.get(&account));
        stored.copied().unwrap_or(0)
    }

    pub(super) fn accepts_delivery(&self, account: AccountId) -> bool {
        self.fits(account, 0, Ceiling::Overdraft)
    }

    /// Whether the measured usage and `bytes` are below the ceiling.
    pub(super) fn fits(&self, account: AccountId, bytes: u64, ceiling: Ceiling) -> bool {
        let limit = self.settings.limits(Some(account)).stored_bytes;
        limit.is_none_or(|limit| {
            self.stored_by(account).saturating_add(bytes) < ceiling.for_quota(limit)
        })
    }

    fn unmeasured(&self, account: AccountId) -> u64 {
        [&self.written, &self.measuring, &self.reserved]
            .into_iter()
            .filter_map(|bytes| bytes.get(&account))
            .sum()
    }

    /// Reserves the copies of a fan-out if all of them fit into the overdraft.
    pub(super) fn reserve(&mut self, account: AccountId, bytes: u64) -> bool {
        let fits = bytes == 0
            || self.fits(
                account,
                self.unmeasured(account) + bytes,
                Ceiling::Overdraft,
            );
        if fits {
            *self.reserved.entry(account).or_default() += bytes;
        }
        fits
    }

    /// Reserves a delivery of any size, unless this node has used up its share of the space below the ceiling.
    pub(super) fn reserve_below(
        &mut self,
        account: AccountId,
        bytes: u64,
        ceiling: Ceiling,
    ) -> bool {
        let fits = self.fits(
            account,
            self.unmeasured(account).saturating_mul(self.members.max(1)),
            ceiling,
        );
        if fits {
            *self.reserved.entry(account).or_default() += bytes;
        }
        fits
    }

    /// The bytes count as written until they are measured.
    pub(super) fn release(&mut self, account: AccountId, bytes: u64) {
        if let Some(left @ 1..) = self
            .reserved
            .remove(&account)
            .map(|reserved| reserved.saturating_sub(bytes))
        {
            self.reserved.insert(account, left);
        }
        if self.headroom(account).is_some() {
            *self.written.entry(account).or_default() += bytes;
        }
    }

    /// Whether the account has a storage quota for which there is no usable measurement yet.
    pub(super) fn lacks_measurement(&self, account: AccountId) -> bool {
        self.is_stale && self.headroom(account).is_some()
    }

    /// Whether this node has used up its share of the account's headroom, so that the account may be full by now.
    pub(super) fn needs_measurement(&self, account: AccountId) -> bool {
        let Some(headroom @ 1..) = self.headroom(account) else {
            return false;
        };
        let written = [&self.written, &self.measuring]
            .into_iter()
            .filter_map(|bytes| bytes.get(&account));
        written.sum::<u64>().saturating_mul(self.members) >= headroom
    }

    /// Counts a write, unless the account is full.
    pub(super) fn try_store(&mut self, account: AccountId, bytes: u64) -> bool {
        let headroom = self.headroom(account);
        if let Some(1..) = headroom {
            *self.written.entry(account).or_default() += bytes;
        }
        headroom != Some(0)
    }

    pub(super) fn reject_write(&mut self, account: AccountId, now: Instant) -> QuotaExceeded {
        self.reject(
            QuotaExceeded {
                account,
                quota: Quota::StoredBytes,
                retry_after: Duration::ZERO,
            },
            now,
        )
    }

    pub(super) fn start_measurement(&mut self) {
        self.measuring = std::mem::take(&mut self.written);
        self.is_reconfigured = false;
    }

    pub(super) fn finish_measurement(&mut self, stored: StoredBytes, members: usize, now: Instant) {
        self.measuring.clear();
        if stored.unknown_partitions != self.unknown.map(|(count, _)| count) {
            self.unknown = stored.unknown_partitions.map(|count| (count, now));
            // Tables that are measured for the first time have not grown.
            self.small_tables.clear();
        }
        let expects_more = self
            .unknown
            .is_none_or(|(count, since)| count > 0 && now - since < UNKNOWN_WAIT_MAX);
        self.is_stale = self.is_reconfigured || expects_more;
        (self.stored, self.members) = (Some(stored.accounts), members.max(1) as u64);
        let previous = std::mem::take(&mut self.small_tables);
        for account in self.stored.iter().flat_map(BTreeMap::keys) {
            if self.headroom(*account) == Some(0) {
                let size = stored.small_tables.get(account).copied().unwrap_or(0);
                let initial = previous.get(account).map_or(size, |(initial, _)| *initial);
                self.small_tables.insert(*account, (initial, size));
            }
        }
    }

    pub(super) fn table_growth(&self, account: AccountId) -> u64 {
        self.small_tables
            .get(&account)
            .map_or(0, |(initial, size)| size.saturating_sub(*initial))
    }

    pub(super) fn has_report(&self) -> bool {
        !self.unreported.is_empty()
    }

    pub(super) fn take_report(&mut self) -> Report {
        let entries = std::mem::take(&mut self.unreported)
            .into_iter()
            .map(|(account, traffic)| {
                let connections = self
                    .meters
                    .get(&account)
                    .map_or(0, |meter| meter.connections);
                (
                    account.number(),
                    Traffic {
                        connections,
                        ..traffic
                    },
                )
            });
        entries.collect()
    }

    pub(super) fn apply_report(&mut self, peer: NodeId, report: &Report, now: Instant) {
        for (account, traffic) in report {
            let Some(meter) =
                AccountId::from_number(*account).and_then(|account| self.meter(account, now))
            else {
                continue;
            };
            meter.requests.spend(traffic.requests, now);
            meter.bytes.spend(traffic.bytes, now);
            meter.route_requests.spend(traffic.routes.requests, now);
            meter.route_bytes.spend(traffic.routes.bytes, now);
            meter
                .peer_connections
                .insert(peer, (traffic.connections, now));
            for (at, is_throttled) in meter.throttled_at.iter_mut().zip(traffic.throttled) {
                *at = is_throttled.then_some(now).or(*at);
            }
        }
    }

    /// Samples the rates, expires old state, and schedules a report of the open connections.
    pub(super) fn tick(&mut self, elapsed: Duration, now: Instant) {
        self.meters.retain(|account, meter| {
            meter.requests.sample(elapsed);
            meter.bytes.sample(elapsed);
            meter.route_requests.sample(elapsed);
            meter.route_bytes.sample(elapsed);
            meter
                .peer_connections
                .retain(|_, (_, at)| now - *at < PEER_SILENCE_MAX);
            if meter.connections > 0 {
                self.unreported.entry(*account).or_default();
            }
            meter.connections > 0
                || now - meter.active_at < IDLE_MAX
                || meter.bytes.delay(now).is_some()
                || meter.route_bytes.delay(now).is_some()
        });
    }

    /// The accounts that have overrides, recent traffic or measured data.
    pub(super) fn accounts(&self) -> BTreeSet<AccountId> {
        let stored = self.stored.iter().flat_map(BTreeMap::keys);
        stored
            .chain(self.settings.overrides.keys())
            .chain(self.meters.keys())
            .copied()
            .collect()
    }

    pub(super) fn status(&self, account: AccountId, now: Instant) -> PerQuota<QuotaStatus> {
        let (limits, meter) = (
            self.settings.limits(Some(account)),
            self.meters.get(&account),
        );
        let traffic = |usage: fn(&Meter) -> u64| {
            (limits != Limits::default()).then(|| meter.map_or(0, usage))
        };
        PerQuota::from_fn(|quota| QuotaStatus {
            limit: limits[quota],
            overridden: self
                .settings
                .overrides
                .get(&account)
                .is_some_and(|row| row.0[quota].is_some()),
            usage: match quota {
                Quota::StoredBytes => self
                    .stored
                    .as_ref()
                    .map(|stored| stored.get(&account).copied().unwrap_or(0)),
                Quota::RequestsPerSecond => {
                    traffic(|meter| meter.requests.usage.max(meter.route_requests.usage))
                }
                Quota::BytesPerSecond => {
                    traffic(|meter| meter.bytes.usage.max(meter.route_bytes.usage))
                }
                Quota::Connections => traffic(Meter::all_connections),
                // The broker tracks it.
                Quota::MetadataBytes => None,
            },
            throttled: meter
                .and_then(|meter| meter.throttled_at[quota as usize])
                .is_some_and(|at| now - at < THROTTLED_WINDOW),
        })
    }

    /// The requests that this node has rejected.
    pub(super) fn throttled(&self, account: AccountId) -> PerQuota<u64> {
        let meter = self.meters.get(&account);
        PerQuota::from_fn(|quota| meter.map_or(0, |meter| meter.throttled[quota as usize]))
    }
}
