//! The admin operation `iam/explain`: evaluates a request without executing it, and reports each policy's result.

use std::sync::Arc;

use levada_admin_model::auth::{Explanation, PolicyResult};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Target, ViewError};
use levada_host::auth::access::AccessRequest;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::{Caller, Host, random};
use levada_policy::iam::Policy;
use levada_types::AccountId;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::split_principal;

const NAME: &str = "iam/explain";
const PRINCIPAL: Target = Target::Resolved(principal_and_resource);
pub(crate) const OPERATIONS: &[AdminOperation] =
    &[AdminOperation::view(NAME, PRINCIPAL).equivalent_to(&["iam:SimulatePrincipalPolicy"])];
/// IAM's limit for an ARN. It bounds the work of matching wildcards.
const ARN_BYTES_MAX: usize = 2_048;

#[derive(Deserialize)]
struct Request {
    who: String,
    action: String,
    resource: String,
}

/// The principal's stored ARN, because its lookup ignores the path and letter case, and the resource.
fn principal_and_resource(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (host, request) = (call.host, parse(call)?);
    let owner = request
        .resource
        .split(':')
        .nth(4)
        .map(str::parse::<AccountId>);
    if let (Some(caller), Some(Ok(owner))) = (call.caller, owner)
        && ![owner, host.options.default_account].contains(&caller.account)
    {
        return Err(ViewError::Forbidden(
            "only the operator's account can inspect another account".to_owned(),
        ));
    }
    let (account, name) = split_principal(&request.who, call.account);
    let partition = host.options.default_region.partition();
    let found = host
        .identity()
        .read_local(account, host.now_ms(), |tx| tx.principal_policies(name));
    let principal = found.map_or_else(
        |_| format!("arn:{partition}:iam::{account}:{name}"),
        |entity| entity.principal.principal_arn(partition),
    );
    let resource = Some(request.resource).filter(|arn| arn.starts_with("arn:"));
    Ok(std::iter::once(principal).chain(resource).collect())
}

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    explain(call.host, call.account, &parse(call)?)
        .await
        .map_err(ViewError::Malformed)
}

fn parse(call: AdminCall<'_>) -> Result<Request, ViewError> {
    let request: Request = serde_json::from_slice(call.body).map_err(|error| {
        ViewError::Malformed(format!(
            "{NAME} requires the fields `who`, `action` and `resource`: {error}"
        ))
    })?;
    if [&request.who, &request.action, &request.resource]
        .iter()
        .any(|text| text.len() > ARN_BYTES_MAX)
    {
        let message =
            format!("who, action and resource may have at most {ARN_BYTES_MAX} bytes each");
        return Err(ViewError::Malformed(message));
    }
    Ok(request)
}

async fn explain(host: &Host, own: AccountId, request: &Request) -> Result<Value, String> {
    let (who, action, arn) = (&*request.who, &*request.action, &*request.resource);
    if !action.contains(':') {
        return Err(format!(
            "{action} is not an action: expected a name such as sqs:SendMessage"
        ));
    }
    let (account, name) = split_principal(who, own);
    let identity = host.identity();
    let entity = identity.read(account, host.now_ms(), |tx| tx.principal_policies(name));
    let entity = entity.await.map_err(|error| error.to_string())?;
    if arn != "*" && !(arn.starts_with("arn:") && arn.split(':').count() >= 6) {
        return Err(format!("{arn} is not a resource: expected an ARN or *"));
    }
    let (resource, owner, region) = match Arn::parse(arn) {
        Some(arn) => (find_resource(host, &arn).await?, arn.account, arn.region),
        None => (
            Resource::default(),
            account,
            host.options.default_region.clone(),
        ),
    };
    let caller = Caller::internal(account, region);
    let caller = caller.authenticated_as(Arc::new(entity.principal), false);
    let source = account.to_string();
    let check = AccessRequest {
        action,
        resource: arn,
        owner,
        keys: &[("aws:SourceOwner", &source)],
        tags: Some(&resource.tags),
    };
    let decision = host
        .access
        .check(&caller, resource.policy.as_deref(), check);
    let evaluate = |policy: &Policy| {
        host.access.with_request(&caller, check, |request| {
            policy.evaluate(request).to_string()
        })
    };
    let mut policies: Vec<_> = entity
        .policies
        .iter()
        .map(|entry| PolicyResult {
            policy: entry.to_string(),
            result: evaluate(&entry.policy),
        })
        .collect();
    if let Some(text) = &resource.policy {
        let result = Policy::parse(text).map_or_else(
            |error| format!("is malformed and allows nothing: {error}"),
            |policy| evaluate(&policy),
        );
        policies.push(PolicyResult {
            policy: "that of the resource".to_owned(),
            result,
        });
    }
    Ok(json!(Explanation {
        principal: caller.arn().to_string(),
        is_allowed: decision.is_ok(),
        denial: decision
            .err()
            .map(|denial| denial.message_suffix(action).trim_start().to_owned()),
        policies,
    }))
}

/// Looks up a resource's policy and tags. Both are empty if the resource does not exist.
async fn find_resource(host: &Host, arn: &Arn<'_>) -> Result<Resource, String> {
    let lookup = async {
        host.broker().catch_up_catalog().await?;
        host.resource(arn).await
    };
    let mut resource = match lookup.await {
        Ok(resource) => resource.unwrap_or_default(),
        Err(failure) => {
            return Err(failure
                .into_aws(NAME, &random::uuid().text())
                .message
                .into());
        }
    };
    resource.policy.take_if(|policy| policy.is_empty());
    Ok(resource)
}
