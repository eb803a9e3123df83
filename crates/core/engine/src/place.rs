//! The order in which messages, or the groups of a FIFO queue, are served when some of them have been received before.
//!
//! A message that was never received is ordered by its position in the log. One whose claim ended without a delete goes
//! behind all that was sent by then: a message that fails again and again does not delay the others, and it is not
//! starved, because what is ahead of it does not grow.

/// A place in the order of service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    /// Every position up to this one comes first.
    pub(crate) behind: u64,
    /// Orders messages with the same `behind`: rises with each return. 0: never received, or returned by the rules of
    /// the first format.
    pub(crate) turn: u64,
}

impl Place {
    /// The place of a message that was never received.
    pub(crate) fn at(position: u64) -> Self {
        Self {
            behind: position,
            turn: 0,
        }
    }

    /// This place, or that of `position` if this is the default: the first format gives no places.
    pub(crate) fn or_at(self, position: u64) -> Self {
        if self == Self::default() {
            Self::at(position)
        } else {
            self
        }
    }
}

/// Gives places to messages that return from a claim.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Turns {
    /// The turn that was given last.
    pub(crate) last: u64,
}

impl Turns {
    /// The place behind position `behind` and behind all places given before; the default if `behind` is 0.
    pub(crate) fn next(&mut self, behind: u64) -> Place {
        if behind == 0 {
            return Place::default();
        }
        self.last = self.last.saturating_add(1);
        Place {
            behind,
            turn: self.last,
        }
    }
}
