//! A receive that waits for its first message. It alternates between trying to claim in each partition and waiting for
//! a wake-up.
//!
//! While it waits, a poll registers its receive command as a pending receive. A send through this node adds that
//! command to its own proposal, so that one log entry stores and claims the message (ADR 71).

use std::pin::pin;
use std::time::Duration;

use futures::future::OptionFuture;
use levada_router::{PendingReceive, RouteError};
use tokio::time::{Instant, timeout_at};

use super::guarded_receive::GuardedReceive;
use super::messages::{Source, next_late_claim};
use crate::broker::Queues;
use crate::model::ReceiveOptions;

/// How long a long poll on several partitions trusts local replicas that appear empty. Replicas may lag, so the poll
/// then queries the leaders.
const QUERY_LEADERS_AFTER: Duration = Duration::from_millis(250);

/// The reason why a poll stopped waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WakeReason {
    Woken,
    TimedOut,
    LateClaim,
    PendingReceive,
}

impl Queues {
    pub(super) async fn long_poll(
        &self,
        source: &dyn Source,
        options: &ReceiveOptions,
    ) -> Result<GuardedReceive, RouteError> {
        let deadline = Instant::now() + Duration::from_millis(options.wait_ms);
        let may_defer = options.attempt.is_none() && source.partition_set().partitions.len() > 1;
        let mut query_at =
            Some(Instant::now() + QUERY_LEADERS_AFTER).filter(|at| may_defer && *at < deadline);
        let mut skip_empty = query_at.is_some();
        let id = source.partition_set().id;
        let mut parked = self.router.waiters().park(id);
        let mut late = Vec::new();
        let claims = self.router.pending_receives();
        let ticket = claims.issue_ticket(id);
        loop {
            let partition_set = &source.partition_set();
            self.watch_remote_partitions(partition_set)?;
            // Register for wake-ups before claiming, so that none is missed between the claim and the wait.
            let mut notified = pin!(parked.notify.notified());
            notified.as_mut().enable();
            parked.is_claiming = true;
            let pass = self.claim(source, partition_set, options, skip_empty, &mut late);
            let mut messages = pass.await?;
            if !messages.is_empty() {
                return Ok(messages);
            }
            parked.is_claiming = false;

            let woken = timeout_at(query_at.unwrap_or(deadline), notified);

            // Register a pending receive, with two exceptions. A claim in `late` may still return messages, and a poll
            // can return those of only one claim. The result of a receive with an attempt ID must be repeatable.
            let mut pending = (late.is_empty() && options.attempt.is_none()).then(|| {
                let command = self.claim_command(id, partition_set.version, options);
                claims.offer(
                    ticket,
                    command,
                    options.messages_max,
                    &partition_set.partitions,
                )
            });
            let completed = OptionFuture::from(pending.as_mut().map(PendingReceive::completed));
            let event = tokio::select! {
                woken = woken => woken.map_or(WakeReason::TimedOut, |()| WakeReason::Woken),
                (partition, outcome) = next_late_claim(&mut late) => {
                    if let Ok(outcome) = outcome {
                        messages = GuardedReceive::new(partition, outcome);
                    }
                    self.router.waiters().wake_another(id);
                    WakeReason::LateClaim
                }
                Some(()) = completed => WakeReason::PendingReceive,
            };
            if let Some(claim) = pending
                && let Some(partition) = claim.withdraw()
            {
                if event == WakeReason::Woken {
                    self.router.waiters().wake_another(id);
                }
                messages = GuardedReceive::new(partition, claim.outcome().await);
            }
            if !messages.is_empty() {
                return Ok(messages);
            }
            let has_expired = event == WakeReason::TimedOut && query_at.take().is_none();
            if has_expired || self.router.is_shutting_down() || self.router.catalog().is_deleted(id)
            {
                // The in-flight limit is not an error for a long poll, which is woken when there is capacity again.
                return Ok(GuardedReceive::default());
            }
            // The poll ignores wake-ups for a partition that has a claim in `late`. After that claim completes, or
            // after a timeout, the next pass must therefore try every partition.
            skip_empty = !matches!(event, WakeReason::LateClaim | WakeReason::TimedOut);
        }
    }
}
