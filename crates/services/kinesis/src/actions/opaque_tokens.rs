//! Encodes and decodes shard iterators, and defines how long tokens are valid.

use levada_host::clock;
use levada_types::AccountId;

use crate::codec::{KinesisError, KinesisErrorKind};

pub(super) use levada_host::signed_tokens::{Fields, Kind, TokenSigner};

/// How long an iterator or a page token is valid, in milliseconds.
pub(super) const TOKEN_TTL_MS: u64 = 300_000;

/// A position in a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ShardIterator {
    pub(super) account: AccountId,
    /// The stream's internal ID, which differs if the stream is recreated.
    pub(super) stream: u64,
    pub(super) name: String,
    pub(super) shard: u32,
    /// The next position to read.
    pub(super) position: u64,
    /// The shard's epoch when the iterator was issued.
    pub(super) epoch: u64,
    pub(super) issued_ms: u64,
}

impl ShardIterator {
    pub(super) fn encode(&self, signer: &TokenSigner) -> String {
        let numbers = [
            self.account.number(),
            self.stream,
            u64::from(self.shard),
            self.position,
            self.issued_ms,
        ];
        let mut fields = numbers.map(u64::to_be_bytes).concat();
        fields.extend_from_slice(self.name.as_bytes());
        // The epoch is 0 until the first restore.
        if self.epoch != 0 {
            fields.extend(format!("\0{}", self.epoch).bytes());
        }
        signer.sign(Kind::ShardIterator, &fields)
    }

    /// Decodes an iterator, unless it has expired. A valid iterator does not prove that the caller may read the stream.
    pub(super) fn decode(
        signer: &TokenSigner,
        text: &str,
        now_ms: u64,
    ) -> Result<Self, KinesisError> {
        let fields = signer.verify(Kind::ShardIterator, text);
        let iterator = fields
            .and_then(|fields| Self::parse(Fields(&fields)))
            .ok_or_else(KinesisError::invalid_shard_iterator)?;
        if now_ms.saturating_sub(iterator.issued_ms) > TOKEN_TTL_MS {
            let (created, now) = (
                clock::human_readable(iterator.issued_ms),
                clock::human_readable(now_ms),
            );
            let message = format!(
                "Iterator expired. The iterator was created at time {created} while right now it is {now} which is \
                 further in the future than the tolerated delay of {TOKEN_TTL_MS} milliseconds."
            );
            return Err(KinesisError::new(
                KinesisErrorKind::ExpiredIterator,
                message,
            ));
        }
        Ok(iterator)
    }

    fn parse(mut fields: Fields<'_>) -> Option<Self> {
        let mut iterator = Self {
            epoch: 0,
            account: AccountId::from_number(fields.u64()?)?,
            stream: fields.u64()?,
            shard: u32::try_from(fields.u64()?).ok()?,
            position: fields.u64()?,
            issued_ms: fields.u64()?,
            name: fields.text()?,
        };
        if let Some((name, epoch)) = iterator.name.split_once('\0') {
            (iterator.epoch, iterator.name) = (epoch.parse().ok()?, name.to_owned());
        }
        Some(iterator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn iterator() -> ShardIterator {
        ShardIterator {
            epoch: 0,
            account: AccountId::DEFAULT,
            stream: 7,
            name: "n".repeat(128),
            shard: u32::MAX,
            position: u64::MAX,
            issued_ms: 1_000_000,
        }
    }

    fn open(text: &str, now_ms: u64) -> Result<ShardIterator, String> {
        let signer = TokenSigner::from_cluster_id(1);
        ShardIterator::decode(&signer, text, now_ms).map_err(|e| e.to_string())
    }

    const INVALID: &str = "InvalidArgumentException: Invalid ShardIterator.";

    #[test]
    fn iterator_is_valid_for_five_minutes() {
        let text = iterator().encode(&TokenSigner::from_cluster_id(1));
        assert!(text.len() <= levada_types::limits::SHARD_ITERATOR_LEN_MAX);
        assert_eq!(open(&text, 1_000_000 + TOKEN_TTL_MS), Ok(iterator()));
        assert_eq!(open(&format!("\"{text}\"\n"), 0), Ok(iterator()));
        // Decoded by a node whose clock is behind that of the issuing node.
        assert_eq!(open(&text, 0), Ok(iterator()));
        assert_eq!(
            open(&text, 1_000_001 + TOKEN_TTL_MS).unwrap_err(),
            "ExpiredIteratorException: Iterator expired. The iterator was created at time Thu Jan 01 00:16:40 UTC 1970 \
             while right now it is Thu Jan 01 00:21:40 UTC 1970 which is further in the future than the tolerated delay \
             of 300000 milliseconds."
        );
    }

    #[test]
    fn forged_or_foreign_iterator_is_rejected() {
        let signer = TokenSigner::from_cluster_id(1);
        let text = iterator().encode(&signer);
        for at in 0..text.len() {
            let mut forged = text.clone().into_bytes();
            forged[at] = if forged[at] == b'A' { b'B' } else { b'A' };
            let forged = String::from_utf8(forged).unwrap();
            assert_eq!(open(&forged, 0).unwrap_err(), INVALID, "{at}");
        }
        for other in [
            "",
            "AAAA",
            &text[1..],
            &iterator().encode(&TokenSigner::from_cluster_id(2)),
        ] {
            assert_eq!(open(other, 0).unwrap_err(), INVALID, "{other}");
        }
        let token = signer.sign(Kind::Streams, &[0; 60]);
        assert_eq!(open(&token, 0).unwrap_err(), INVALID);
    }
}
