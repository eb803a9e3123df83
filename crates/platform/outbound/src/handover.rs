//! Tracks whether an endpoint may have a message although it has not confirmed it.
//!
//! That is in doubt from the first byte that is sent until the answer was read, whatever ends the attempt in between:
//! silence, a broken connection, a node that stops. Senders report both moments here; `schedule.rs` decides what
//! follows. The state is kept outside of the attempt's future, so that it is still there when that is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::report::{Report, Verdict};

tokio::task_local! {
    static CURRENT: Handover;
}

/// The state of one attempt.
#[derive(Clone, Debug, Default)]
pub struct Handover(Arc<AtomicBool>);

impl Handover {
    /// The state of the attempt that this is a part of; a new one outside of an attempt.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Runs a part of the attempt. A request besides the message, such as one for a token, needs a state of its own.
    pub async fn during<F: Future>(&self, part: F) -> F::Output {
        CURRENT.scope(self.clone(), part).await
    }

    /// Whether the endpoint may have the message.
    pub fn is_open(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Corrects the attempt's report: a failure while the message is in doubt is `Unsure`.
    pub fn judge(&self, mut report: Report) -> Report {
        if report.verdict == Verdict::Retry && self.is_open() {
            report.verdict = Verdict::Unsure;
        }
        report
    }

    fn note(is_open: bool) {
        // Outside of an attempt there is nothing to note.
        let _ = CURRENT.try_with(|current| current.0.store(is_open, Ordering::Relaxed));
    }
}

/// Called just before the message is sent: from now on the endpoint may have it.
pub fn begun() {
    Handover::note(true);
}

/// Called when the endpoint has answered, or the message was never sent.
pub fn settled() {
    Handover::note(false);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_left_and_was_not_answered_is_open() {
        let failed = || Report::retry(None, "cut off");
        let handover = Handover::default();
        handover.during(async { begun() }).await;
        assert_eq!(handover.judge(failed()).verdict, Verdict::Unsure);
        let refused = Report::never(Some(400), "");
        assert_eq!(handover.judge(refused.clone()), refused);
        let beside = async {
            settled();
            Handover::default().during(async { begun() }).await;
            assert!(!Handover::current().is_open());
        };
        handover.during(beside).await;
        assert_eq!(handover.judge(failed()), failed());
        // Outside of an attempt nothing is noted, and nothing breaks.
        begun();
        assert!(!Handover::current().is_open());
    }
}
