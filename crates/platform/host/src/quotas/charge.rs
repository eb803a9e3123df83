//! Charges a delivery to the storage quota of its target's owner.
//!
//! [`Host::deliver`](crate::Host::deliver) attaches a [`Charge`] to the caller, and the target applies it to the bytes that it
//! stores. A sender never states the size of a delivery. It can only pass on the [`Credit`] of the record's source.

use std::sync::{Mutex, PoisonError};

use levada_broker::Queue;
use levada_engine::proto::Record;
use levada_types::AccountId;

use super::enforcer::{Quotas, Reservation};
use super::error::QuotaExceeded;
use super::ledger::Ceiling;

/// The storage that a delivery frees or has reserved. The default is none: the record is a copy. A credit is valid only within
/// its account, and for one record.
#[derive(Clone, Copy, Debug, Default)]
pub struct Credit {
    account: Option<AccountId>,
    bytes: usize,
}

impl Credit {
    /// For a message that is deleted from `queue` after the delivery.
    pub fn of_message(queue: &Queue, message: &Record) -> Self {
        Self::of_payload(queue.account, &message.payload)
    }

    /// For a stored payload of `account` that is deleted after the delivery.
    pub const fn of_payload(account: AccountId, stored: &[u8]) -> Self {
        Self {
            account: Some(account),
            bytes: stored.len(),
        }
    }

    /// For a copy that is part of a [`Reservation`].
    pub const fn reserved(account: AccountId) -> Self {
        Self {
            account: Some(account),
            bytes: usize::MAX,
        }
    }

    /// For one of several records that replace a message. It is charged in full, because a failure of another record leaves the
    /// message in its source, but it can use the overdraft.
    pub const fn partial(self) -> Self {
        Self { bytes: 0, ..self }
    }

    /// Adds bytes that the delivery path itself has added to the record.
    pub(crate) const fn plus(self, bytes: usize) -> Self {
        Self {
            bytes: self.bytes.saturating_add(bytes),
            ..self
        }
    }
}

/// For one record that replaces several messages of a source.
impl std::iter::Sum for Credit {
    fn sum<I: Iterator<Item = Self>>(credits: I) -> Self {
        credits
            .reduce(|sum, credit| sum.plus(credit.bytes))
            .unwrap_or_default()
    }
}

/// The state of one delivery to an account with a storage quota. Its bytes stay reserved until it is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    ceiling: Ceiling,
    is_move: bool,
    /// The unused credit, and the reservations for the rest.
    state: Mutex<(usize, Vec<Reservation>)>,
}

impl Charge {
    pub(crate) fn new(owner: AccountId, credit: Credit, may_overdraw: bool) -> Self {
        let is_move = credit.account == Some(owner);
        Self {
            ceiling: if may_overdraw || is_move {
                Ceiling::Overdraft
            } else {
                Ceiling::Quota
            },
            is_move,
            state: Mutex::new((if is_move { credit.bytes } else { 0 }, Vec::new())),
        }
    }

    pub(super) async fn add(
        &self,
        quotas: &Quotas,
        owner: AccountId,
        bytes: usize,
    ) -> Result<(), QuotaExceeded> {
        let state = || self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let growth = {
            let credit = &mut state().0;
            let covered = bytes.min(*credit);
            *credit -= covered;
            bytes - covered
        };
        if growth > 0 || !self.is_move {
            let reservation = quotas.reserve_below(owner, growth, self.ceiling).await?;
            state().1.push(reservation);
        }
        Ok(())
    }
}
