//! `DeleteTopic`. Succeeds if the topic does not exist. Fails for a topic with an archive, to prevent accidental
//! message loss: its `ArchivePolicy` must be removed first.

use levada_engine::proto::CatalogError;
use levada_host::Failure;
use levada_wire::AwsError;

use super::context::Context;
use super::errors;
use crate::codec::{DeleteTopicInput, SnsError, SnsErrorKind};
use crate::topic::attributes_for_publishing;

const ACTION: &str = "DeleteTopic";

pub(super) async fn call(cx: &Context<'_>, request: DeleteTopicInput) -> Result<(), Failure> {
    let arn = request.topic()?;
    let topic = match cx.current_topic(&arn, ACTION).await {
        Ok(topic) => topic,
        Err(Failure::Aws(AwsError { status: 404, .. })) => {
            cx.check_identity_policies(&arn, ACTION)?;
            return Ok(());
        }
        Err(failure) => return Err(failure),
    };
    let attributes = attributes_for_publishing(&topic.row);
    if attributes.archive_retention_days.is_some() {
        let message = "Invalid state: Cannot delete a topic with an ArchivePolicy";
        return Err(SnsError::new(SnsErrorKind::InvalidState, message).into());
    }
    match cx.broker.topics().delete(&topic).await? {
        Ok(()) | Err(CatalogError::NoSuchTopic) => Ok(()),
        Err(other) => Err(errors::from_catalog_error(other, &topic.row.name)),
    }
}
