//! The operations that services offer under `/_levada/`, for the CLI and the console: their declarations and their calls.
//!
//! An operation's authorization and its auditing follow from its declaration.

mod decision;
mod dispatch;
pub mod inspection;
mod visibility;

use std::collections::BTreeMap;

use levada_admin_model::common::Origin;
use levada_broker::{Broker, PartitionStats, QueuePartition, RouteError};
use levada_types::{AccountId, Region, ResourceId};
use levada_wire::AwsError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

pub use self::decision::ALL_RESOURCES;
pub use self::dispatch::AuthorizedRequest;
use crate::auth::caller::Caller;
use crate::host::Host;

/// The document that an operation returns.
pub type AdminResult = Result<serde_json::Value, ViewError>;

/// An admin operation.
///
/// By default, a caller needs `levada:NAME` on the target. An explicit `Deny` of that action, or of one of the
/// operation's AWS actions, always rejects the call.
#[derive(Clone, Copy, Debug)]
pub struct AdminOperation {
    /// The path after `/_levada/`.
    pub name: &'static str,
    /// What the operation applies to.
    pub target: Target,
    /// Whether it changes something or exports all data, and is therefore audited.
    pub is_change: bool,
    permission: &'static str,
    actions: &'static [&'static str],
    grant: Grant,
    key_check: Option<KeyCheck>,
}

/// What an admin operation applies to. The request's `access_key` selects the account, and its `region` the region.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The cluster. Only the operator's account may call the operation.
    Cluster,
    /// The account in the request's `account`. Only the operator's account may call the operation.
    ManagedAccount,
    /// An account's resources, in one region or in all. The operation must omit each result that the caller is denied.
    Collection,
    /// The resource in the request's `name`, given the service in its ARN and the text that precedes the name.
    Named(&'static str, &'static str),
    /// The ARNs that a function derives from the request. Permissions must be granted on the first, which can be `*`,
    /// and must not be denied on any.
    Resolved(Resolver),
}

/// Returns the ARNs that a request applies to. The local catalog is current when it is called.
pub type Resolver = fn(AdminCall<'_>) -> Result<Vec<String>, ViewError>;

/// Checks that a caller may use the KMS key of an operation's target.
pub type KeyCheck = fn(AdminCall<'_>, &Caller) -> Result<(), ViewError>;

/// The actions that a caller must be allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grant {
    Admin,
    AdminAndAws,
    Aws,
    AwsInOwnAccount,
    PerResult,
}

impl AdminOperation {
    /// An operation that only reads.
    pub const fn view(name: &'static str, target: Target) -> Self {
        Self {
            name,
            target,
            is_change: false,
            permission: name,
            actions: &[],
            grant: Grant::Admin,
            key_check: None,
        }
    }

    /// An operation that changes something, or exports all data.
    pub const fn change(name: &'static str, target: Target) -> Self {
        Self {
            is_change: true,
            ..Self::view(name, target)
        }
    }

    /// Requires the permission of another operation instead of its own.
    pub const fn granted_by(self, permission: &'static str) -> Self {
        Self { permission, ..self }
    }

    /// Names the AWS actions that do the same. They need not be allowed, but must not be denied.
    pub const fn equivalent_to(self, actions: &'static [&'static str]) -> Self {
        Self { actions, ..self }
    }

    /// Requires AWS actions in addition to the `levada:` action.
    pub const fn also_requiring(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::AdminAndAws).equivalent_to(actions)
    }

    /// Requires AWS actions instead of the `levada:` action. As in the API, access to another account needs a resource
    /// policy.
    pub const fn requiring(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::Aws).equivalent_to(actions)
    }

    /// Requires AWS actions in the caller's own account, and the `levada:` action in other accounts.
    pub const fn requiring_in_own_account(self, actions: &'static [&'static str]) -> Self {
        self.with_grant(Grant::AwsInOwnAccount)
            .equivalent_to(actions)
    }

    /// Requires no permission of its own, because the operation checks that each result is allowed.
    pub const fn authorized_per_result(self) -> Self {
        self.with_grant(Grant::PerResult)
    }

    /// Requires access to the target's KMS key.
    pub const fn with_key_check(self, check: KeyCheck) -> Self {
        Self {
            key_check: Some(check),
            ..self
        }
    }

    const fn with_grant(self, grant: Grant) -> Self {
        Self { grant, ..self }
    }
}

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
pub type CountsByQueue = BTreeMap<ResourceId, Vec<QueuePartition>>;

/// Sums the message counts of a queue's partitions. `None` if one of them did not report its counts.
pub fn total_counts(queue: ResourceId, counts: &CountsByQueue) -> Option<PartitionStats> {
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
