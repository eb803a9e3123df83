//! The request context of every action: the caller, the broker, and helpers to find and change tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_broker::{Broker, Table};
use levada_engine::proto::{CatalogError, TableRow};
use levada_host::auth::access::AccessRequest;
use levada_host::encryption::KeyOperation;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Caller, Failure, Host};
use levada_types::AccountId;
use levada_wire::AwsError;

use super::errors;
use super::reserved::policy_of_table;
use crate::codec::{DynamoDbError, DynamoDbErrorKind, table_name};

/// The actions that a table's policy can grant to other accounts.
const CROSS_ACCOUNT_ACTIONS: [&str; 8] = [
    "ConditionCheckItem",
    "DeleteItem",
    "DescribeTable",
    "GetItem",
    "PutItem",
    "Query",
    "Scan",
    "UpdateItem",
];

/// The context of one request.
pub(super) struct Context<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) request_id: &'a str,
    /// The action's name in IAM policies.
    pub(super) action: &'static str,
    /// The secondary index that the request reads, if any. Policies are evaluated on its ARN instead of the table's.
    pub(super) index: Option<&'a str>,
}

impl Context<'_> {
    /// Returns a context that authorizes as another action, such as for one write of a transaction.
    pub(super) const fn with_action(&self, action: &'static str) -> Self {
        Self { action, ..*self }
    }

    /// Finds the table for a request that reads or writes items, and authorizes the request and its use of the table's key.
    pub(super) async fn table(&self, name_or_arn: Option<&str>) -> Result<Arc<Table>, Failure> {
        let found = self.find(name_or_arn).await?;
        let table = found.ok_or_else(DynamoDbError::no_such_table)?;
        self.host
            .check_table_key(self.caller, &table, &[KeyOperation::Decrypt])
            .map_err(AwsError::from)?;
        Ok(table)
    }

    /// Returns the table after catching up with the catalog leader. For actions that describe or update a table.
    pub(super) async fn current(&self, name_or_arn: Option<&str>) -> Result<Arc<Table>, Failure> {
        self.broker.catch_up_catalog().await?;
        let found = self.find(name_or_arn).await?;
        Ok(found.ok_or_else(|| DynamoDbError::table_not_found(table_name(name_or_arn)))?)
    }

    /// Finds a table in the request's region and authorizes the request on it. Another account's table without a policy
    /// is reported as missing.
    async fn find(&self, name_or_arn: Option<&str>) -> Result<Option<Arc<Table>>, Failure> {
        if name_or_arn.is_some_and(|name_or_arn| name_or_arn.split('/').nth(2) == Some("stream")) {
            return Err(DynamoDbError::validation(
                "A stream has no policy, tags or items of its own. Specify its table.",
            )
            .into());
        }
        let Some(owner) = self.owner_of(name_or_arn) else {
            return Ok(None);
        };
        let name = table_name(name_or_arn);
        match self.find_authorized(owner, name).await {
            Ok(None) if owner != self.caller.account => {}
            Err(Failure::Aws(_)) => {}
            found => return found,
        }
        // Another node may have just changed the policy: it is evaluated again on the current catalog.
        self.broker.catch_up_catalog().await?;
        self.find_authorized(owner, name).await
    }

    /// The account that owns the table with this name or ARN, if this action can access it.
    fn owner_of(&self, name_or_arn: Option<&str>) -> Option<AccountId> {
        let Some(arn) = name_or_arn.filter(|name_or_arn| name_or_arn.starts_with("arn:")) else {
            return Some(self.caller.account);
        };
        let (_, rest) = arn.split_once(&format!(":dynamodb:{}:", self.caller.region))?;
        let owner = rest.split_once(":table/")?.0.parse().ok()?;
        (owner == self.caller.account || CROSS_ACCOUNT_ACTIONS.contains(&self.action))
            .then_some(owner)
    }

    async fn find_authorized(
        &self,
        owner: AccountId,
        name: &str,
    ) -> Result<Option<Arc<Table>>, Failure> {
        let table = self
            .broker
            .tables()
            .find(owner, &self.caller.region, name)
            .await?;
        let policy = table.as_deref().and_then(policy_of_table);
        if owner != self.caller.account && policy.is_none() {
            return Ok(None);
        }
        // The root user may always delete the policy, so that a bad policy cannot lock out the owner permanently.
        let is_root = self.caller.principal().is_some_and(|who| who.is_root());
        let is_root_policy_delete = is_root && self.action == "DeleteResourcePolicy";
        let tags = table.as_deref().map(|table| &table.row.tags);
        self.check(owner, name, policy.filter(|_| !is_root_policy_delete), tags)?;
        Ok(table)
    }

    /// Fails unless the caller's identity policies and the table's policy allow the action.
    pub(super) fn check(
        &self,
        owner: AccountId,
        table: &str,
        policy: Option<&str>,
        tags: Option<&BTreeMap<String, String>>,
    ) -> Result<(), AwsError> {
        let (access, region) = (&self.host.access, &self.caller.region);
        if access.is_implicitly_allowed(self.caller, owner, policy) {
            return Ok(());
        }
        let partition = region.partition();
        let mut resource = format!("arn:{partition}:dynamodb:{region}:{owner}:table/{table}");
        if let Some(index) = self.index {
            resource.extend(["/index/", index]);
        }
        let access_request = AccessRequest {
            action: &format!("dynamodb:{}", self.action),
            resource: &resource,
            owner,
            keys: &[],
            tags,
        };
        access.permit_with_policy(self.caller, policy, access_request)
    }

    /// Changes a table, and returns it as it was before and after. If another request changed it meanwhile, `edit` is
    /// called again with the new version.
    pub(super) async fn change(
        &self,
        name_or_arn: Option<&str>,
        edit: impl Fn(&Table) -> Result<TableRow, DynamoDbError> + Send + Sync,
    ) -> Result<(Arc<Table>, Arc<Table>), Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            let before = self.current(name_or_arn).await?;
            let row = edit(&before)?;
            if row == before.row {
                return Ok((before.clone(), before));
            }
            match self.broker.tables().change(row).await? {
                Ok(after) => return Ok((before, after)),
                Err(CatalogError::Changed) => {}
                Err(error) => return Err(errors::from_catalog_error(error, &before.row.name)),
            }
        }
        // Every attempt conflicted with a concurrent change to the table.
        Err(concurrent_change_error().into())
    }
}

/// The error when every attempt to change a table conflicted with a concurrent change.
pub(super) fn concurrent_change_error() -> DynamoDbError {
    DynamoDbError::new(
        DynamoDbErrorKind::LimitExceeded,
        "Subscriber limit exceeded: too many concurrent changes to the table. Retry the request",
    )
}

/// A table's ARN.
pub(crate) fn arn_of(table: &Table) -> String {
    let (region, account, name) = (&table.region, table.account, &table.row.name);
    let partition = region.partition();
    format!("arn:{partition}:dynamodb:{region}:{account}:table/{name}")
}
