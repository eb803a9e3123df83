//! `DeleteStream`.

use levada_engine::proto::StreamStatus;
use levada_host::Failure;

use super::context::{Context, Edit, reference_of};
use super::{channels, queues::check_no_queues};
use crate::codec::{DeleteStreamRequest, Empty, KinesisError, KinesisErrorKind};

pub(super) async fn call(cx: &Context<'_>, request: DeleteStreamRequest) -> Result<Empty, Failure> {
    let with_consumers = request.enforce_consumer_deletion == Some(true);
    cx.broker.catch_up_catalog().await?;
    let edit = |stream: &levada_broker::Stream| {
        if stream.row.status() == StreamStatus::Deleting {
            return Ok(Edit::Nothing);
        }
        check_no_queues(stream)?;
        channels::check_no_channels(cx, stream)?;
        if !stream.row.consumers.is_empty() && !with_consumers {
            let (name, account) = (&stream.row.name, stream.account);
            return Err(KinesisError::new(
                KinesisErrorKind::ResourceInUse,
                format!(
                    "DeleteStream can’t delete {account}:{name} because there are consumers associated with this data \
                     stream. To delete {name} anyway, set the EnforceConsumerDeletion parameter to true to force the \
                     deletion of all the consumers that are associated with it."
                ),
            ));
        }
        Ok(Edit::Delete)
    };
    cx.change(&reference_of(&request)?, &edit).await?;
    Ok(Empty {})
}
