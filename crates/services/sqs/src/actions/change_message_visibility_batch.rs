//! `ChangeMessageVisibilityBatch`.

use levada_host::Failure;
use levada_wire::AwsError;

use super::context::Context;
use super::receipts::{self, ReceiptCodec};
use super::trace;
use crate::codec::{
    BatchResultErrorEntry, ChangeMessageVisibilityBatchRequest,
    ChangeMessageVisibilityBatchResponse, IdEntry,
};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ChangeMessageVisibilityBatchRequest,
) -> Result<ChangeMessageVisibilityBatchResponse, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    let (valid_entries, failed) = request.split_valid_entries();
    let mut response = ChangeMessageVisibilityBatchResponse {
        successful: Vec::new(),
        failed,
    };
    let mut changes = Vec::with_capacity(valid_entries.len());
    let mut entries = Vec::with_capacity(valid_entries.len());
    let handles = ReceiptCodec::new(cx.host);
    for entry in valid_entries {
        match receipts::decode_for_queue(&handles, &entry.receipt_handle, &queue) {
            Ok(claim) => {
                changes.push((claim, u64::from(entry.visibility_timeout_secs()) * 1_000));
                entries.push(entry);
            }
            Err(e) => response
                .failed
                .push(BatchResultErrorEntry::from_error(entry.id, &e)),
        }
    }
    if changes.is_empty() {
        return Ok(response);
    }
    let results = cx
        .broker
        .queues()
        .change_visibility(&queue, &changes)
        .await?;
    if results.len() != entries.len() {
        return Err(AwsError::internal_failure().into());
    }
    for (entry, result) in entries.into_iter().zip(results) {
        trace::record_visibility_change(
            cx,
            &queue,
            &entry.receipt_handle,
            result,
            entry.visibility_timeout_secs(),
        );
        match receipts::changed(
            result,
            &queue,
            &entry.receipt_handle,
            entry.visibility_timeout_secs(),
        ) {
            Ok(()) => response.successful.push(IdEntry { id: entry.id }),
            Err(e) => response
                .failed
                .push(BatchResultErrorEntry::from_error(entry.id, &e)),
        }
    }
    Ok(response)
}
