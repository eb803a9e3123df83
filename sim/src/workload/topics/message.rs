//! The payload of a published message: its number and variant, and padding if it is large. The broker appends the
//! subscription and the position in the topic.

use bytes::Bytes;
use levada_broker::ReceivedMessage;

use crate::topic_event::Arrival;

const LARGE_BYTES: usize = 24 * 1024;
const HEAD_BYTES: usize = 9;
const TAIL_BYTES: usize = 16;
/// The value of a field that cannot be decoded. No publisher sends it.
const INVALID: u64 = u64::MAX;

/// A message as its publisher created it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub(super) number: u64,
    /// The message group, on a FIFO topic.
    pub(super) group: Option<u64>,
    pub(super) is_large: bool,
}

impl Message {
    /// Encodes one of the message's two payload variants.
    pub(super) fn form(&self, form: u8) -> Bytes {
        let mut bytes = self.number.to_be_bytes().to_vec();
        bytes.push(form);
        if self.is_large {
            bytes.resize(LARGE_BYTES, self.number as u8);
        }
        bytes.into()
    }
}

/// The suffix for one subscription's payload. The broker appends the position.
pub(super) fn suffix(subscription: u64) -> Bytes {
    Bytes::copy_from_slice(&subscription.to_be_bytes())
}

/// Decodes a received message. A corrupt payload yields message number 2^64 - 1.
pub(super) fn arrival(message: &ReceivedMessage) -> Arrival {
    let read = read(&message.record.payload);
    let (number, form, subscription, published_at) =
        read.unwrap_or((INVALID, u8::MAX, INVALID, INVALID));
    Arrival {
        number,
        form,
        subscription,
        published_at,
        group: message.record.group.parse().ok(),
        location: (message.receipt.partition, message.receipt.position),
    }
}

fn read(payload: &[u8]) -> Option<(u64, u8, u64, u64)> {
    let (rest, tail) = payload.split_last_chunk::<TAIL_BYTES>()?;
    let (number, _) = rest.split_first_chunk::<8>()?;
    let number = u64::from_be_bytes(*number);
    let (form, filling) = rest[HEAD_BYTES - 1..].split_first()?;
    let is_whole = filling.is_empty() || rest.len() == LARGE_BYTES;
    let is_filled = filling.iter().all(|byte| *byte == number as u8);
    let (subscription, position) = tail.split_first_chunk::<8>()?;
    let position: [u8; 8] = position.try_into().ok()?;
    (is_whole && is_filled).then_some((
        number,
        *form,
        u64::from_be_bytes(*subscription),
        u64::from_le_bytes(position),
    ))
}
