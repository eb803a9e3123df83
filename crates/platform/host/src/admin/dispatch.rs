//! Selects the target of an admin request, and authorizes the caller against it.
//!
//! Only this module creates an [`AdminCall`], so no service can execute an operation that was not authorized. The
//! default account is the operator's: it runs the cluster and may select any account. Others may select only their own.

use levada_types::{AccountId, Region, boxed};
use serde::Deserialize;

use super::decision::ALL_RESOURCES;
use super::{AdminCall, AdminResult, ViewError};
use super::{AdminOperation, Grant, Target};
use crate::auth::caller::Caller;
use crate::host::Host;

/// The largest request that an account other than the operator's may send: a sample record of 1 MiB, and its escapes.
const REQUEST_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The prefix of the operations that manage identities.
const IDENTITY_OPERATIONS: &str = "auth/";
const FOREIGN_ACCOUNT: &str = "only the operator's account can inspect another account";

/// The members of a request that select its target.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Selector {
    access_key: String,
    region: String,
    name: Option<String>,
    account: Option<String>,
}

impl Selector {
    fn parse(operation: &AdminOperation, body: &[u8]) -> Result<Self, String> {
        if matches!(operation.target, Target::Cluster) {
            return Ok(Self::default());
        }
        // Serde also reads a struct from an array, whose positions would mean something else to the operation.
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err("the request body must be a JSON object".to_owned());
        }
        serde_json::from_slice(body).map_err(|error| error.to_string())
    }
}

/// An admin request that may be executed.
pub struct AuthorizedRequest<'a> {
    host: &'a Host,
    operation: &'a AdminOperation,
    caller: Option<&'a Caller>,
    body: &'a [u8],
    account: AccountId,
    region: String,
    parsed_region: Option<Region>,
}

impl Host {
    /// Authorizes an admin request. `caller` is None for the operator's token, and if authentication is not enforced.
    ///
    /// # Errors
    /// Access is denied, the request is malformed, or the catalog is unavailable.
    #[boxed]
    pub async fn authorize_admin<'a>(
        &'a self,
        operation: &'a AdminOperation,
        caller: Option<&'a Caller>,
        body: &'a [u8],
    ) -> Result<AuthorizedRequest<'a>, ViewError> {
        let operator = self.options.default_account;
        let own = caller.map_or(operator, |caller| caller.account);
        let tenant = caller.filter(|_| own != operator);
        if let Some(caller) = caller {
            check_caller(operation, caller, tenant.is_some(), body)?;
        }
        let selector = Selector::parse(operation, body).map_err(|why| match tenant {
            Some(caller) => denied(operation, caller, &why),
            None => ViewError::Malformed(format!("invalid request for {}: {why}", operation.name)),
        })?;
        let account = match (operation.target, &selector.account) {
            (Target::ManagedAccount, Some(text)) => text.trim().replace('-', "").parse(),
            (Target::ManagedAccount, None) => Ok(own),
            _ => selector.access_key.parse(),
        };
        let is_regional = !matches!(operation.target, Target::ManagedAccount);
        let request = AuthorizedRequest {
            host: self,
            operation,
            caller,
            body,
            account: account.unwrap_or(own),
            parsed_region: selector.region.parse().ok().filter(|_| is_regional),
            region: selector.region,
        };
        if let Some(caller) = caller {
            request.authorize(caller, selector.name.as_deref()).await?;
        }
        Ok(request)
    }

    /// Authorizes and executes an admin operation of a service. The call is not audited.
    #[boxed]
    pub async fn admin(&self, name: &str, caller: Option<&Caller>, body: &[u8]) -> AdminResult {
        let (_, operation) = self
            .admin_operation(name)
            .ok_or_else(|| ViewError::unknown_operation(name))?;
        let request = self.authorize_admin(operation, caller, body).await?;
        request.execute().await
    }
}

impl AuthorizedRequest<'_> {
    /// Executes the operation, which must belong to a service.
    #[boxed]
    pub async fn execute(&self) -> AdminResult {
        let name = self.operation.name;
        let found = self.host.admin_operation(name);
        let (service, _) = found.ok_or_else(|| ViewError::unknown_operation(name))?;
        service.admin(self.call()).await
    }

    fn call(&self) -> AdminCall<'_> {
        AdminCall {
            host: self.host,
            caller: self.caller,
            name: self.operation.name,
            body: self.body,
            account: self.account,
            region: self.parsed_region.as_ref().ok_or(self.region.as_str()),
            operation: self.operation,
        }
    }

    async fn authorize(&self, caller: &Caller, name: Option<&str>) -> Result<(), ViewError> {
        let (call, options) = (self.call(), &self.host.options);
        let may_select = |account| [account, options.default_account].contains(&caller.account);
        if !may_select(self.account) {
            return Err(denied(self.operation, caller, FOREIGN_ACCOUNT));
        }
        // The resources in these regions have ARNs that no policy is written for.
        if let Some(region) = &self.parsed_region {
            let checked = options.check_region(region);
            checked.map_err(|error| ViewError::Malformed(error.message.into_owned()))?;
        }
        if self.operation.grant == Grant::PerResult {
            return Ok(());
        }
        let arns = self.resolve(name).await?;
        let first = arns.first().map_or(ALL_RESOURCES, String::as_str);
        let target = call.load(first).await?;
        if !may_select(target.owner) {
            return Err(denied(self.operation, caller, FOREIGN_ACCOUNT));
        }
        call.check_operation(caller, &target)?;
        for arn in arns.iter().skip(1) {
            call.reject_denied(&[], arn).await?;
        }
        match self.operation.key_check {
            Some(check) => check(call, &caller.in_region(&target.region)),
            None => Ok(()),
        }
    }

    /// The ARNs of the target. Without any, the target is `*`.
    async fn resolve(&self, name: Option<&str>) -> Result<Vec<String>, ViewError> {
        let call = self.call();
        Ok(match self.operation.target {
            Target::Cluster | Target::Collection => Vec::new(),
            Target::ManagedAccount => vec![call.account_arn()],
            Target::Named(service, prefix) => {
                let name = name.ok_or_else(ViewError::missing_name)?;
                let arn = call.local_scope()?.arn(service, &format!("{prefix}{name}"));
                self.host.broker().catch_up_catalog().await?;
                vec![arn]
            }
            Target::Resolved(resolve) => {
                self.host.broker().catch_up_catalog().await?;
                resolve(call)?
            }
        })
    }
}

/// Applies the restrictions that no policy can lift.
fn check_caller(
    operation: &AdminOperation,
    caller: &Caller,
    is_tenant: bool,
    body: &[u8],
) -> Result<(), ViewError> {
    let may_call_iam = caller
        .principal()
        .is_some_and(|principal| principal.may_call_iam());
    let why = if is_tenant && matches!(operation.target, Target::Cluster | Target::ManagedAccount) {
        "it is reserved for the operator's account".to_owned()
    } else if is_tenant && body.len() > REQUEST_BYTES_MAX {
        format!("the request exceeds {REQUEST_BYTES_MAX} bytes")
    } else if operation.name.starts_with(IDENTITY_OPERATIONS) && !may_call_iam {
        "keys from GetSessionToken and GetFederationToken cannot manage identities; use a long-term key or a role".to_owned()
    } else {
        return Ok(());
    };
    Err(denied(operation, caller, &why))
}

fn denied(operation: &AdminOperation, caller: &Caller, why: &str) -> ViewError {
    let (user, name) = (caller.arn(), operation.name);
    ViewError::Forbidden(format!(
        "User: {user} is not authorized to perform: levada:{name} because {why}"
    ))
}
