//! Maps catalog errors to SQS errors.

use levada_engine::proto::CatalogError;
use levada_host::Failure;
use levada_types::QueueName;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::paging::TaskHandle;
use crate::codec::{SqsError, StartMessageMoveTaskRequest};

/// Converts the catalog's rejection of a change to `queue`, for actions without a more specific error.
pub(super) fn from_catalog_error(catalog_error: CatalogError, queue: &QueueName) -> Failure {
    match catalog_error {
        CatalogError::NoSuchQueue => SqsError::queue_does_not_exist().into(),
        CatalogError::DeletedRecently => SqsError::queue_deleted_recently().into(),
        CatalogError::PurgeInProgress => SqsError::purge_queue_in_progress(queue.as_str()).into(),
        CatalogError::TooManyTags => {
            let message = format!("Too many tags added for queue {queue}.");
            SqsError::invalid_parameter(message).into()
        }
        CatalogError::NoSuchTask | CatalogError::TaskNotRunning => {
            TaskHandle::not_running().into()
        }
        CatalogError::TaskActive => StartMessageMoveTaskRequest::already_running().into(),
        // Every attempt conflicted with a concurrent update.
        CatalogError::Changed => AwsError::throttling().into(),
        CatalogError::ExistsWithOtherAttributes => {
            SqsError::queue_name_exists("Attributes").into()
        }
        // No SQS action changes the cluster membership, so these errors cannot occur.
        CatalogError::NoSuchMember
        | CatalogError::AlreadyMember
        | CatalogError::ChangeUnderWay
        | CatalogError::NoSuchChange
        // No SQS action changes streams, tables, topics or shared values.
        | CatalogError::StreamExists
        | CatalogError::NoSuchStream
        | CatalogError::TableExists
        | CatalogError::NoSuchTable
        | CatalogError::StreamQueueExists
        | CatalogError::TopicExists
        | CatalogError::NoSuchTopic
        | CatalogError::NoSuchSubscription
        | CatalogError::ValuesFull
        | CatalogError::Unspecified => {
            error!(%queue, "an SNS metadata update failed with an unexpected result");
            AwsError::internal_failure().into()
        }
    }
}
