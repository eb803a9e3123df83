//! A worker, which takes a subscription's messages out of its delivery queue and sends them to its endpoint.
//!
//! There is one worker for each subscription and queue partition that this node leads. The backlog stays in the queue:
//! a worker claims only a few messages, and almost none while the endpoint is failing. A dead endpoint therefore costs
//! one attempt per second and one socket, regardless of its backlog.

mod flow_control;

use std::convert::Infallible;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use levada_outbound::in_doubt::InDoubtFlag;
use levada_outbound::{EndpointHealth, Report, Verdict};
use levada_types::RateLimiter;
use levada_types::clock::Clock;
use levada_worker::{ConfigSource, RetryPolicy};
use thiserror::Error;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use self::flow_control::FlowControl;
use crate::deliver::schedule::{AttemptHistory, GiveUp, NextAction, Schedule};
use crate::deliver::stats::DeliveryStats;
use crate::limits::{
    CLAIM_MESSAGES_MAX, CLAIM_RENEWAL_INTERVAL, DELIVERY_TIMEOUT, IN_FLIGHT_MAX, INBOX_RETRY_DELAY,
    SETTLE_ATTEMPTS_MAX, SHUTDOWN_GRACE,
};

/// A request to the delivery queue failed, for example because it has no leader now.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("delivery queue error: {0}")]
pub(super) struct InboxError(pub String);

/// A message that was claimed.
#[derive(Clone, Debug)]
pub(super) struct Claimed<C, M> {
    /// Identifies the claim.
    pub claim: C,
    /// The number of times that the message was claimed, including this time.
    pub attempt: u32,
    /// When the message was first claimed.
    pub first_claimed_at: SystemTime,
    /// When the message was published.
    pub published_at: SystemTime,
    /// The message.
    pub message: M,
}

/// The claimed messages, or why none can be claimed.
pub(super) type ClaimResult<C, M> = Result<Vec<Claimed<C, M>>, InboxError>;

/// A subscription's delivery queue, or one partition of it.
///
/// A claim hides a message for at least [`CLAIM_TIME_MIN`], and is renewed while the message is in flight. When a claim
/// expires, the message can be claimed again with the next attempt number.
///
/// [`CLAIM_TIME_MIN`]: crate::limits::CLAIM_TIME_MIN
pub(super) trait Inbox: Send + Sync + 'static {
    /// Identifies a claim.
    type Claim: Clone + Send + Sync + 'static;
    /// The message that is delivered.
    type Message: Send + Sync + 'static;

    /// Claims up to `max` messages. Waits for a message, or returns none after a few seconds. The future is dropped
    /// when the worker stops, and then releases its claims.
    fn claim(
        &self,
        max: usize,
    ) -> impl Future<Output = ClaimResult<Self::Claim, Self::Message>> + Send;

    /// Renews the claim of a message in flight, so that no other worker takes the message.
    fn renew(&self, claim: &Self::Claim) -> impl Future<Output = Result<(), InboxError>> + Send;

    /// Decrements the attempt count of a message that was not sent. The message stays claimed.
    fn revert_attempt(&self, claim: &Self::Claim);

    /// Deletes a delivered message.
    fn complete(
        &self,
        claim: &Self::Claim,
        report: &Report,
    ) -> impl Future<Output = Result<(), InboxError>> + Send;

    /// Hides a message until it is retried after `delay`.
    fn retry_later(
        &self,
        claim: &Self::Claim,
        delay: Duration,
        report: &Report,
    ) -> impl Future<Output = Result<(), InboxError>> + Send;

    /// Abandons a delivery: moves the message to the subscription's dead-letter queue, or deletes it.
    fn give_up(
        &self,
        claim: &Self::Claim,
        why: GiveUp,
        report: &Report,
    ) -> impl Future<Output = Result<(), InboxError>> + Send;
}

/// Sends messages to their endpoints.
pub(super) trait Transport: Send + Sync + 'static {
    /// The message that is delivered.
    type Message: Send + Sync + 'static;

    /// Makes one delivery attempt. The implementation enforces its own timeout, and the future may be dropped at any
    /// time.
    fn deliver(
        &self,
        message: &Self::Message,
        health: EndpointHealth,
    ) -> impl Future<Output = Report> + Send;
}

/// The settings of one subscription. When they change, the worker is stopped and a new one started.
#[derive(Clone, Copy, Debug)]
pub(super) struct WorkerSettings {
    /// Decides when messages are retried.
    pub schedule: Schedule,
    /// `maxReceivesPerSecond`, divided by the number of the queue's partitions.
    pub receives_per_second: Option<NonZeroU32>,
    /// Limit of attempts in flight; at most [`IN_FLIGHT_MAX`].
    pub in_flight_max: usize,
}

impl WorkerSettings {
    /// Settings with this schedule and defaults for the rest.
    pub(super) fn new(schedule: Schedule) -> Self {
        Self {
            schedule,
            receives_per_second: None,
            in_flight_max: IN_FLIGHT_MAX,
        }
    }
}

/// Stops a worker. Its inbox reloads the subscription before each claim, and cancels the token if the settings changed.
struct UntilCancelled(CancellationToken);

impl ConfigSource for UntilCancelled {
    type Config = ();

    fn current(&self) -> Option<()> {
        (!self.0.is_cancelled()).then_some(())
    }

    async fn changed(&self, (): &()) {
        self.0.cancelled().await;
    }
}

/// Delivers until `stop` is cancelled. It then stops claiming, and gives attempts in flight [`SHUTDOWN_GRACE`] to
/// finish, and the same time again to release unfinished messages for the next leader. A message that cannot be
/// released stays hidden until its claim expires.
pub(super) async fn run<I, C>(
    inbox: Arc<I>,
    transport: Arc<C>,
    settings: WorkerSettings,
    clock: Clock,
    status: Arc<DeliveryStats>,
    stop: CancellationToken,
) where
    I: Inbox,
    C: Transport<Message = I::Message>,
{
    let now = Instant::now();
    let mut worker = Worker {
        inbox,
        transport,
        schedule: settings.schedule,
        clock,
        status,
        limiter: settings
            .receives_per_second
            .map(|rate| receive_limiter(rate.get().into(), now)),
        flow_control: FlowControl::new(settings.in_flight_max, now),
        attempts: JoinSet::new(),
        abandon: CancellationToken::new(),
    };
    // Do not use the shared shutdown signal: `read` claims messages, so the worker must end through `stop` and then
    // release them.
    let _ = levada_worker::run(
        &levada_worker::Shutdown::default(),
        &UntilCancelled(stop),
        &mut worker,
    )
    .await;
    worker.finish().await;
}

/// Enforces `maxReceivesPerSecond`. The burst is a tenth of the rate, but a new worker starts with one token.
fn receive_limiter(per_second: u64, now: Instant) -> RateLimiter {
    let burst = per_second / 10;
    let limiter = RateLimiter::new(per_second, burst, now);
    limiter.spend(burst.saturating_sub(1), now);
    limiter
}

struct Worker<I, C> {
    inbox: Arc<I>,
    transport: Arc<C>,
    schedule: Schedule,
    clock: Clock,
    status: Arc<DeliveryStats>,
    limiter: Option<RateLimiter>,
    flow_control: FlowControl,
    attempts: JoinSet<AttemptOutcome>,
    abandon: CancellationToken,
}

impl<I: Inbox, C: Transport<Message = I::Message>> levada_worker::Worker<()> for Worker<I, C> {
    type Batch = ();
    type Error = InboxError;
    const RETRY: RetryPolicy = RetryPolicy::new(INBOX_RETRY_DELAY, INBOX_RETRY_DELAY);

    async fn read(&mut self, (): &()) -> Result<(), InboxError> {
        let (inbox, max) = (Arc::clone(&self.inbox), self.wait_for_capacity().await);
        let mut claim = std::pin::pin!(inbox.claim(max));
        let claimed = loop {
            tokio::select! {
                biased;
                Some(ended) = self.attempts.join_next() => self.record(ended),
                claimed = &mut claim => break claimed,
            }
        };
        let count = claimed.as_ref().map_or(0, Vec::len);
        if let Some(limiter) = &self.limiter {
            limiter.refund(max.saturating_sub(count) as u64);
        }
        // Start the attempts here rather than in `deliver`, because the worker loop may discard the result of `read`.
        claimed?
            .into_iter()
            .for_each(|claimed| self.start_attempt(claimed));
        Ok(())
    }

    async fn deliver(&mut self, (): &(), (): ()) -> Result<(), InboxError> {
        Ok(())
    }

    async fn report(&mut self, (): &(), error: InboxError) -> Result<(), InboxError> {
        debug!(%error, "failed to receive messages from the delivery queue");
        Ok(())
    }
}

impl<I: Inbox, C: Transport<Message = I::Message>> Worker<I, C> {
    /// Waits until the concurrency and rate limits allow a claim, and returns its size.
    async fn wait_for_capacity(&mut self) -> usize {
        loop {
            let now = Instant::now();
            let free = self
                .flow_control
                .window()
                .saturating_sub(self.attempts.len());
            let resume_at = match self.flow_control.paused_until(now) {
                _ if free == 0 => now,
                Some(at) => at,
                None => {
                    let max = free.min(CLAIM_MESSAGES_MAX);
                    let Some(limiter) = &self.limiter else {
                        return max;
                    };
                    let Some(delay) = limiter.delay(now) else {
                        let granted = limiter.available(now).clamp(1, max as u64);
                        limiter.spend(granted, now);
                        return granted as usize;
                    };
                    now + delay
                }
            };
            tokio::select! {
                biased;
                Some(ended) = self.attempts.join_next() => self.record(ended),
                () = tokio::time::sleep_until(resume_at), if free > 0 => {}
            }
        }
    }

    fn start_attempt(&mut self, claimed: Claimed<I::Claim, I::Message>) {
        let attempt = Attempt {
            inbox: Arc::clone(&self.inbox),
            transport: Arc::clone(&self.transport),
            clock: self.clock.clone(),
            status: Arc::clone(&self.status),
            schedule: self.schedule,
            health: self.flow_control.health(),
            abandon: self.abandon.clone(),
            claimed,
        };
        self.attempts.spawn(attempt.run());
    }

    fn record(&mut self, ended: Result<AttemptOutcome, JoinError>) {
        // An attempt that panicked has recorded no outcome, so its claim will expire.
        let ended = ended.unwrap_or_else(|error| {
            warn!(%error, "a delivery task panicked or was cancelled; the message will be retried");
            AttemptOutcome {
                verdict: Verdict::Retry,
                wait: None,
            }
        });
        let now = Instant::now();
        self.flow_control.record(ended.verdict, now);
        // The endpoint's `Retry-After` applies to all messages.
        if let Some(wait) = ended.wait {
            self.flow_control.pause(now + wait);
        }
    }

    async fn finish(&mut self) {
        if self.wait_for_attempts().await {
            return;
        }
        self.abandon.cancel();
        // A second grace period, to release the messages.
        if !self.wait_for_attempts().await {
            self.attempts.shutdown().await;
        }
    }

    async fn wait_for_attempts(&mut self) -> bool {
        let ended = async { while self.attempts.join_next().await.is_some() {} };
        tokio::time::timeout(SHUTDOWN_GRACE, ended).await.is_ok()
    }
}

/// The result of an attempt, as input to flow control.
struct AttemptOutcome {
    verdict: Verdict,
    wait: Option<Duration>,
}

/// One delivery attempt, which records its outcome in the delivery queue.
struct Attempt<I: Inbox, C> {
    inbox: Arc<I>,
    transport: Arc<C>,
    clock: Clock,
    status: Arc<DeliveryStats>,
    schedule: Schedule,
    health: EndpointHealth,
    abandon: CancellationToken,
    claimed: Claimed<I::Claim, I::Message>,
}

impl<I, C> Attempt<I, C>
where
    I: Inbox,
    C: Transport<Message = I::Message>,
{
    async fn run(self) -> AttemptOutcome {
        let _counted = InFlightGuard::new(&self.status);
        let in_doubt = InDoubtFlag::default();
        let delivery = in_doubt.scope(self.transport.deliver(&self.claimed.message, self.health));
        let report = tokio::select! {
            biased;
            report = tokio::time::timeout(DELIVERY_TIMEOUT, delivery) => Some(report),
            () = self.abandon.cancelled() => None,
            never = self.renew_claim() => match never {},
        };
        let Some(report) = report else {
            if !in_doubt.is_set() {
                self.inbox.revert_attempt(&self.claimed.claim);
            }
            let next = self.schedule.after_shutdown(in_doubt.is_set());
            self.settle(next, &Report::not_tried("the node is shutting down"))
                .await;
            return AttemptOutcome {
                verdict: Verdict::NotTried,
                wait: None,
            };
        };
        let report = report.unwrap_or_else(|_| Report::retry(None, "the delivery timed out"));
        let report = in_doubt.adjust_report(report);
        if report.verdict == Verdict::NotTried {
            self.inbox.revert_attempt(&self.claimed.claim);
        }
        let history = AttemptHistory {
            attempts: self.claimed.attempt,
            since_first: self.clock.since(self.claimed.first_claimed_at),
        };
        let next = self.schedule.next(history, &report);
        let dwell = self.clock.since(self.claimed.published_at);
        self.status.record(&report, next, dwell, self.clock.now());
        self.settle(next, &report).await;
        AttemptOutcome {
            verdict: report.verdict,
            wait: report.wait,
        }
    }

    /// Renews the claim while the attempt runs. If it expired, another worker would also send the message.
    async fn renew_claim(&self) -> Infallible {
        loop {
            tokio::time::sleep(CLAIM_RENEWAL_INTERVAL).await;
            if let Err(error) = self.inbox.renew(&self.claimed.claim).await {
                debug!(%error, "failed to extend the visibility timeout of an in-flight delivery");
            }
        }
    }

    /// Reports the outcome to the inbox. If that fails, the claim expires and the message is retried, even if it was
    /// delivered.
    async fn settle(&self, next: NextAction, report: &Report) {
        let claim = &self.claimed.claim;
        let mut pause = INBOX_RETRY_DELAY / 10;
        for _ in 0..SETTLE_ATTEMPTS_MAX {
            let result = match next {
                NextAction::Done => self.inbox.complete(claim, report).await,
                NextAction::Later(delay) => self.inbox.retry_later(claim, delay, report).await,
                NextAction::GiveUp(why) => self.inbox.give_up(claim, why, report).await,
            };
            let Err(error) = result else { return };
            debug!(%error, "failed to record a delivery result in the delivery queue");
            tokio::select! {
                () = tokio::time::sleep(pause) => pause *= 2,
                () = self.abandon.cancelled() => return,
            }
        }
    }
}

/// Counts an attempt as in flight until it is dropped, however the attempt ends.
struct InFlightGuard<'a>(&'a DeliveryStats);

impl<'a> InFlightGuard<'a> {
    fn new(status: &'a DeliveryStats) -> Self {
        status.start_attempt();
        Self(status)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.end_attempt();
    }
}

#[cfg(test)]
mod tests;
