//! Connects a node's ledger to the catalog, the clock and the other nodes.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_admin_model::quotas::{Limits, PerQuota, Quota, QuotaStatus};
use levada_broker::{Broker, Channel};
use levada_types::{AccountId, boxed};
use levada_wire::AwsError;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::error::QuotaExceeded;
use super::ledger::{Ceiling, Demand, Ledger, RouteTraffic};
use super::settings::{self, Limit, Settings};
use crate::auth::caller::Caller;

/// The shortest interval between two traffic reports, and between two measurements of storage.
const INTERVAL_MIN: Duration = Duration::from_millis(25);
/// The regular interval of both.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a measurement, as a multiple of its duration.
const MEASUREMENT_PAUSE_FACTOR: u32 = 9;
/// How long a write waits for a measurement before the previous one is used.
const MEASUREMENT_WAIT_MAX: Duration = Duration::from_secs(3);
/// An estimate of the metadata stored with a record.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// Enforces quotas on one node. Cheap to clone.
#[derive(Clone)]
pub struct Quotas(Arc<Shared>);

struct Shared {
    broker: Broker,
    /// The catalog generation at which the settings were last checked.
    generation: AtomicU64,
    /// The revision of the loaded settings. The lock serializes reloads.
    revision: Mutex<u64>,
    is_enabled: AtomicBool,
    ledger: Mutex<Ledger>,
    report_needed: Notify,
    measurement_needed: Notify,
    measured: Notify,
}

impl std::fmt::Debug for Quotas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Quotas").finish_non_exhaustive()
    }
}

/// Counts a connection against an account until dropped.
#[derive(Debug)]
pub struct ConnectionPermit {
    quotas: Quotas,
    account: AccountId,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.quotas
            .update(|ledger, _| ledger.disconnect(self.account));
    }
}

/// Counts a delivery, or the copies of a message, against an account while they are being written.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    quotas: Quotas,
    account: AccountId,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.quotas.ledger().release(self.account, self.bytes);
    }
}

/// The state of an account's quotas.
#[derive(Debug)]
pub struct AccountUsage {
    /// Limits and cluster-wide usage.
    pub status: PerQuota<QuotaStatus>,
    /// The requests that this node has rejected.
    pub throttled: PerQuota<u64>,
}

impl Quotas {
    pub(crate) fn new(broker: &Broker) -> Self {
        let shared = Arc::new(Shared {
            broker: broker.clone(),
            generation: AtomicU64::new(u64::MAX),
            revision: Mutex::new(0),
            is_enabled: AtomicBool::new(false),
            ledger: Mutex::default(),
            report_needed: Notify::new(),
            measurement_needed: Notify::new(),
            measured: Notify::new(),
        });
        let weak = Arc::downgrade(&shared);
        broker.peers().on_broadcast(
            Channel::Traffic,
            Box::new(move |peer, report| {
                if let Some(quotas) = weak.upgrade().map(Self).filter(Self::is_enabled)
                    && let Ok(report) = serde_json::from_slice(report)
                {
                    quotas.ledger().apply_report(peer, &report, Instant::now());
                }
            }),
        );
        let weak = Arc::downgrade(&shared);
        broker.set_metadata_quotas(Box::new(move |account| {
            Some(
                Self(weak.upgrade()?)
                    .metadata_limit(Some(account))
                    .unwrap_or(u64::MAX),
            )
        }));
        Self(shared)
    }

    /// Unlike the other quotas, this one has a built-in default.
    fn metadata_limit(&self, account: Option<AccountId>) -> Option<u64> {
        self.refresh();
        let configured = self
            .ledger()
            .settings()
            .configured(account, Quota::MetadataBytes);
        match configured {
            Some(Limit::Max(limit)) => Some(limit),
            Some(Limit::Unlimited) => None,
            None => Some(levada_types::limits::METADATA_BYTES_DEFAULT),
        }
    }

    /// Whether any quota is set. Takes no lock unless the catalog has changed.
    #[inline]
    pub fn is_enabled(&self) -> bool {
        self.refresh();
        self.0.is_enabled.load(Ordering::Relaxed)
    }

    #[inline]
    fn refresh(&self) {
        if self.0.broker.catalog().generation() != self.0.generation.load(Ordering::Acquire) {
            self.reload();
        }
    }

    #[cold]
    fn reload(&self) {
        let mut loaded = self
            .0
            .revision
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        // Both are read before the settings, so that no change is missed.
        let generation = self.0.broker.catalog().generation();
        let revision = settings::revision(&self.0.broker);
        if std::mem::replace(&mut *loaded, revision) != revision {
            let settings = Settings::load(&self.0.broker);
            let is_enabled = Quota::ALL.into_iter().any(|quota| settings.uses(quota));
            self.ledger().configure(settings, Instant::now());
            self.0.is_enabled.store(is_enabled, Ordering::Relaxed);
            self.0.measurement_needed.notify_one();
        }
        self.0.generation.store(generation, Ordering::Release);
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the ledger, and schedules a report if necessary.
    fn update<T>(&self, change: impl FnOnce(&mut Ledger, Instant) -> T) -> T {
        let now = Instant::now();
        let mut ledger = self.ledger();
        let had_report = ledger.has_report();
        let result = change(&mut ledger, now);
        if !had_report && ledger.has_report() {
            self.0.report_needed.notify_one();
        }
        result
    }

    /// Admits a request with a body of `bytes`, and assigns its connection to the account.
    ///
    /// # Errors
    /// A rate is exceeded, or the account has too many connections. In the second case `permit` is released.
    pub fn admit_request(
        &self,
        account: AccountId,
        bytes: usize,
        ignores_byte_rate: bool,
        permit: &mut Option<ConnectionPermit>,
    ) -> Result<(), QuotaExceeded> {
        // A proxy sends the requests of several accounts over one connection.
        drop(permit.take_if(|permit| permit.account != account));
        let demand = Demand {
            bytes: bytes as u64,
            ignores_byte_rate,
            new_connections: Some(permit.is_none().into()),
        };
        let result = self.update(|ledger, now| ledger.admit(account, demand, now));
        match result {
            Ok(true) if permit.is_none() => {
                *permit = Some(ConnectionPermit {
                    quotas: self.clone(),
                    account,
                })
            }
            Err(exceeded) if exceeded.quota == Quota::Connections => *permit = None,
            _ => {}
        }
        result.map(drop)
    }

    /// Admits a request to an endpoint outside AWS's protocols. Its connection is not counted.
    ///
    /// # Errors
    /// A rate is exceeded.
    pub fn admit_endpoint_request(
        &self,
        account: AccountId,
        bytes: usize,
    ) -> Result<(), QuotaExceeded> {
        if self.is_enabled() {
            let demand = Demand {
                bytes: bytes as u64,
                ..Demand::default()
            };
            self.update(|ledger, now| ledger.admit(account, demand, now))?;
        }
        Ok(())
    }

    /// Counts transferred bytes against the account's byte rate.
    pub fn charge_bytes(&self, account: AccountId, bytes: u64) {
        if self.is_enabled() {
            self.update(|ledger, now| ledger.charge(account, 0, bytes, now));
        }
    }

    /// How long a stream must pause before it checks again; None if it may continue.
    pub fn stream_delay(&self, account: AccountId) -> Option<Duration> {
        if !self.is_enabled() {
            return None;
        }
        // Capped, so that a raised quota takes effect.
        Some(
            self.ledger()
                .byte_delay(account, Instant::now())?
                .min(INTERVAL),
        )
    }

    /// Admits the deliveries of a route that can loop.
    pub(crate) fn admit_route(
        &self,
        account: AccountId,
        traffic: RouteTraffic,
    ) -> Result<(), QuotaExceeded> {
        self.update(|ledger, now| ledger.admit_route(account, traffic, now))
    }

    /// Records how much of the admitted traffic was delivered.
    pub(crate) fn settle_route(
        &self,
        account: AccountId,
        admitted: RouteTraffic,
        delivered: RouteTraffic,
    ) {
        self.update(|ledger, now| ledger.settle_route(account, admitted, delivered, now));
    }

    /// Admits `bytes`, the stored size of a client's write or of a delivery, into a resource of `owner`. Other internal writes
    /// are always admitted.
    ///
    /// # Errors
    /// The owner has reached its storage quota. The error is that of the service with the signing name `service`.
    pub async fn admit_write(
        &self,
        service: &str,
        caller: &Caller,
        owner: AccountId,
        bytes: usize,
    ) -> Result<(), AwsError> {
        let admitted = match &caller.charge {
            Some(charge) => Box::pin(charge.add(self, owner, bytes)).await,
            None if self.applies_to(caller) && !self.try_store(owner, bytes).await => {
                Err(self.reject_write(owner))
            }
            None => Ok(()),
        };
        // The action selects the error for records in Kinesis and Firehose.
        admitted.map_err(|exceeded| exceeded.error(service, "PutRecord"))
    }

    /// Reserves the space for a delivery. If only unmeasured writes could have filled it, waits for new measurements.
    pub(super) async fn reserve_below(
        &self,
        account: AccountId,
        bytes: usize,
        ceiling: Ceiling,
    ) -> Result<Reservation, QuotaExceeded> {
        let bytes = (bytes + RECORD_OVERHEAD_BYTES) as u64;
        let deadline = Instant::now() + MEASUREMENT_WAIT_MAX;
        loop {
            let measured = self.0.measured.notified();
            {
                let (mut ledger, is_last) = (self.ledger(), Instant::now() >= deadline);
                if is_last || !ledger.lacks_measurement(account) {
                    if ledger.reserve_below(account, bytes, ceiling) {
                        let quotas = self.clone();
                        return Ok(Reservation {
                            quotas,
                            account,
                            bytes,
                        });
                    }
                    if is_last || !ledger.fits(account, 0, ceiling) {
                        break;
                    }
                }
            }
            self.0.measurement_needed.notify_one();
            let _ = timeout_at(deadline, measured).await;
        }
        Err(self.reject_write(account))
    }

    /// Whether any quota is set, and the caller is a client and not a worker.
    pub fn applies_to(&self, caller: &Caller) -> bool {
        self.is_enabled() && caller.address().is_some()
    }

    /// Counts a write unless the owner has reached its storage quota. After a start, and close to the quota, waits for a new
    /// measurement.
    #[boxed]
    pub async fn try_store(&self, owner: AccountId, bytes: usize) -> bool {
        if !self.is_enabled() {
            return true;
        }
        let wait = async {
            for attempt in 0_usize.. {
                let measured = self.0.measured.notified();
                let must_wait = {
                    let ledger = self.ledger();
                    // The first measurement may have started before the previous write.
                    ledger.lacks_measurement(owner)
                        || (attempt < 2 && ledger.needs_measurement(owner))
                };
                if !must_wait {
                    break;
                }
                self.0.measurement_needed.notify_one();
                measured.await;
            }
        };
        let _ = timeout(MEASUREMENT_WAIT_MAX, wait).await;
        self.ledger()
            .try_store(owner, (bytes + RECORD_OVERHEAD_BYTES) as u64)
    }

    /// Like [`Self::try_store`], for a copy from another account's topic. Allows about twice the quota, and never waits.
    pub fn try_deliver(&self, owner: AccountId, bytes: usize) -> bool {
        let mut ledger = self.ledger();
        ledger.try_store(owner, bytes as u64) || ledger.accepts_delivery(owner)
    }

    /// Whether the account has a storage quota.
    pub fn limits_storage(&self, account: AccountId) -> bool {
        self.is_enabled()
            && self
                .ledger()
                .settings()
                .limits(Some(account))
                .stored_bytes
                .is_some()
    }

    /// Reserves space for the additional copies that a fan-out creates.
    ///
    /// # Errors
    /// They would raise the account's usage above about twice its quota.
    pub fn reserve_copies(
        &self,
        account: AccountId,
        bytes: usize,
    ) -> Result<Reservation, QuotaExceeded> {
        let bytes = bytes as u64;
        if self.ledger().reserve(account, bytes) {
            return Ok(Reservation {
                quotas: self.clone(),
                account,
                bytes,
            });
        }
        self.0.measurement_needed.notify_one();
        Err(self.reject_write(account))
    }

    /// The bytes by which the owner's small tables have grown since it reached its storage quota. Also schedules a measurement,
    /// so that the value keeps up with a fast writer.
    pub fn table_growth(&self, owner: AccountId) -> u64 {
        self.0.measurement_needed.notify_one();
        self.ledger().table_growth(owner)
    }

    /// Records the rejection of a write after [`Self::try_store`] or [`Self::try_deliver`] has returned false.
    pub fn reject_write(&self, owner: AccountId) -> QuotaExceeded {
        self.update(|ledger, now| ledger.reject_write(owner, now))
    }

    /// The limits of accounts without overrides.
    pub fn default_limits(&self) -> Limits {
        let metadata_bytes = self.metadata_limit(None);
        Limits {
            metadata_bytes,
            ..self.ledger().settings().limits(None)
        }
    }

    /// The accounts that have overrides, recent traffic, resources or measured data.
    pub fn accounts(&self) -> BTreeSet<AccountId> {
        self.refresh();
        let mut accounts = self.ledger().accounts();
        accounts.extend(self.0.broker.metadata_accounts());
        accounts
    }

    /// The state of an account's quotas.
    pub fn usage(&self, account: AccountId) -> AccountUsage {
        let limit = self.metadata_limit(Some(account));
        let metadata = self.0.broker.metadata_status(account);
        let ledger = self.ledger();
        let mut status = ledger.status(account, Instant::now());
        status.metadata_bytes.limit = limit;
        status.metadata_bytes.usage = Some(metadata.bytes);
        let throttled = PerQuota {
            metadata_bytes: metadata.rejected,
            ..ledger.throttled(account)
        };
        AccountUsage { status, throttled }
    }

    /// Exchanges usage with the other nodes. Idle while no quota is set.
    #[boxed]
    pub async fn run(&self) -> Infallible {
        tokio::select! {
            never = self.report() => never,
            never = self.measure() => never,
            never = self.tick() => never,
        }
    }

    async fn report(&self) -> Infallible {
        loop {
            self.0.report_needed.notified().await;
            let report = self.ledger().take_report();
            if let Ok(report) = serde_json::to_vec(&report) {
                // A lost report only makes a peer admit more requests.
                self.0
                    .broker
                    .peers()
                    .broadcast(Channel::Traffic, &report.into());
            }
            sleep(INTERVAL_MIN).await;
        }
    }

    async fn measure(&self) -> Infallible {
        loop {
            self.0.measurement_needed.notified().await;
            let started = Instant::now();
            if self.ledger().settings().uses(Quota::StoredBytes) {
                self.ledger().start_measurement();
                let stored = self.0.broker.stored_bytes().await;
                self.ledger().finish_measurement(
                    stored,
                    self.0.broker.member_count(),
                    Instant::now(),
                );
            }
            self.0.measured.notify_waiters();
            sleep((started.elapsed() * MEASUREMENT_PAUSE_FACTOR).clamp(INTERVAL_MIN, INTERVAL))
                .await;
        }
    }

    async fn tick(&self) -> Infallible {
        loop {
            let generation = self.0.broker.catalog().generation();
            if self.is_enabled() {
                let started = Instant::now();
                sleep(INTERVAL).await;
                self.update(|ledger, now| ledger.tick(now - started, now));
                self.0.measurement_needed.notify_one();
            } else {
                self.0.broker.catalog().changed(generation).await;
            }
        }
    }
}
