//! The stored rows of stacks and their resources.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use levada_host::stacks::Physical;
use levada_host::tags::Tags;
use levada_host::{Caller, random};
use levada_types::{AccountId, Region, hex};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::shapes::{
    Capability, Change, ExecutionStatus, OnFailure, OnStackFailure, Output, ResourceStatus,
    StackStatus,
};
use crate::template::scalar::Dialect;

/// Maximum size of a status reason.
const REASON_BYTES_MAX: usize = 2_048;
pub(crate) const STACK_TYPE: &str = "AWS::CloudFormation::Stack";

/// A stack's ARN.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct StackId {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
    pub(crate) uuid: String,
}

impl StackId {
    pub(crate) fn new(caller: &Caller, name: &str) -> Self {
        Self {
            account: caller.account,
            region: caller.region.clone(),
            name: name.to_owned(),
            uuid: new_uuid(),
        }
    }

    pub(crate) fn parse(arn: &str) -> Option<Self> {
        let arn = levada_host::auth::resource::Arn::parse(arn)?;
        let (name, uuid) = arn.resource.strip_prefix("stack/")?.split_once('/')?;
        Some(Self {
            account: arn.account,
            region: arn.region,
            name: name.to_owned(),
            uuid: uuid.to_owned(),
        })
    }

    /// The stack's account as a caller that no identity policy restricts.
    pub(crate) fn owner(&self) -> Caller {
        Caller::internal(self.account, self.region.clone())
    }

    pub(crate) fn arn(&self) -> String {
        self.owner().regional_arn(
            "cloudformation",
            &format!("stack/{}/{}", self.name, self.uuid),
        )
    }
}

impl From<StackId> for String {
    fn from(id: StackId) -> Self {
        id.arn()
    }
}

impl TryFrom<String> for StackId {
    type Error = &'static str;

    fn try_from(arn: String) -> Result<Self, Self::Error> {
        Self::parse(&arn).ok_or("invalid stack ARN")
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stack {
    pub(crate) id: StackId,
    /// The stack's status, which also determines the next phase of an operation.
    pub(crate) status: StackStatus,
    pub(crate) reason: Option<String>,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: Option<u64>,
    pub(crate) deleted_ms: Option<u64>,
    pub(crate) is_protected: bool,
    pub(crate) timeout_minutes: Option<u32>,
    pub(crate) role_arn: Option<String>,
    pub(crate) deployment: Deployment,
    /// The deployment to roll back to, until an update has succeeded.
    pub(crate) previous: Option<Deployment>,
    pub(crate) outputs: Vec<Output>,
    pub(crate) change_sets: Vec<ChangeSet>,
    /// The current or most recent operation.
    pub(crate) operation: Operation,
    /// The number of the last operation that deployed all resources; 0 if there was none.
    pub(crate) committed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) nesting: Option<Nesting>,
}

/// A nested stack's position in its tree of stacks.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Nesting {
    pub(crate) parent: StackId,
    pub(crate) root: StackId,
    /// The nesting depth: 1 for a child of the root stack.
    pub(crate) depth: u32,
}

impl Stack {
    pub(crate) fn new(id: StackId, now_ms: u64) -> Self {
        Self {
            id,
            status: StackStatus::ReviewInProgress,
            reason: None,
            created_ms: now_ms,
            updated_ms: None,
            deleted_ms: None,
            is_protected: false,
            timeout_minutes: None,
            role_arn: None,
            deployment: Deployment::default(),
            previous: None,
            outputs: Vec::new(),
            change_sets: Vec::new(),
            operation: Operation::default(),
            committed: 0,
            nesting: None,
        }
    }

    /// Whether an operation is running.
    pub(crate) fn is_busy(&self) -> bool {
        self.status != StackStatus::ReviewInProgress && self.status.name().ends_with("_IN_PROGRESS")
    }

    /// The template dialect for the stack's next deployment.
    pub(crate) fn dialect(&self) -> Dialect {
        if self.operation.number == 0 {
            Dialect::Aws
        } else {
            self.deployment.dialect
        }
    }

    pub(crate) fn depth(&self) -> u32 {
        self.nesting.as_ref().map_or(0, |nesting| nesting.depth)
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.status == StackStatus::DeleteComplete
    }

    pub(crate) fn deployments(&self) -> impl Iterator<Item = &Deployment> {
        std::iter::once(&self.deployment).chain(&self.previous)
    }

    /// Sets the status and returns its event.
    pub(crate) fn set_status(&mut self, status: StackStatus, reason: Option<&str>) -> Event {
        (self.status, self.reason) = (status, reason.map(truncate));
        Event {
            logical_id: self.id.name.clone(),
            physical_id: self.id.arn(),
            type_name: STACK_TYPE.to_owned(),
            status: status.name().to_owned(),
            reason: self.reason.clone(),
            id: new_uuid(),
            ..Event::default()
        }
    }
}

/// A template with all its inputs.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Deployment {
    pub(crate) template: Blob,
    pub(crate) dialect: Dialect,
    /// The result of the template's transforms, if it has any.
    pub(crate) processed: Option<Blob>,
    pub(crate) description: Option<String>,
    pub(crate) parameters: BTreeMap<String, Parameter>,
    pub(crate) imports: BTreeMap<String, String>,
    pub(crate) tags: Tags,
    pub(crate) capabilities: Vec<Capability>,
    pub(crate) notification_arns: Vec<String>,
    /// A warning that lists the template's ignored properties.
    pub(crate) warning: Option<String>,
    /// The estimated size of the resource rows.
    pub(crate) resource_bytes: usize,
}

impl Deployment {
    pub(crate) fn blobs(&self) -> impl Iterator<Item = &Blob> {
        std::iter::once(&self.template).chain(&self.processed)
    }

    pub(crate) fn processed_template(&self) -> &Blob {
        self.processed.as_ref().unwrap_or(&self.template)
    }
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Parameter {
    pub(crate) value: String,
    /// The value of the SSM parameter that `value` specifies.
    pub(crate) resolved: Option<String>,
    pub(crate) is_secret: bool,
}

impl Parameter {
    pub(crate) fn effective_value(&self) -> &str {
        self.resolved.as_ref().unwrap_or(&self.value)
    }
}

/// A reference to immutable text, which is stored for as long as the stack's row refers to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Blob {
    pub(crate) digest: String,
    pub(crate) bytes: usize,
}

impl Blob {
    pub(crate) fn from_text(text: &str) -> Self {
        Self {
            digest: digest(text),
            bytes: text.len(),
        }
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ChangeSet {
    pub(crate) arn: String,
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) client_token: Option<String>,
    pub(crate) created_ms: u64,
    /// Whether the change set can be executed. `Unavailable` if it contains no changes.
    pub(crate) status: ExecutionStatus,
    /// The blob that holds the [`ChangeSetDetail`].
    pub(crate) detail: Blob,
    pub(crate) templates: Vec<Blob>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ChangeSetDetail {
    pub(crate) deployment: Deployment,
    pub(crate) role_arn: Option<String>,
    pub(crate) on_failure: Option<OnStackFailure>,
    pub(crate) changes: Vec<Change>,
}

/// A creation, update, rollback or deletion that a client requested.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Operation {
    pub(crate) number: u64,
    /// The API action.
    pub(crate) action: String,
    pub(crate) client_token: Option<String>,
    pub(crate) change_set_arn: Option<String>,
    pub(crate) requester: Requester,
    /// The secret from which the response URLs of custom resources are derived.
    pub(crate) secret: String,
    /// What to do if the operation fails. `None` means rollback.
    pub(crate) on_failure: Option<OnFailure>,
    pub(crate) retains_except_on_create: bool,
    /// The logical IDs of resources to leave as they are.
    pub(crate) skipped: BTreeSet<String>,
    /// Whether a deletion skips the resources that it cannot delete.
    pub(crate) is_forced: bool,
    pub(crate) deadline_ms: Option<u64>,
    pub(crate) is_cancelled: bool,
    /// Whether an update ends before its cleanup, so that the parent stack can still roll it back.
    pub(crate) is_provisional: bool,
    /// For an operation that a parent stack started, the lease key of the top-level operation that the client
    /// requested.
    pub(crate) origin: Option<String>,
}

/// The caller who started an operation.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Requester {
    /// `None` if the caller was not authenticated.
    pub(crate) access_key: Option<String>,
    pub(crate) session_token: Option<String>,
    /// Whether the node itself is applying its startup template.
    pub(crate) is_node: bool,
    pub(crate) address: Option<IpAddr>,
    pub(crate) base_url: String,
    pub(crate) link_url: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Retention {
    #[default]
    Delete,
    Retain,
    RetainExceptOnCreate,
}

/// A resource's entry in a template, evaluated.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Definition {
    pub(crate) properties: Value,
    /// The digest of the properties before their dynamic references were resolved.
    pub(crate) digest: String,
    pub(crate) metadata: Value,
    pub(crate) deletion_policy: Retention,
    pub(crate) replace_policy: Retention,
}

/// A physical resource, or the intent to create one. During a replacement, a logical ID has several instances.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Instance {
    /// The row's key, and the random part of a generated name.
    pub(crate) token: String,
    pub(crate) logical_id: String,
    pub(crate) type_name: String,
    /// The sequence number of the stack operation that created this instance.
    pub(crate) operation: u64,
    pub(crate) status: ResourceStatus,
    pub(crate) reason: Option<String>,
    pub(crate) updated_ms: u64,
    pub(crate) physical: Option<Physical>,
    /// Whether the resource did not exist when it was checked, and a request to create it may have succeeded since.
    pub(crate) may_exist: bool,
    /// For a versioned type, the ID of the latest version before the create request was sent.
    pub(crate) baseline: Option<String>,
    /// The definition that was last applied completely, or that is being created.
    pub(crate) definition: Definition,
    /// The properties of an update that may have been partially applied.
    pub(crate) attempted: Option<Value>,
    /// The resource's actual data retention period before the latest update, which a rollback restores.
    #[serde(default)]
    pub(crate) retention: Option<levada_host::stacks::Retention>,
    /// The tokens of the instances that this instance depends on, which must be deleted after it.
    pub(crate) dependencies: BTreeSet<String>,
    pub(crate) is_replaced: bool,
}

impl Instance {
    /// Whether the resource's creation has completed and its deletion has not started.
    pub(crate) fn is_usable(&self) -> bool {
        use ResourceStatus::{CreateComplete, UpdateComplete, UpdateFailed, UpdateInProgress};
        matches!(
            self.status,
            CreateComplete | UpdateInProgress | UpdateFailed | UpdateComplete
        )
    }

    pub(crate) fn physical_id(&self) -> Option<String> {
        self.physical.as_ref().map(|physical| physical.id.clone())
    }

    /// Sets the status and returns its event.
    pub(crate) fn set_status(&mut self, status: ResourceStatus, reason: Option<&str>) -> Event {
        (self.status, self.reason) = (status, reason.map(truncate));
        Event {
            logical_id: self.logical_id.clone(),
            physical_id: self.physical_id().unwrap_or_default(),
            type_name: self.type_name.clone(),
            status: status.name().to_owned(),
            reason: self.reason.clone(),
            id: format!("{}-{status}-{}", self.logical_id, new_uuid()),
            ..Event::default()
        }
    }
}

/// The instance that represents each logical ID, in order of logical ID.
pub(crate) fn current_instances(instances: &[Instance]) -> BTreeMap<&str, &Instance> {
    let mut sorted: Vec<_> = instances.iter().collect();
    sorted.sort_by_key(|instance| {
        (
            !instance.is_replaced,
            instance.is_usable(),
            instance.operation,
        )
    });
    sorted
        .into_iter()
        .map(|instance| (instance.logical_id.as_str(), instance))
        .collect()
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Event {
    pub(crate) id: String,
    pub(crate) time_ms: u64,
    pub(crate) logical_id: String,
    pub(crate) physical_id: String,
    pub(crate) type_name: String,
    pub(crate) status: String,
    pub(crate) reason: Option<String>,
    pub(crate) properties: Option<String>,
    pub(crate) client_token: Option<String>,
}

pub(crate) fn new_uuid() -> String {
    random::uuid().text().as_str().to_owned()
}

/// The first 128 bits of SHA-256.
pub(crate) fn digest(text: &str) -> String {
    hex(&Sha256::digest(text)[..16])
}

/// Shortens a status reason or an error about one resource.
pub(crate) fn truncate(reason: &str) -> String {
    let end = reason.floor_char_boundary(REASON_BYTES_MAX);
    format!(
        "{}{}",
        &reason[..end],
        if end < reason.len() { "..." } else { "" }
    )
}
