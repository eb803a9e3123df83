//! `GetQueueUrl`.

use levada_host::Failure;
use levada_types::{AccountId, QueueName};

use super::context::Context;
use crate::codec::{GetQueueUrlRequest, GetQueueUrlResponse, SqsError};

pub(super) async fn call(
    cx: &Context<'_>,
    request: GetQueueUrlRequest,
) -> Result<GetQueueUrlResponse, Failure> {
    let owner = match request.queue_owner_aws_account_id.as_deref() {
        None | Some("") => cx.caller.account,
        Some(owner) => owner
            .parse::<AccountId>()
            .map_err(|_| SqsError::queue_does_not_exist())?,
    };
    let name: QueueName = request
        .queue_name
        .parse()
        .map_err(|_| SqsError::queue_does_not_exist())?;
    let found = cx
        .broker
        .queues()
        .find(owner, &cx.caller.region, &name)
        .await?;
    let queue = found.ok_or_else(SqsError::queue_does_not_exist)?;
    let queue = match cx.authorized(queue).await {
        // Unless its policy allows the caller, a queue of another account is reported as missing.
        Err(Failure::Aws(_)) if owner != cx.caller.account => {
            return Err(SqsError::queue_does_not_exist().into());
        }
        result => result?,
    };
    Ok(GetQueueUrlResponse {
        queue_url: cx.url(&queue),
    })
}
