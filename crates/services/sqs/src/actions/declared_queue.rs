//! Validates and creates one queue that the node's configuration declares.

use std::collections::BTreeMap;

use levada_host::{Caller, Failure, Host};
use levada_types::{QueueArn, boxed};

use super::context::{Context, attributes_of};
use super::{create_queue, policy};
use crate::codec::{Action, CreateQueueRequest, QueueAttributes, Request, SqsError, SqsErrorKind};

/// A queue that should exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueDeclaration {
    /// Its account, region and name.
    pub arn: QueueArn,
    /// Attributes, in AWS's names and forms.
    pub attributes: BTreeMap<String, String>,
    /// Tags.
    pub tags: BTreeMap<String, String>,
}

impl QueueDeclaration {
    fn request(&self) -> CreateQueueRequest {
        CreateQueueRequest {
            queue_name: self.arn.name.to_string(),
            attributes: self.attributes.clone(),
            tags: self.tags.clone(),
        }
    }

    /// Runs the checks of `CreateQueue` that need no cluster, and returns the parsed attributes.
    pub(crate) fn validate(&self) -> Result<QueueAttributes, SqsError> {
        Request::CreateQueue(self.request()).validate()?;
        let attributes = self.request().queue_attributes()?;
        policy::check(attributes.policy.as_deref())?;
        Ok(attributes)
    }
}

/// Why a declared queue was not created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EnsureQueueError {
    /// SQS does not allow such a queue.
    Rejected(String),
    /// A later attempt can succeed.
    Retryable(String),
}

impl From<Failure> for EnsureQueueError {
    fn from(failure: Failure) -> Self {
        // `QueueNameExists` means that another node created the queue with different attributes, which the next attempt
        // reports.
        let retryable = [
            SqsErrorKind::QueueNameExists,
            SqsErrorKind::QueueDeletedRecently,
        ];
        match failure {
            Failure::Route(error) => Self::Retryable(error.to_string()),
            Failure::Aws(error)
                if retryable
                    .iter()
                    .any(|kind| error.query_code == kind.query_code()) =>
            {
                Self::Retryable(error.message.into_owned())
            }
            Failure::Aws(error) => Self::Rejected(error.message.into_owned()),
            Failure::DynamoDb(error) => Self::Rejected(error.message.into_owned()),
        }
    }
}

/// Creates a declared queue unless it exists. Returns the first attribute in which an existing queue differs.
#[boxed]
pub(crate) async fn ensure_queue(
    host: &Host,
    declaration: &QueueDeclaration,
) -> Result<Option<String>, Failure> {
    let (arn, broker) = (&declaration.arn, host.broker());
    // An existing queue is only compared, so that later changes to the cluster cannot prevent a restart.
    if let Some(queue) = broker
        .queues()
        .find(arn.account, &arn.region, &arn.name)
        .await?
    {
        let declared = declaration.validate()?;
        let difference = declared.difference_from(&attributes_of(&queue));
        return Ok(difference.map(str::to_owned));
    }
    let cx = Context {
        host,
        broker,
        caller: &Caller::internal(arn.account, arn.region.clone()),
        action: Action::CreateQueue,
    };
    create_queue::create(&cx, declaration.request()).await?;
    Ok(None)
}
