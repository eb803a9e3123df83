//! Validation of the actions that create, find, list, purge and delete queues.

use levada_types::QueueName;

use super::attributes::{invalid_name, requests_fifo};
use super::tags::check_tags;
use super::{
    CreateQueueRequest, DeleteQueueRequest, GetQueueUrlRequest, ListDeadLetterSourceQueuesRequest,
    ListQueuesRequest, PurgeQueueRequest, QueueAttributes, SqsError, validate,
};

impl CreateQueueRequest {
    /// Parses the attributes and validates them against the queue name.
    pub fn queue_attributes(&self) -> Result<QueueAttributes, SqsError> {
        QueueAttributes::for_create(&self.attributes, self.queue_name.ends_with(".fifo"))
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::required(&self.queue_name, "QueueName")?;
        if self.queue_name.parse::<QueueName>().is_err() {
            return Err(invalid_name(requests_fifo(&self.attributes)));
        }
        self.queue_attributes()?;
        check_tags(&self.tags, &self.queue_name)
    }
}

impl GetQueueUrlRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        if self.queue_name.is_empty() {
            return Err(SqsError::invalid_parameter(
                "Value for parameter QueueName is invalid. Reason: Must specify a queue name.",
            ));
        }
        if self.queue_name.parse::<QueueName>().is_err() {
            return Err(invalid_name(false));
        }
        Ok(())
    }
}

impl ListQueuesRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::max_results(self.max_results)
    }
}

impl ListDeadLetterSourceQueuesRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        validate::max_results(self.max_results)
    }
}

impl PurgeQueueRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)
    }
}

impl DeleteQueueRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)
    }
}
