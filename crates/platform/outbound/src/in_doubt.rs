//! Tracks whether a delivery is in doubt: the endpoint may have received the message without confirming it.
//!
//! A delivery is in doubt from the first byte sent until the response has been read, whether the attempt ends with a
//! timeout, a broken connection or a shutdown. Senders report both events here, and SNS's `schedule.rs` decides when to
//! retry. The flag is stored outside the attempt's future, so that it survives cancellation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::report::{Report, Verdict};

tokio::task_local! {
    static CURRENT: InDoubtFlag;
}

/// Whether one delivery attempt is in doubt.
#[derive(Clone, Debug, Default)]
pub struct InDoubtFlag(Arc<AtomicBool>);

impl InDoubtFlag {
    /// Returns the flag of the current attempt, or a new flag outside an attempt.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Runs a future with this flag as the current one. An auxiliary request, such as one for a token, needs a separate
    /// flag.
    pub async fn scope<F: Future>(&self, future: F) -> F::Output {
        CURRENT.scope(self.clone(), future).await
    }

    /// Whether the endpoint may have the message.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Changes a retryable failure to `InDoubt` if the flag is set.
    pub fn adjust_report(&self, mut report: Report) -> Report {
        if report.verdict == Verdict::Retry && self.is_set() {
            report.verdict = Verdict::InDoubt;
        }
        report
    }

    fn set(is_set: bool) {
        // Does nothing outside an attempt.
        let _ = CURRENT.try_with(|current| current.0.store(is_set, Ordering::Relaxed));
    }
}

/// Marks the current delivery as in doubt. Call it just before sending the message.
pub fn mark_sending() {
    InDoubtFlag::set(true);
}

/// Clears the flag. Call it when the endpoint has responded, or the message was never sent.
pub fn mark_resolved() {
    InDoubtFlag::set(false);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sent_message_without_response_is_in_doubt() {
        let failed = || Report::retry(None, "cut off");
        let in_doubt = InDoubtFlag::default();
        in_doubt.scope(async { mark_sending() }).await;
        assert_eq!(in_doubt.adjust_report(failed()).verdict, Verdict::InDoubt);
        let rejected = Report::permanent_failure(Some(400), "");
        assert_eq!(in_doubt.adjust_report(rejected.clone()), rejected);
        let beside = async {
            mark_resolved();
            InDoubtFlag::default().scope(async { mark_sending() }).await;
            assert!(!InDoubtFlag::current().is_set());
        };
        in_doubt.scope(beside).await;
        assert_eq!(in_doubt.adjust_report(failed()), failed());
        // Outside an attempt, the call has no effect.
        mark_sending();
        assert!(!InDoubtFlag::current().is_set());
    }
}
