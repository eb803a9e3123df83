//! Measures all consumers periodically. Only the catalog's leader does, so a cluster exports each series once.

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_broker::Broker;
use levada_host::Host;
use levada_host::consumers::Consumer;
use levada_host::prometheus::Page;
use levada_types::PartitionId;
use levada_worker::LagMeter;
use tokio::time::{Instant, sleep};

use super::kcl::{Finder, Found, lease_tables};
use super::metrics::Samples;
use super::{managed_consumers, measure};

/// The pause after a measurement is a multiple of its duration, within limits that give CloudWatch a sample each
/// minute.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(40);
/// Samples that were not renewed for this long are not exported.
const SAMPLES_AGE_MAX: Duration = Duration::from_secs(180);

pub(super) struct Monitor {
    broker: Broker,
    latest: Mutex<Option<(Instant, Samples)>>,
}

impl Monitor {
    pub(super) fn new(broker: Broker) -> Self {
        Self {
            broker,
            latest: Mutex::default(),
        }
    }

    fn latest(&self) -> MutexGuard<'_, Option<(Instant, Samples)>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn write_metrics(&self, page: &mut Page) {
        let (is_leader, latest) = (
            self.broker.queues().is_leader_of(PartitionId::CATALOG),
            self.latest(),
        );
        match &*latest {
            Some((at, samples)) if is_leader && at.elapsed() < SAMPLES_AGE_MAX => {
                samples.write(page);
            }
            _ => Samples::default().write(page),
        }
    }

    pub(super) async fn run(&self, host: &Host) -> Infallible {
        let (broker, meter) = (&self.broker, LagMeter::new(&self.broker));
        loop {
            if !broker.queues().is_leader_of(PartitionId::CATALOG) {
                *self.latest() = None;
                broker
                    .queues()
                    .wait_until_leader(PartitionId::CATALOG)
                    .await;
            }
            let start = Instant::now();
            // A leader without a majority fails here.
            let samples = match broker.catch_up_catalog().await {
                Ok(()) => Some(measure_all(host, &meter).await),
                Err(_) => None,
            };
            *self.latest() = samples.map(|samples| (Instant::now(), samples));
            meter.restart();
            sleep((start.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}

async fn measure_all(host: &Host, meter: &LagMeter) -> Samples {
    let (tables, mut found) = (lease_tables(host.broker(), None), Found::default());
    if !tables.is_empty() {
        let mut finder = Finder::new(host.broker(), meter, None).await;
        found = finder.find(&tables, None).await;
        finder.store(&tables).await;
    }
    let mut consumers = managed_consumers(host, None);
    consumers.extend(found.applications.into_iter().map(Consumer::from));
    let measured = measure(meter, consumers).await;
    let unknown = found.ambiguous.into_iter().map(|(table, _)| table);
    Samples::publish(host, measured, unknown.chain(found.unreadable).collect())
}
