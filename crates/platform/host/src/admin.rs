//! The operations that services offer under `/_levada/`, for the CLI and the console.

mod decision;
mod dispatch;
pub mod inspection;
mod operation;
mod visibility;

use std::collections::BTreeMap;

use levada_admin_model::common::Origin;
use levada_broker::{Broker, PartitionStats, QueuePartition, RouteError};
use levada_types::{AccountId, QueueId, Region};
use levada_wire::AwsError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

pub use self::decision::ALL_RESOURCES;
pub use self::dispatch::AuthorizedRequest;
pub use self::operation::{AdminOperation, KeyCheck, Resolver, Target};
use crate::auth::caller::Caller;
use crate::host::Host;

/// The document that an operation returns.
pub type AdminResult = Result<serde_json::Value, ViewError>;

/// One call of an admin operation, which has been authorized against its [`Target`].
#[derive(Clone, Copy)]
pub struct AdminCall<'a> {
    /// The node.
    pub host: &'a Host,
    /// None for the operator's token, and where callers are not authenticated.
    pub caller: Option<&'a Caller>,
    /// The operation's name.
    pub name: &'a str,
    /// The request, in JSON.
    pub body: &'a [u8],
    /// The selected account.
    pub account: AccountId,
    /// The selected region, or the request's text if it is not a region.
    region: Result<&'a Region, &'a str>,
    operation: &'a AdminOperation,
}

impl AdminCall<'_> {
    /// Parses the request of an operation in one region, and waits for the local catalog to catch up.
    ///
    /// # Errors
    /// The request is malformed, or the catalog is unavailable.
    pub async fn scope(&self) -> Result<(Scope, Request), ViewError> {
        let (request, scope) = (self.parse()?, self.local_scope()?);
        scope.broker.catch_up_catalog().await?;
        Ok((scope, request))
    }

    /// The selected account and region.
    ///
    /// # Errors
    /// The request has no valid region.
    pub fn local_scope(&self) -> Result<Scope, ViewError> {
        let invalid = |text: &str| {
            ViewError::Malformed(format!("{}: {text:?} is not a valid region", self.name))
        };
        Ok(Scope {
            account: self.account,
            region: self.region.map_err(invalid)?.clone(),
            broker: self.host.broker().clone(),
        })
    }

    /// Parses the request.
    ///
    /// # Errors
    /// It is malformed.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, ViewError> {
        serde_json::from_slice(self.body).map_err(|error| {
            ViewError::Malformed(format!("invalid request for {}: {error}", self.name))
        })
    }

    /// The ARN of the selected account, which stands for its settings in all regions.
    pub fn account_arn(&self) -> String {
        let partition = self.host.options.default_region.partition();
        format!("arn:{partition}:iam::{}:root", self.account)
    }

    /// The error for an operation that does not exist.
    pub fn unknown(&self) -> ViewError {
        ViewError::unknown_operation(self.name)
    }
}

/// The maximum number of queues, streams, topics or subscriptions in one response. The next request continues after the
/// last one.
pub const PAGE: usize = 500;

/// Why an admin operation failed.
#[derive(Debug, Error)]
pub enum ViewError {
    /// The request is invalid.
    #[error("{0}")]
    Malformed(String),
    /// The caller is not authorized.
    #[error("{0}")]
    Forbidden(String),
    /// The requested resource does not exist.
    #[error("{0}")]
    Unknown(String),
    /// A leader did not respond, or stored data cannot be read.
    #[error("{0}; `levada cluster status` shows which partitions have no leader")]
    Unavailable(#[from] RouteError),
}

impl ViewError {
    /// Converts an API's authorization error.
    pub fn denied(error: impl Into<AwsError>) -> Self {
        Self::Forbidden(error.into().message.into_owned())
    }

    /// The error for an operation that does not exist.
    pub fn unknown_operation(name: &str) -> Self {
        Self::Unknown(format!("unknown admin operation {name}"))
    }

    fn missing_name() -> Self {
        Self::Malformed("the request must specify a name".to_owned())
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        match self {
            Self::Malformed(_) => 400,
            Self::Forbidden(_) => 403,
            Self::Unknown(_) => 404,
            Self::Unavailable(_) => 503,
        }
    }
}

/// The parameters of an admin request. Each operation uses a subset.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Request {
    /// Selects the account, as an access key does in the AWS APIs.
    pub access_key: String,
    /// The region.
    pub region: String,
    /// The resource's name.
    pub name: Option<String>,
    /// Lists only names that start with this.
    pub prefix: Option<String>,
    /// The pagination cursor from the previous response.
    pub after: Option<String>,
    /// The largest number of results.
    pub count: Option<usize>,
    /// Restricts the result to this partition.
    pub partition: Option<u32>,
    /// A sample message, event or record to test against filters, or to preview.
    pub record: Option<String>,
    /// The message attributes of `record`.
    pub attributes: BTreeMap<String, serde_json::Value>,
    /// A draft filter policy or pattern to test against `record`.
    pub policy: Option<String>,
    /// The policy's `FilterPolicyScope`.
    pub policy_scope: Option<String>,
    /// The ARN of one of a function's event sources.
    pub source: Option<String>,
    /// The position to rewind a function to, or the queue to redrive messages to.
    pub to: Option<String>,
    /// Messages, each as `PARTITION:POSITION:MESSAGE_ID`.
    pub messages: Vec<String>,
    /// The text to search for.
    pub text: String,
    /// The JSON field to search in.
    pub field: String,
    /// The largest number of messages to examine.
    pub limit: Option<u64>,
    /// The state of the messages to list.
    pub state: Option<String>,
    /// A FIFO message group.
    pub group: Option<String>,
}

/// The cluster, account and region that an admin request applies to.
pub struct Scope {
    /// The cluster's data.
    pub broker: Broker,
    /// The account to inspect.
    pub account: AccountId,
    /// The region to inspect.
    pub region: Region,
}

impl Scope {
    /// The account, region and time of a response.
    pub fn origin(&self) -> Origin {
        Origin {
            account: self.account.to_string(),
            region: self.region.to_string(),
            at_ms: self.broker.now_ms(),
        }
    }

    /// The ARN of a resource in this account and region.
    pub fn arn(&self, service: &str, resource: &str) -> String {
        let (account, region) = (self.account, &self.region);
        let partition = region.partition();
        format!("arn:{partition}:{service}:{region}:{account}:{resource}")
    }

    /// The error for a resource that does not exist.
    pub fn missing(&self, kind: &str, name: &str) -> ViewError {
        ViewError::Unknown(format!(
            "{kind} {name} does not exist in account {}, region {}",
            self.account, self.region
        ))
    }
}

impl Request {
    /// The name, which the operation requires.
    pub fn name(&self) -> Result<&str, ViewError> {
        self.name.as_deref().ok_or_else(ViewError::missing_name)
    }
}

/// The message counts of each queue's partitions.
pub type CountsByQueue = BTreeMap<QueueId, Vec<QueuePartition>>;

/// Sums the message counts of a queue's partitions. `None` if one of them did not report its counts.
pub fn total_counts(queue: QueueId, counts: &CountsByQueue) -> Option<PartitionStats> {
    let mut sum = PartitionStats::default();
    for queue_partition in counts.get(&queue)? {
        let queue_partition = queue_partition.stats?;
        sum.counts.ready += queue_partition.counts.ready;
        sum.counts.in_flight += queue_partition.counts.in_flight;
        sum.counts.delayed += queue_partition.counts.delayed;
        sum.accepted += queue_partition.accepted;
        sum.oldest_age_ms = sum.oldest_age_ms.max(queue_partition.oldest_age_ms);
    }
    Some(sum)
}
