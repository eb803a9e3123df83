//! Spaces the requests to a destination evenly. One node assigns all their start times, so the limit applies to the cluster.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_broker::{Broker, OwnerKind};
use levada_host::delivery::{DeliveryError, ErrorKind};
use levada_types::RateLimiter;
use tokio::time::{Instant, sleep};

use super::model::Destination;

/// The longest wait for a start time. It is short, because a waiting request has already loaded its settings.
const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(2);
const NANOS_PER_S: u64 = 1_000_000_000;
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// The limiters of the destinations in use. A token is a nanosecond, so that reservations survive a change of the rate.
#[derive(Default)]
struct StartTimes(BTreeMap<String, RateLimiter>);

impl StartTimes {
    /// Reserves the destination's next start time, and returns the time to wait for it.
    fn reserve(&mut self, arn: String, rate: u32, now: Instant) -> Option<Duration> {
        self.0.retain(|_, limiter| !limiter.is_full(now));
        let limiter = self
            .0
            .entry(arn)
            .or_insert_with(|| RateLimiter::new(NANOS_PER_S, 1, now));
        let wait = limiter.delay(now).unwrap_or_default();
        if wait > RATE_LIMIT_WAIT_MAX {
            return None;
        }
        limiter.spend(NANOS_PER_S / u64::from(rate.max(1)), now);
        Some(wait)
    }
}

/// Handles the reservations of all nodes for the destinations that this node owns.
pub(crate) fn serve(broker: &Broker) {
    let times = Mutex::new(StartTimes::default());
    broker.peers().set_owner_handler(
        OwnerKind::RateLimits,
        Arc::new(move |request| {
            let mut times = times.lock().unwrap_or_else(PoisonError::into_inner);
            let wait = serde_json::from_slice(&request)
                .ok()
                .and_then(|(arn, rate)| times.reserve(arn, rate, Instant::now()));
            Box::pin(ready(serde_json::to_vec(&wait).unwrap_or_default().into()))
        }),
    );
}

/// Waits until a request may start.
pub(super) async fn acquire(
    broker: &Broker,
    destination: &Destination,
) -> Result<(), DeliveryError> {
    let request = serde_json::to_vec(&(&destination.arn, destination.rate())).unwrap_or_default();
    let response = broker
        .peers()
        .call_owner(
            OwnerKind::RateLimits,
            broker.peers().owner_partition(&destination.arn),
            request.into(),
            RPC_TIMEOUT,
        )
        .await?;
    let wait = serde_json::from_slice(&response).map_err(|_| {
        ErrorKind::Throttled.error(format!(
            "Events are waiting for the API destination's limit of {} requests per second.",
            destination.rate()
        ))
    })?;
    sleep(wait).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_spaced_evenly_without_a_burst_after_a_pause() {
        let (mut times, start) = (StartTimes::default(), Instant::now());
        let mut waits = |secs| {
            Vec::from_iter(
                std::iter::from_fn(|| {
                    times.reserve("a".to_owned(), 2, start + Duration::from_secs(secs))
                })
                .map(|wait| wait.as_millis()),
            )
        };
        assert_eq!(waits(0), [0, 500, 1_000, 1_500, 2_000]);
        assert_eq!(waits(1), [1_500, 2_000]);
        assert_eq!(waits(60), [0, 500, 1_000, 1_500, 2_000]);
    }
}
