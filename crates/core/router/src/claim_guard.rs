//! The guard that releases claimed messages unless they are delivered to a consumer (ADR 84).
//!
//! A proposal queue creates the guard as soon as it knows the result of a receive, and returns it with that result.
//! Dropping a future, a channel or a response anywhere on the way to the consumer therefore releases the messages.

use std::time::Duration;

use levada_engine::proto::{ClaimResolution, Outcome, ReceiptRef, Resolution, outcome};
use tokio::sync::oneshot;

use crate::resolver::{ClaimReport, Resolver};

/// How long a receive with a visibility timeout of 0 waits for its confirmation to be applied.
const RECEIVE_CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Guards the messages that one receive has claimed. Dropping the guard makes them visible again, without increasing
/// their receive count.
#[derive(Default)]
#[must_use = "dropping the guard releases its messages"]
pub struct ClaimGuard(Option<(Resolver, ClaimReport)>);

impl ClaimGuard {
    /// Guards the claims in an outcome, if it has any.
    pub(crate) fn new(resolver: &Resolver, outcome: &Outcome) -> Self {
        let received = match &outcome.kind {
            Some(outcome::Kind::Receive(received)) if !received.claimed.is_empty() => received,
            _ => return Self::default(),
        };
        let claims = received.claimed.iter().map(|claimed| ClaimResolution {
            receipt: Some(ReceiptRef {
                position: claimed.position,
                generation: match claimed.log {
                    0 => claimed.receive_count,
                    _ => claimed.generation,
                },
                log: claimed.log,
            }),
            hold: claimed.hold,
            resolution: Resolution::Release.into(),
        });
        let report = ClaimReport {
            queue: received.queue,
            claims: claims.collect(),
        };
        Self(Some((resolver.clone(), report)))
    }

    /// Confirms that the messages were delivered, so that they count as received. Call this as late as possible: after
    /// the last operation that can fail or be cancelled before the consumer has the messages.
    ///
    /// It normally returns immediately. If a claim with a visibility timeout of 0 was extended by a hold, it waits
    /// until the hold has ended, so that the consumer's next receive finds the message.
    pub async fn confirm(mut self) {
        let Some((resolver, mut report)) = self.0.take() else {
            return;
        };
        report.set_resolution(Resolution::Confirm);
        let mut holds = report.claims.iter().filter_map(|claim| claim.hold);
        if !holds.any(|hold| hold.has_zero_timeout()) {
            return resolver.report(report, None);
        }
        let (sender, applied) = oneshot::channel();
        resolver.report(report, Some(sender));
        // After the timeout, the confirmation is still retried.
        let _ = Box::pin(tokio::time::timeout(RECEIVE_CONFIRMATION_TIMEOUT, applied)).await;
    }

    /// Resolves one claim immediately, and removes it from the guard. `log` is the shard's log for a queue on a stream,
    /// and otherwise 0.
    pub fn resolve(&mut self, log: u64, position: u64, resolution: Resolution) {
        let Some((resolver, rest)) = &mut self.0 else {
            return;
        };
        let selected = rest.claims.extract_if(.., |claim| {
            claim
                .receipt
                .is_some_and(|r| (r.log, r.position) == (log, position))
        });
        let mut report = ClaimReport {
            claims: selected.collect(),
            queue: rest.queue,
        };
        report.set_resolution(resolution);
        resolver.report(report, None);
    }
}

impl Drop for ClaimGuard {
    fn drop(&mut self) {
        if let Some((resolver, report)) = self.0.take() {
            resolver.report(report, None);
        }
    }
}
