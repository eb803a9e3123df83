//! `ChangeMessageVisibility`.

use levada_host::Failure;
use levada_wire::AwsError;

use super::context::Context;
use super::receipts::{self, ReceiptCodec};
use super::trace;
use crate::codec::{ChangeMessageVisibilityRequest, Empty};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ChangeMessageVisibilityRequest,
) -> Result<Empty, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    let receipt =
        receipts::decode_for_queue(&ReceiptCodec::new(cx.host), &request.receipt_handle, &queue)?;
    let seconds = request.visibility_timeout_secs();
    let results = cx
        .broker
        .queues()
        .change_visibility(&queue, &[(receipt, u64::from(seconds) * 1_000)])
        .await?;
    let result = results.first().ok_or_else(AwsError::internal_failure)?;
    trace::record_visibility_change(cx, &queue, &request.receipt_handle, *result, seconds);
    receipts::changed(*result, &queue, &request.receipt_handle, seconds)?;
    Ok(Empty {})
}
