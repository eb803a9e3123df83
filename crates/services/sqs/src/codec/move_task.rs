//! Validation of `StartMessageMoveTask`, `ListMessageMoveTasks` and `CancelMessageMoveTask`.

use levada_types::QueueArn;
use levada_types::limits::MOVE_TASK_RATE_MAX;

use super::{
    CancelMessageMoveTaskRequest, ListMessageMoveTasksRequest, SqsError,
    StartMessageMoveTaskRequest, validate,
};

/// Maximum number of tasks in a response, which is also how many AWS retains per source.
const TASKS_MAX: i64 = 10;

impl StartMessageMoveTaskRequest {
    /// The dead-letter queue, once validated.
    pub fn source(&self) -> Result<QueueArn, SqsError> {
        parse_arn(&self.source_arn, "SourceArn")
    }

    /// The destination, once validated. Without one, each message returns to its source queue.
    pub fn destination(&self) -> Result<Option<QueueArn>, SqsError> {
        self.destination_arn
            .as_deref()
            .map(|arn| parse_arn(arn, "DestinationArn"))
            .transpose()
    }

    /// The error for a source that is not the dead-letter queue of any queue.
    pub fn source_not_dead_letter_queue_error() -> SqsError {
        SqsError::invalid_parameter("Source queue must be configured as a Dead Letter Queue.")
    }

    /// The error for a source that already has a running task.
    pub fn already_running() -> SqsError {
        SqsError::invalid_parameter(
            "There is already a task running. Only one active task is allowed for a source queue arn at a given time.",
        )
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::required(&self.source_arn, "SourceArn")?;
        let source = self.source()?;
        match self.destination()? {
            Some(destination) if destination == source => {
                let message = "Source queue arn and destination queue arn cannot be the same.";
                return Err(SqsError::invalid_parameter(message));
            }
            Some(destination) if destination.name.is_fifo() != source.name.is_fifo() => {
                let message =
                    "The source queue and destination queue must be of the same queue type.";
                return Err(SqsError::invalid_parameter(message));
            }
            _ => {}
        }
        match self.max_number_of_messages_per_second {
            Some(n) if !(1..=i64::from(MOVE_TASK_RATE_MAX)).contains(&n) => {
                Err(SqsError::invalid_parameter(
                    "Value for parameter MaxNumberOfMessagesPerSecond is invalid. Reason: You must enter a number that's between 1 and 500.",
                ))
            }
            _ => Ok(()),
        }
    }
}

impl ListMessageMoveTasksRequest {
    /// The dead-letter queue, once validated.
    pub fn source(&self) -> Result<QueueArn, SqsError> {
        parse_arn(&self.source_arn, "SourceArn")
    }

    /// The maximum number of tasks to return. The default is 1.
    pub fn tasks_max(&self) -> usize {
        usize::try_from(self.max_results.unwrap_or(1).clamp(1, TASKS_MAX)).unwrap_or(1)
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::required(&self.source_arn, "SourceArn")?;
        self.source()?;
        match self.max_results {
            Some(n) if !(1..=TASKS_MAX).contains(&n) => Err(SqsError::invalid_parameter(
                "Value for parameter MaxResults is invalid. Reason: You must enter a number that's between 1 and 10.",
            )),
            _ => Ok(()),
        }
    }
}

impl CancelMessageMoveTaskRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::required(&self.task_handle, "TaskHandle")
    }
}

/// Parses a queue ARN parameter.
fn parse_arn(arn: &str, parameter: &str) -> Result<QueueArn, SqsError> {
    arn.parse().map_err(|_| {
        let message = format!("You must use this format to specify the {parameter}: arn:<partition>:<service>:<region>:<account-id>:<resource-id>");
        SqsError::invalid_parameter(message)
    })
}
