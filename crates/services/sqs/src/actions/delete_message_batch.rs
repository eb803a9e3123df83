//! `DeleteMessageBatch`.

use levada_host::Failure;
use levada_wire::AwsError;

use super::context::Context;
use super::receipts::{self, ReceiptCodec};
use super::trace;
use crate::codec::{
    BatchResultErrorEntry, DeleteMessageBatchRequest, DeleteMessageBatchResponse, IdEntry,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: DeleteMessageBatchRequest,
) -> Result<DeleteMessageBatchResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    let (valid_entries, failed) = request.split_valid_entries();
    let mut response = DeleteMessageBatchResponse {
        successful: Vec::new(),
        failed,
    };
    let mut claims = Vec::with_capacity(valid_entries.len());
    let mut entries = Vec::with_capacity(valid_entries.len());
    let handles = ReceiptCodec::new(cx.host);
    for entry in valid_entries {
        match receipts::decode_for_queue(&handles, &entry.receipt_handle, &queue) {
            Ok(claim) => {
                claims.push(claim);
                entries.push(entry);
            }
            Err(e) => response
                .failed
                .push(BatchResultErrorEntry::from_error(entry.id, &e)),
        }
    }
    if claims.is_empty() {
        return Ok(response);
    }
    let results = cx.broker.queues().delete_messages(&queue, &claims).await?;
    if results.len() != entries.len() {
        return Err(AwsError::internal_failure().into());
    }
    for (entry, result) in entries.into_iter().zip(results) {
        trace::deleted(cx, &queue, &entry.receipt_handle, result);
        match receipts::deleted(result, &entry.receipt_handle) {
            Ok(()) => response.successful.push(IdEntry { id: entry.id }),
            Err(e) => response
                .failed
                .push(BatchResultErrorEntry::from_error(entry.id, &e)),
        }
    }
    Ok(response)
}
