//! AWS's errors for changes that the catalog refused.

use levada_engine::proto::CatalogRefusal;
use levada_host::Failure;
use levada_types::QueueName;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::paging::TaskHandle;
use crate::codec::{SqsError, StartMessageMoveTaskRequest};

/// The error for a refused change of `queue`, unless the action has one of its own.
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
        // Each attempt met a concurrent change of the queue.
        CatalogRefusal::Changed => AwsError::throttling().into(),
        CatalogRefusal::ExistsWithOtherAttributes => {
            SqsError::queue_name_exists("Attributes").into()
        }
        // No action of SQS changes the cluster's members,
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
