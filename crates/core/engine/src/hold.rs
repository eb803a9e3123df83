//! Holds: if a short claim is a message's last before dead-lettering, it is extended until the receiving node confirms
//! or denies that the message reached a consumer.
//!
//! Without a hold, the visibility timeout of an undelivered message could expire during an election. The next receive
//! would then dead-letter the message before the node could release its claim (ADR 84). A hold only postpones the end
//! of the claim: the receive's outcome includes the requested end, and `ResolveClaims` restores it.

use levada_types::Timestamp;

use crate::format::Format;
use crate::proto::Hold;

/// The duration to which a message's last claim before dead-lettering is extended. It exceeds a request's timeout.
/// Service workers claim messages for this long, so their claims need no extension.
const CLAIM_HOLD_MS: u64 = 15_000;

impl Hold {
    /// The hold for a claim that is created at `at` and reaches the message's receive limit. `None` if the claim
    /// already lasts as long as a hold, or if the data format has no holds.
    pub(crate) fn for_last_claim(
        format: Format,
        at: Timestamp,
        visible_at: Timestamp,
    ) -> Option<Self> {
        let until = at.plus_millis(CLAIM_HOLD_MS);
        (format.has_claim_releases() && visible_at < until).then(|| Self {
            visible_at: visible_at.as_millis(),
            until: until.as_millis(),
        })
    }

    /// When a claim expires: at the end of its extension (`hold`) if it has one, and otherwise at `visible_at`.
    pub(crate) fn claim_end(hold: Option<Self>, visible_at: Timestamp) -> Timestamp {
        hold.map_or(visible_at, |hold| Timestamp::from_millis(hold.until))
    }

    /// Removes the hold from a claim that lasts until `end`, and returns the end that the receive requested. Returns
    /// `end` if the visibility timeout has been changed since.
    pub(crate) fn end_without_hold(hold: Option<Self>, end: Timestamp) -> Timestamp {
        hold.filter(|hold| hold.until == end.as_millis())
            .map_or(end, |hold| Timestamp::from_millis(hold.visible_at).min(end))
    }

    /// Whether the receive requested a visibility timeout of 0.
    pub const fn has_zero_timeout(&self) -> bool {
        self.until.saturating_sub(self.visible_at) >= CLAIM_HOLD_MS
    }
}
