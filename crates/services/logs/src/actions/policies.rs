//! Resource policies, which allow services such as EventBridge to write to an account's log groups.

use levada_broker::{Broker, DocumentError};
use levada_host::Failure;
use levada_policy::iam;
use levada_types::{AccountId, Region};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::call::{Call, Paging, invalid, limit_exceeded};
use crate::limits::POLICIES_MAX;
use crate::model::Policy;
use crate::shapes::{
    DescribeResourcePoliciesRequest, DescribeResourcePoliciesResponse, ErrorKind, PolicyScope,
    PutResourcePolicyRequest, PutResourcePolicyResponse, ResourcePolicy,
};

pub(super) async fn put(
    call: Call<'_>,
    input: PutResourcePolicyRequest,
) -> Result<PutResourcePolicyResponse, Failure> {
    call.authorize("", Some(""), None)?;
    iam::Policy::parse(&input.policy_document)
        .map_err(|error| invalid(format!("Invalid policy document: {error}")))?;
    let policy = Policy {
        name: input.policy_name,
        document: input.policy_document,
        updated_ms: call.host.now_ms(),
    };
    write_policy(call, &policy.name, Some(&policy)).await?;
    Ok(PutResourcePolicyResponse {
        resource_policy: Some(description(policy)),
        revision_id: None,
    })
}

pub(super) async fn delete(call: Call<'_>, name: &str) -> Result<(), Failure> {
    call.authorize("", Some(""), None)?;
    write_policy(call, name, None).await
}

async fn write_policy(call: Call<'_>, name: &str, new: Option<&Policy>) -> Result<(), Failure> {
    let (account, region) = (call.caller.account, &call.caller.region);
    let edit = |old: Option<Policy>| match (old, new) {
        (None, None) => Err(ErrorKind::ResourceNotFound
            .error(format!("Policy with name [{name}] does not exist."))
            .into()),
        (None, Some(_)) if Policy::list(call.broker, account, region).len() >= POLICIES_MAX => {
            Err(limit_exceeded("Resource limit exceeded."))
        }
        _ => Ok((new.cloned(), ())),
    };
    let changed = call
        .broker
        .catalog()
        .change_document(Policy::key(account, region, name), edit);
    changed.await.map_err(|error| match error {
        DocumentError::Rejected(failure) => failure,
        DocumentError::Route(error) => error.into(),
        full @ DocumentError::Full => limit_exceeded(full.to_string()),
    })
}

pub(super) fn describe(
    call: Call<'_>,
    input: &DescribeResourcePoliciesRequest,
) -> Result<DescribeResourcePoliciesResponse, Failure> {
    call.authorize("", Some(""), None)?;
    let paging = Paging::new(input.next_token.as_deref(), input.limit)?;
    let mut policies = Policy::list(call.broker, call.caller.account, &call.caller.region);
    policies.retain(|policy| {
        input.policy_scope != Some(PolicyScope::Resource) && paging.includes(&policy.name)
    });
    let next_token = paging.truncate(&mut policies, |policy| policy.name.clone());
    Ok(DescribeResourcePoliciesResponse {
        resource_policies: Some(policies.into_iter().map(description).collect()),
        next_token,
    })
}

fn description(policy: Policy) -> ResourcePolicy {
    ResourcePolicy {
        policy_name: Some(policy.name),
        policy_document: Some(policy.document),
        last_updated_time: Some(policy.updated_ms),
        policy_scope: Some(PolicyScope::Account),
        ..ResourcePolicy::default()
    }
}

#[derive(Deserialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum Statements {
    Many { statement: Vec<Map<String, Value>> },
    One { statement: Map<String, Value> },
}

/// One document with the statements of all policies of an account in a region.
pub(crate) fn combined_policy(
    broker: &Broker,
    account: AccountId,
    region: &Region,
) -> Option<String> {
    let mut statements = Vec::new();
    for policy in Policy::list(broker, account, region) {
        match serde_json::from_str(&policy.document).ok()? {
            Statements::Many { statement } => statements.extend(statement),
            Statements::One { statement } => statements.push(statement),
        }
    }
    for statement in &mut statements {
        // Statement IDs are unique only within their own policy.
        statement.remove("Sid");
    }
    (!statements.is_empty())
        .then(|| json!({"Version": "2012-10-17", "Statement": statements}).to_string())
}
