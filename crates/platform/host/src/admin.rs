//! The operations that services offer under `/_levada/`, for the CLI and the console.

pub mod inspection;

use std::collections::BTreeMap;

use levada_admin_model::common::Origin;
use levada_broker::{Broker, PartitionStats, QueuePartition, RouteError};
use levada_types::{AccountId, QueueId, Region};
use levada_wire::AwsError;
use serde::Deserialize;
use thiserror::Error;

use crate::auth::caller::Caller;
use crate::host::Host;

/// An admin operation.
#[derive(Clone, Copy, Debug)]
pub struct AdminOperation {
    /// The path after `/_levada/`.
    pub name: &'static str,
    /// Callers need `levada:PERMISSION`, by default the operation's name. If it is None, the service checks permissions itself.
    pub permission: Option<&'static str>,
    /// Which accounts may call it.
    pub allowed_accounts: AllowedAccounts,
    /// Whether it changes something, and is therefore audited.
    pub is_change: bool,
}

/// Which accounts may call an admin operation. The operator's account may call all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedAccounts {
    /// Only the operator's account.
    Operator,
    /// Any account. The gateway sets the request's `access_key` to the caller's account.
    OwnAccount,
    /// Any account. The service checks [`AdminCall::caller`] itself.
    CheckedByService,
}

impl AdminOperation {
    /// An operation that reads one account's resources.
    pub const fn view(name: &'static str) -> Self {
        Self {
            name,
            permission: Some(name),
            allowed_accounts: AllowedAccounts::OwnAccount,
            is_change: false,
        }
    }

    /// An operation that changes one account's resources.
    pub const fn change(name: &'static str) -> Self {
        Self {
            is_change: true,
            ..Self::view(name)
        }
    }

    /// The same operation with another [permission](Self::permission).
    pub const fn requiring(self, permission: Option<&'static str>) -> Self {
        Self { permission, ..self }
    }

    /// The same operation, restricted to `allowed_accounts`.
    pub const fn only_for(self, allowed_accounts: AllowedAccounts) -> Self {
        Self {
            allowed_accounts,
            ..self
        }
    }
}

/// The document that an operation returns.
pub type AdminResult = Result<serde_json::Value, ViewError>;

/// One call of an admin operation.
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
}

impl AdminCall<'_> {
    /// Parses the request of an [`AllowedAccounts::OwnAccount`] operation, and waits for the local catalog to catch up.
    ///
    /// # Errors
    /// The request is malformed, or the catalog is unavailable.
    pub async fn scope(&self) -> Result<(Scope, Request), ViewError> {
        let malformed = |why: String| ViewError::Malformed(format!("{}: {why}", self.name));
        let request: Request =
            serde_json::from_slice(self.body).map_err(|e| malformed(e.to_string()))?;
        let region = request.region.parse();
        let scope = Scope {
            account: request
                .access_key
                .parse()
                .unwrap_or(self.host.options.default_account),
            region: region
                .map_err(|_| malformed(format!("{:?} is not a valid region", request.region)))?,
            broker: self.host.broker().clone(),
        };
        scope.broker.catch_up_catalog().await?;
        Ok((scope, request))
    }

    /// The caller as an API request to `region` would have it.
    pub fn caller_in(&self, region: &Region) -> Option<Caller> {
        let mut caller = self.caller?.clone();
        caller.region = region.clone();
        Some(caller)
    }

    /// Whether the caller may use a service's list action in a region.
    pub fn is_permitted(&self, action: &str, region: &str) -> bool {
        // Admin operations are authorized in the caller's region, API actions in the resource's.
        let caller = match region.parse::<Region>() {
            Ok(region) if !action.starts_with("levada:") => self.caller_in(&region),
            _ => self.caller.cloned(),
        };
        caller.is_none_or(|caller| self.host.access.permit_account(&caller, action).is_ok())
    }

    /// The error for an operation that does not exist.
    pub fn unknown(&self) -> ViewError {
        ViewError::Unknown(format!("unknown admin operation {}", self.name))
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
        let missing = || ViewError::Malformed("the request must specify a name".to_owned());
        self.name.as_deref().ok_or_else(missing)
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
