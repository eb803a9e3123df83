//! Maps catalog errors to SQS errors.

use levada_engine::proto::CatalogRefusal;
use levada_host::Failure;
use levada_types::QueueName;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::paging::TaskHandle;
use crate::codec::{SqsError, StartMessageMoveTaskRequest};

/// Converts the catalog's rejection of a change to `queue`, for actions without a more specific error.
pub(super) fn of_queue(refusal: CatalogRefusal, queue: &QueueName) -> Failure {
    match refusal {
        CatalogRefusal::NoSuchQueue => SqsError::queue_does_not_exist().into(),
        CatalogRefusal::DeletedRecently => SqsError::queue_deleted_recently().into(),
        CatalogRefusal::PurgeInProgress => SqsError::purge_queue_in_progress(queue.as_str()).into(),
        CatalogRefusal::TooManyTags => {
            let message = format!("Too many tags added for queue {queue}.");
            SqsError::invalid_parameter(message).into()
        }
        CatalogRefusal::NoSuchTask | CatalogRefusal::TaskNotRunning => {
            TaskHandle::not_running().into()
        }
        CatalogRefusal::TaskActive => StartMessageMoveTaskRequest::already_running().into(),
        // Every attempt conflicted with a concurrent update.
        CatalogRefusal::Changed => AwsError::throttling().into(),
        CatalogRefusal::ExistsWithOtherAttributes => {
            SqsError::queue_name_exists("Attributes").into()
        }
        // No SQS action changes the cluster membership,
        CatalogRefusal::NoSuchMember
        | CatalogRefusal::AlreadyMember
        | CatalogRefusal::ChangeUnderWay
        | CatalogRefusal::NoSuchChange
        // or streams, tables, topics and values.
        | CatalogRefusal::StreamExists
        | CatalogRefusal::NoSuchStream
        | CatalogRefusal::TableExists
        | CatalogRefusal::NoSuchTable
        | CatalogRefusal::StreamQueueExists
        | CatalogRefusal::TopicExists
        | CatalogRefusal::NoSuchTopic
        | CatalogRefusal::NoSuchSubscription
        | CatalogRefusal::ValuesFull
        | CatalogRefusal::Unspecified => {
            error!(%queue, "an SNS metadata update failed with an unexpected result");
            AwsError::internal_failure().into()
        }
    }
}
