//! Holds: a short claim whose expiry would create a dead letter is extended until its node reports whether it was
//! delivered.
//!
//! Without a hold, a visibility timeout could expire during an election, and the next receive would move the message to
//! the dead-letter queue before its release arrived (ADR 84). A hold only postpones the end of the claim: the receive
//! returns the requested end, and `ResolveClaims` restores it.

use levada_types::Timestamp;

use crate::format::Format;
use crate::proto::Hold;

/// The duration of a hold, which exceeds a request's timeout. Workers lease messages for this long, so they need no holds.
const HOLD_MS: u64 = 15_000;

impl Hold {
    /// The hold for a claim that is created at `at` and reaches the message's receive limit.
    pub(crate) fn for_last_claim(
        format: Format,
        at: Timestamp,
        visible_at: Timestamp,
    ) -> Option<Self> {
        let until = at.plus_millis(HOLD_MS);
        (format.has_releases() && visible_at < until).then(|| Self {
            visible_at: visible_at.as_millis(),
            until: until.as_millis(),
        })
    }

    /// When a claim with an optional hold ends.
    pub(crate) fn claim_end(hold: Option<Self>, visible_at: Timestamp) -> Timestamp {
        hold.map_or(visible_at, |hold| Timestamp::from_millis(hold.until))
    }

    /// Ends the hold of a claim that lasts until `end`, and returns its new end. Preserves a changed visibility
    /// timeout.
    pub(crate) fn lift(hold: Option<Self>, end: Timestamp) -> Timestamp {
        hold.filter(|hold| hold.until == end.as_millis())
            .map_or(end, |hold| Timestamp::from_millis(hold.visible_at).min(end))
    }

    /// Whether the receive requested a visibility timeout of 0.
    pub const fn has_zero_timeout(&self) -> bool {
        self.until.saturating_sub(self.visible_at) >= HOLD_MS
    }
}
