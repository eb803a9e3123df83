//! The admin operation `iam/explain`: evaluates a request without executing it, and reports each policy's result.

use std::sync::Arc;

use levada_admin_model::auth::{Explanation, PolicyResult};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, AllowedAccounts, ViewError};
use levada_host::auth::access::AccessRequest;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::{Caller, Host, random};
use levada_policy::iam::Policy;
use levada_types::AccountId;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::split_principal;

const NAME: &str = "iam/explain";
pub(crate) const OPERATIONS: &[AdminOperation] =
    &[AdminOperation::view(NAME).only_for(AllowedAccounts::CheckedByService)];
/// IAM's limit for an ARN. It bounds the work of matching wildcards.
const ARN_BYTES_MAX: usize = 2_048;

#[derive(Deserialize)]
struct Request {
    who: String,
    action: String,
    resource: String,
}

/// A `caller` outside the operator's account may inspect only its own account.
pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let AdminCall {
        host, caller, body, ..
    } = call;
    let request: Request = match serde_json::from_slice(body) {
        Ok(request) => request,
        Err(error) => {
            let message =
                format!("{NAME} requires the fields `who`, `action` and `resource`: {error}");
            return Err(ViewError::Malformed(message));
        }
    };
    let operator = host.options.default_account;
    let own = caller.map_or(operator, |caller| caller.account);
    let is_foreign = |arn: &str| {
        let account = arn.split(':').nth(4).map(str::parse::<AccountId>);
        matches!(account, Some(Ok(account)) if account != own)
    };
    if own != operator && (is_foreign(&request.who) || is_foreign(&request.resource)) {
        return Err(ViewError::Forbidden(
            "only the operator's account can inspect another account".to_owned(),
        ));
    }
    if [&request.action, &request.resource]
        .iter()
        .any(|text| text.len() > ARN_BYTES_MAX)
    {
        let message = format!("action and resource may have at most {ARN_BYTES_MAX} bytes each");
        return Err(ViewError::Malformed(message));
    }
    explain(host, own, &request)
        .await
        .map_err(ViewError::Malformed)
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
