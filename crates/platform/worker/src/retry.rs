//! Decides when to retry a failed attempt, and when to send a record to its failure destination instead.

use std::time::Duration;

use levada_broker::DropReason;
use levada_host::delivery::DeliveryError;
use tokio::time::{Instant, sleep, timeout};

use crate::commit::Settled;

/// The fraction by which a delay varies, so that workers that fail together do not retry together.
const JITTER: f64 = 0.15;

/// Exponential backoff, with optional limits on the number of retries and on a record's age.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    first: Duration,
    max: Duration,
    has_jitter: bool,
    retries_max: Option<u32>,
    age_max: Option<Duration>,
}

/// The failed attempts to deliver a record.
#[derive(Clone, Copy, Debug)]
pub struct Failures {
    /// The number of failed attempts.
    pub count: u32,
    /// The record's age.
    pub age: Duration,
    /// Whether the last error rules out a retry.
    pub is_permanent: bool,
    /// The delay that the target requested.
    pub retry_after: Option<Duration>,
}

impl Failures {
    /// Failed deliveries, the last of which ended with `error`.
    pub fn from_error(count: u32, age: Duration, error: &DeliveryError) -> Self {
        Self {
            count,
            age,
            is_permanent: error.is_permanent(),
            retry_after: error.retry_after(),
        }
    }

    /// Retryable failures of an operation other than a delivery.
    pub const fn new(count: u32, age: Duration) -> Self {
        Self {
            count,
            age,
            is_permanent: false,
            retry_after: None,
        }
    }
}

/// What a source does with a record after an attempt.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub enum Disposition {
    /// It removes the record.
    Settled(Settled),
    /// It retains the record.
    RetryAfter(Duration),
}

impl RetryPolicy {
    /// Unlimited retries, with delays that double from `first` up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            has_jitter: true,
            retries_max: None,
            age_max: None,
        }
    }

    /// Uses exact delays.
    #[must_use]
    pub const fn without_jitter(self) -> Self {
        Self {
            has_jitter: false,
            ..self
        }
    }

    /// Limits the attempts after the first.
    #[must_use]
    pub const fn with_retries(self, retries_max: Option<u32>) -> Self {
        Self {
            retries_max,
            ..self
        }
    }

    /// Limits the age at which an attempt can start.
    #[must_use]
    pub const fn with_age(self, age_max: Duration) -> Self {
        Self {
            age_max: Some(age_max),
            ..self
        }
    }

    /// The delay after this many consecutive failures, regardless of the limits.
    pub fn delay(self, failures: u32) -> Duration {
        let delay = self
            .first
            .saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1)))
            .min(self.max);
        if self.has_jitter {
            delay.mul_f64(1.0 + rand::random_range(-JITTER..JITTER))
        } else {
            delay
        }
    }

    fn time_left(self, age: Duration) -> Duration {
        self.age_max
            .map_or(Duration::MAX, |max| max.saturating_sub(age))
    }

    /// The delay before the next attempt. Unless the target requested it, it ends no later than the maximum age.
    ///
    /// # Errors
    /// There must be no further attempt.
    pub fn next(self, failures: Failures) -> Result<Duration, DropReason> {
        let left = self.time_left(failures.age);
        if failures.is_permanent {
            Err(DropReason::Rejected)
        } else if self.retries_max.is_some_and(|max| failures.count > max) {
            Err(DropReason::RetriesExhausted)
        } else if left.is_zero() {
            Err(DropReason::Expired)
        } else {
            Ok(self
                .delay(failures.count)
                .min(left)
                .max(failures.retry_after.unwrap_or_default()))
        }
    }

    /// Schedules a retry, or calls `dead_letter`. If that fails to settle the record, the source retains it beyond the limits.
    pub async fn retry_or_dead_letter<F: Future<Output = Option<Settled>>>(
        self,
        failures: Failures,
        dead_letter: impl FnOnce(DropReason) -> F,
    ) -> Disposition {
        match self.next(failures) {
            Ok(delay) => Disposition::RetryAfter(delay),
            Err(reason) => dead_letter(reason).await.map_or_else(
                || Disposition::RetryAfter(self.delay(failures.count)),
                Disposition::Settled,
            ),
        }
    }

    /// Sends items, and resends those with a retryable error until a limit is reached or `stop` completes. Returns the last
    /// result of each item. Nothing is resent before a delay that the target requested has elapsed.
    pub async fn run_each<I: Clone, T, F: Future<Output = Vec<Result<T, DeliveryError>>>>(
        self,
        items: &[I],
        send: impl Fn(Vec<I>) -> F,
        is_retryable: impl Fn(&DeliveryError) -> bool,
        stop: impl Future<Output = ()>,
    ) -> Vec<Result<T, DeliveryError>> {
        let (mut results, since, mut stop) = (
            send(items.to_vec()).await,
            Instant::now(),
            std::pin::pin!(stop),
        );
        for count in 1.. {
            let failed: Vec<_> = (0..results.len())
                .filter(|index| results[*index].as_ref().is_err_and(&is_retryable))
                .collect();
            let errors = failed
                .iter()
                .filter_map(|index| results[*index].as_ref().err());
            let Some(error) = errors.max_by_key(|error| error.retry_after()) else {
                break;
            };
            let age = since.elapsed();
            let Ok(delay) = self.next(Failures {
                is_permanent: false,
                ..Failures::from_error(count, age, error)
            }) else {
                break;
            };
            let left = self.time_left(age);
            if timeout(delay.min(left), &mut stop).await.is_ok() || delay > left {
                break;
            }
            let retried = send(failed.iter().map(|index| items[*index].clone()).collect()).await;
            for (index, result) in failed.into_iter().zip(retried) {
                results[index] = result;
            }
        }
        results
    }

    /// Repeats an operation in this task. The age counts from the first failure.
    ///
    /// # Errors
    /// The last error, once it is not retryable or a limit is reached.
    pub async fn run<T, E, F: Future<Output = Result<T, E>>>(
        self,
        mut attempt: impl FnMut() -> F,
        is_retryable: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        let (mut count, mut since) = (0_u32, None);
        loop {
            let error = match attempt().await {
                Ok(output) => return Ok(output),
                Err(error) => error,
            };
            count = count.saturating_add(1);
            let failures = Failures {
                count,
                age: since.get_or_insert_with(Instant::now).elapsed(),
                is_permanent: !is_retryable(&error),
                retry_after: None,
            };
            let delay = self.next(failures).map_err(|_| error)?;
            sleep(delay).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const POLICY: RetryPolicy = RetryPolicy::new(SECOND, Duration::from_secs(3))
        .without_jitter()
        .with_retries(Some(3))
        .with_age(Duration::from_secs(10));

    #[test]
    fn delays_grow_until_a_limit_is_reached() {
        let next = |(count, age)| {
            POLICY
                .next(Failures::new(count, SECOND * age))
                .map(|delay| delay.as_secs())
        };
        assert_eq!(
            [(1, 0), (2, 0), (3, 0), (3, 9), (3, 10), (4, 0)].map(next),
            [
                Ok(1),
                Ok(2),
                Ok(3),
                Ok(1),
                Err(DropReason::Expired),
                Err(DropReason::RetriesExhausted)
            ]
        );
    }

    #[tokio::test]
    async fn record_is_retained_until_its_failure_destination_accepts_it() {
        let failures = Failures::new(9, SECOND * 99);
        assert!(
            matches!(POLICY.retry_or_dead_letter(failures, async |_| None).await, Disposition::RetryAfter(delay) if delay == SECOND * 3)
        );
        assert!(matches!(
            POLICY
                .retry_or_dead_letter(failures, async |_| Some(Settled::confirmed()))
                .await,
            Disposition::Settled(_)
        ));
    }

    #[tokio::test(start_paused = true)]
    async fn exhausted_retries_return_the_last_error() {
        for (permanent, expected) in [(2, 2), (9, 4)] {
            let mut errors = 1..;
            let result = POLICY.run(
                || std::future::ready(Err::<(), _>(errors.next().unwrap())),
                |error| *error != permanent,
            );
            assert_eq!(result.await, Err(expected));
        }
    }
}
