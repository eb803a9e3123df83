//! The idempotency tokens of recent transactions. A request with a known token is not executed again.

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_types::Timestamp;
use levada_types::limits::TRANSACTION_TOKEN_MS;

use crate::size::{Measure, SHARED_BYTES, StateSize, allocation};
use crate::snapshot::{Reader, RestoreError, Rows, Table, TrackedMap};

/// Maximum number of stored tokens. Beyond it, the oldest is evicted.
const TOKENS_MAX: usize = 65_536;

/// The result of a token lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenStatus {
    /// The token has not been used.
    Unknown,
    /// The token was used for the same request.
    SameRequest,
    /// The token was used for a different request.
    OtherRequest,
}

/// The idempotency tokens of a partition's recent transactions.
#[derive(Default)]
pub(crate) struct Transactions {
    /// By token: the time of the transaction, and the fingerprint of its request.
    by_token: TrackedMap<Bytes, (Timestamp, Bytes)>,
    by_time: BTreeSet<(Timestamp, Bytes)>,
}

impl Transactions {
    /// Evicts expired and excess tokens.
    pub(crate) fn advance_time(&mut self, at: Timestamp) {
        while let Some((done_at, token)) = self.by_time.first() {
            let is_old = done_at.plus_millis(TRANSACTION_TOKEN_MS) <= at;
            if !is_old && self.by_token.len() <= TOKENS_MAX {
                return;
            }
            self.by_token.remove(token);
            self.by_time.pop_first();
        }
    }

    /// Looks up a token for a request with this fingerprint.
    pub(crate) fn lookup(&self, token: &Bytes, fingerprint: &Bytes) -> TokenStatus {
        match self.by_token.get(token) {
            None => TokenStatus::Unknown,
            Some((_, known)) if known == fingerprint => TokenStatus::SameRequest,
            Some(_) => TokenStatus::OtherRequest,
        }
    }

    /// Records a completed transaction.
    pub(crate) fn record_token(&mut self, at: Timestamp, token: &[u8], fingerprint: &[u8]) {
        // Slices of the command would keep its whole log entry in memory.
        let [token, fingerprint] = [token, fingerprint].map(Bytes::copy_from_slice);
        if let Some((before, _)) = self.by_token.insert(token.clone(), (at, fingerprint)) {
            self.by_time.remove(&(before, token.clone()));
        }
        self.by_time.insert((at, token));
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_map(
            Table::Transaction,
            &self.by_token,
            |rows, _, (at, fingerprint)| {
                rows.write((), |w| {
                    w.time(*at);
                    w.bytes(fingerprint);
                });
            },
        );
    }

    /// Loads one idempotency token from a snapshot row of `Table::Transaction`.
    pub(crate) fn load(&mut self, token: &[u8], value: &[u8]) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "transaction");
        let at = r.time()?;
        self.record_token(at, token, r.bytes()?);
        Ok(())
    }
}

impl Measure for Transactions {
    fn size(&self) -> StateSize {
        let Self { by_token, by_time } = self;
        by_token.size()
            + by_time.size()
            + StateSize::of_memory(by_token.len() as u64 * (2 * allocation(16) + SHARED_BYTES))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idempotency_token_expires_after_ten_minutes() {
        let t = Timestamp::from_millis;
        let (token, one, two) = (Bytes::from("t"), Bytes::from("1"), Bytes::from("2"));
        let mut known = Transactions::default();
        assert_eq!(known.lookup(&token, &one), TokenStatus::Unknown);
        known.record_token(t(5), &token, &one);
        assert_eq!(known.lookup(&token, &one), TokenStatus::SameRequest);
        assert_eq!(known.lookup(&token, &two), TokenStatus::OtherRequest);
        known.advance_time(t(5 + TRANSACTION_TOKEN_MS - 1));
        assert_eq!(known.lookup(&token, &one), TokenStatus::SameRequest);
        known.advance_time(t(5 + TRANSACTION_TOKEN_MS));
        assert_eq!(known.lookup(&token, &one), TokenStatus::Unknown);
        assert!(known.by_time.is_empty());
    }
}
