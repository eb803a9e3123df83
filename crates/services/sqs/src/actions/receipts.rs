//! Receipt handles of one queue, and AWS's errors for deletes and visibility changes that use them.

use std::sync::Arc;

use levada_broker::Queue;
use levada_engine::proto::{DeleteResult, VisibilityResult};
use levada_host::Host;
use levada_identity::MacKeys;
use levada_types::Receipt;
use ring::hmac;

use crate::codec::receipt::{self, MAC_LEN, Verification};
use crate::codec::{SqsError, traced_receipt};

/// Encodes and verifies receipt handles. Rejects forged handles and those of other clusters.
pub(super) struct ReceiptCodec {
    marks: Option<Arc<MacKeys>>,
    now_ms: u64,
}

fn compute_mac(marks: &MacKeys, bytes: &[u8]) -> [u8; MAC_LEN] {
    let mut mark = [0; MAC_LEN];
    mark.copy_from_slice(&hmac::sign(&marks.receipts, bytes).as_ref()[..MAC_LEN]);
    mark
}

impl ReceiptCodec {
    pub(super) fn new(host: &Host) -> Self {
        Self {
            marks: host.identity().mac_keys(),
            now_ms: host.now_ms(),
        }
    }

    /// Encodes the handle of a claim.
    pub(super) fn encode(&self, receipt: &Receipt) -> String {
        match &self.marks {
            Some(marks) if marks.is_signing_enabled => {
                receipt::encode_with_mac(receipt, &|bytes| compute_mac(marks, bytes))
            }
            _ => receipt::encode(receipt),
        }
    }

    fn decode(&self, handle: &str) -> Result<Receipt, SqsError> {
        let Some(marks) = &self.marks else {
            return receipt::decode(handle, Verification::Checksum);
        };
        let mark = |bytes: &[u8]| compute_mac(marks, bytes);
        let proof = if self.now_ms < marks.accept_unsigned_until_ms {
            Verification::Either(&mark)
        } else {
            Verification::Mac(&mark)
        };
        receipt::decode(handle, proof)
    }
}

/// Decodes a receipt handle, and rejects one that belongs to another queue.
pub(super) fn decode_for_queue(
    handles: &ReceiptCodec,
    handle: &str,
    queue: &Queue,
) -> Result<Receipt, SqsError> {
    let receipt = handles
        .decode(traced_receipt::split(handle).0)
        .map_err(|_| SqsError::receipt_handle_is_invalid(handle))?;
    if receipt.queue != queue.id {
        return Err(SqsError::receipt_handle_is_invalid(handle));
    }
    Ok(receipt)
}

/// Converts the engine's result for one message deletion to an SQS result.
pub(super) fn deleted(result: DeleteResult, handle: &str) -> Result<(), SqsError> {
    match result {
        // Only stream-backed queues return `NotFound`.
        DeleteResult::Deleted | DeleteResult::NotFound => Ok(()),
        DeleteResult::Expired => Err(SqsError::receipt_handle_expired(handle)),
    }
}

/// Converts the result of one visibility change. On a standard queue, it succeeds without effect if the message is
/// already visible again. This matches recordings of AWS, although AWS documents `MessageNotInflight`.
pub(super) fn changed(
    result: VisibilityResult,
    queue: &Queue,
    handle: &str,
    seconds: u32,
) -> Result<(), SqsError> {
    match result {
        VisibilityResult::Changed => Ok(()),
        VisibilityResult::NotInFlight if !queue.settings.fifo => Ok(()),
        VisibilityResult::NotInFlight | VisibilityResult::NotFound => {
            Err(SqsError::message_not_inflight(handle))
        }
        VisibilityResult::TooLong => Err(SqsError::total_visibility_timeout(i64::from(seconds))),
    }
}
