//! `DeleteMessage`.

use levada_host::Failure;
use levada_wire::AwsError;

use super::context::Context;
use super::receipts::{self, ReceiptCodec};
use super::trace;
use crate::codec::{DeleteMessageRequest, Empty};

pub(super) async fn call(
    cx: &Context<'_>,
    request: DeleteMessageRequest,
) -> Result<Empty, Failure> {
    let queue = cx.queue(&request.queue_url).await?;
    let receipt =
        receipts::decode_for_queue(&ReceiptCodec::new(cx.host), &request.receipt_handle, &queue)?;
    let results = cx
        .broker
        .queues()
        .delete_messages(&queue, &[receipt])
        .await?;
    let result = results.first().ok_or_else(AwsError::internal_failure)?;
    trace::deleted(cx, &queue, &request.receipt_handle, *result);
    receipts::deleted(*result, &request.receipt_handle)?;
    Ok(Empty {})
}
