//! The delivery order of messages, or of FIFO groups, when some of them have been received before.
//!
//! A message that was never received is ranked by its log position. A message whose claim ended without a delete is
//! ranked after all messages sent up to then. A repeatedly failing message therefore does not delay the others, and it
//! is not starved, because no later message is ranked ahead of it.

/// A sort key that determines the delivery order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeliveryRank {
    /// The log position after which the message is delivered: all messages up to that position go first.
    pub(crate) after: u64,
    /// Breaks ties between equal values of `after`, and increases with each requeued message. 0 if the message was
    /// never received, or was requeued in data format 1.
    pub(crate) sequence: u64,
}

impl DeliveryRank {
    /// The rank of a message that was never received.
    pub(crate) fn at(position: u64) -> Self {
        Self {
            after: position,
            sequence: 0,
        }
    }

    /// This rank, or the rank of `position` if none was assigned. Data format 1 assigns no ranks.
    pub(crate) fn or_position(self, position: u64) -> Self {
        if self == Self::default() {
            Self::at(position)
        } else {
            self
        }
    }
}

/// Assigns ranks to messages whose claims have ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RankAllocator {
    /// The `sequence` of the most recently assigned `DeliveryRank`.
    pub(crate) last: u64,
}

impl RankAllocator {
    /// A rank that follows position `after` and all previously assigned ranks. Returns the default if `after` is 0.
    pub(crate) fn next(&mut self, after: u64) -> DeliveryRank {
        if after == 0 {
            return DeliveryRank::default();
        }
        self.last = self.last.saturating_add(1);
        DeliveryRank {
            after,
            sequence: self.last,
        }
    }
}
