//! Authorizes a caller against its identity policies and the resource policy.
//!
//! When authentication is off, each caller is the root of the account that it names. It has full access to that
//! account's resources, and access to other accounts' resources as far as their policies allow.
//!
//! Each service authorizes a request once it has resolved the request's resource.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_identity::{Actor, Principal};
use levada_policy::iam::{self, ConditionKey, Denial, Outcome, PolicyKind};
use levada_types::AccountId;
use levada_types::clock::Clock;
use levada_wire::AwsError;

use crate::auth::caller::Caller;
use crate::auth::policies::Policies;
use crate::auth::reports::Reports;
use crate::clock;

/// The maximum length of a header value that policy conditions see. It bounds the cost of wildcard matching.
const HEADER_KEY_BYTES_MAX: usize = 1_024;

/// Makes authorization decisions, and caches parsed policies.
#[derive(Debug)]
pub struct Access {
    clock: Clock,
    declared_keys: Arc<[ConditionKey]>,
    /// A cache of parsed policies.
    pub policies: Policies,
    /// Calls that `enforce` would deny.
    pub reports: Reports,
}

/// An action on a resource, to be authorized.
#[derive(Clone, Copy, Debug)]
pub struct AccessRequest<'a> {
    /// For example `sqs:SendMessage`.
    pub action: &'a str,
    /// The resource's ARN.
    pub resource: &'a str,
    /// The account that owns the resource.
    pub owner: AccountId,
    /// The condition keys that are specific to this action.
    pub keys: &'a [(&'a str, &'a str)],
    /// The resource's tags, if it exists.
    pub tags: Option<&'a BTreeMap<String, String>>,
}

impl Access {
    /// Date conditions are evaluated against `clock`.
    pub fn new(clock: Clock, declared_keys: Arc<[ConditionKey]>, cache_bytes: usize) -> Self {
        Self {
            policies: Policies::new(cache_bytes),
            reports: Reports::default(),
            clock,
            declared_keys,
        }
    }

    /// The time against which date conditions are evaluated.
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// The condition keys of all services.
    pub fn declared_keys(&self) -> Arc<[ConditionKey]> {
        Arc::clone(&self.declared_keys)
    }

    /// Whether access is allowed without evaluating policies: the caller is the root of the owning account, and either
    /// is unauthenticated or faces no `Deny` in the resource policy.
    pub fn is_implicitly_allowed(
        &self,
        caller: &Caller,
        owner: AccountId,
        policy: Option<&str>,
    ) -> bool {
        let denies = |text| {
            let policy = self.policies.parsed(text);
            policy.is_some_and(|policy| policy.has_deny())
        };
        let is_allowed = owner == caller.account
            && caller
                .principal()
                .is_none_or(|principal| principal.is_root() && !policy.is_some_and(denies));
        if is_allowed {
            caller.mark_policy_evaluated();
        }
        is_allowed
    }

    /// Authorizes a request. `policy` is the resource policy. A policy that cannot be parsed grants nothing.
    ///
    /// # Errors
    /// Access is denied. The error names the kind of policy that denied it.
    pub fn check(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        access_request: AccessRequest<'_>,
    ) -> Result<(), Denial> {
        if self.is_implicitly_allowed(caller, access_request.owner, policy) {
            return Ok(());
        }
        caller.mark_policy_evaluated();
        let is_allowed = |principal: &Arc<Principal>| {
            principal.is_allowed(access_request.action, access_request.resource)
        };
        let is_own = access_request.owner == caller.account && policy.is_none();
        if is_own && caller.principal().is_some_and(is_allowed) {
            return Ok(());
        }
        let policy = policy.and_then(|text| self.policies.parsed(text));
        self.with_request(caller, access_request, |request| {
            self.decide(caller, policy.as_deref(), access_request, request)
        })
    }

    fn decide(
        &self,
        caller: &Caller,
        policy: Option<&iam::Policy>,
        access_request: AccessRequest<'_>,
        request: &iam::Request<'_>,
    ) -> Result<(), Denial> {
        let as_root = || {
            let outcome = policy.map(|policy| policy.evaluate(request).outcome);
            match outcome.unwrap_or(Outcome::NoMatch) {
                Outcome::Allow => Ok(()),
                _ if access_request.owner == caller.account => Ok(()),
                outcome => Err(Denial {
                    kind: PolicyKind::Resource,
                    is_explicit: outcome == Outcome::Deny,
                }),
            }
        };
        let Some(principal) = caller.principal() else {
            return as_root();
        };
        match principal.authorize(request, access_request.owner, policy) {
            Err(rejection) if caller.is_report_only() => {
                let error = AwsError::access_denied(denial(
                    caller,
                    access_request.action,
                    access_request.resource,
                    rejection,
                ));
                self.reports
                    .record(&caller.arn(), access_request.action, &error);
                as_root()
            }
            result => result,
        }
    }

    /// Builds the IAM request for policy evaluation, and passes it to `evaluate`.
    pub fn with_request<T>(
        &self,
        caller: &Caller,
        access_request: AccessRequest<'_>,
        evaluate: impl FnOnce(&iam::Request<'_>) -> T,
    ) -> T {
        let account = caller.account.to_string();
        let arn = caller.arn();
        let role_arn = caller
            .principal()
            .map(|principal| principal.issuer_arn(caller.region.partition()));
        let names = [arn.as_str(), role_arn.as_deref().unwrap_or(&arn)];
        let mut context = self.context_of(caller, access_request.owner);
        for (key, value) in access_request.keys {
            context.insert(key, *value);
        }
        if let Some(tags) = access_request.tags {
            context.insert_resource_tags(access_request.action, tags);
        }
        evaluate(&iam::Request {
            caller: iam::Caller::Aws {
                account: &account,
                names: &names,
            },
            action: access_request.action,
            resource: access_request.resource,
            context: &context,
        })
    }

    /// The global condition keys of a request. Source: "AWS global condition context keys". docs/operations/policies.md
    /// lists them.
    pub fn context_of(&self, caller: &Caller, owner: AccountId) -> iam::Context {
        let mut context = match caller.principal() {
            Some(principal) => context_of_principal(principal, caller.region.partition()),
            None => {
                let mut context = iam::Context::new();
                context.insert("aws:PrincipalAccount", caller.account.to_string());
                context.insert("aws:PrincipalArn", caller.arn());
                context.insert("aws:PrincipalType", "Account");
                context.insert("aws:userid", caller.user_id());
                context
            }
        };
        context.insert("aws:ResourceAccount", owner.to_string());
        self.with_request_keys(context, caller)
    }

    /// Adds the condition keys that depend on neither the principal nor the resource.
    pub fn with_request_keys(&self, mut context: iam::Context, caller: &Caller) -> iam::Context {
        for (key, value) in caller.header_keys() {
            let value = &value[..value.len().min(HEADER_KEY_BYTES_MAX)];
            context.insert(key, String::from_utf8_lossy(value));
        }
        context.insert("aws:PrincipalIsAWSService", "false");
        context.insert("aws:RequestedRegion", caller.region.as_str());
        context.insert("aws:SecureTransport", caller.is_tls().to_string());
        context.insert("aws:ViaAWSService", "false");
        if let Some(address) = caller.address() {
            context.insert("aws:SourceIp", address.to_string());
        }
        for (key, value) in caller.request_tags() {
            context.insert("aws:TagKeys", key.as_str());
            if let Some(value) = value {
                context.insert(&format!("aws:RequestTag/{key}"), value.as_str());
            }
        }
        context.insert_now(self.clock.now_ms());
        context.declaring(self.declared_keys())
    }

    /// Authorizes an action on a resource of the caller's account that need not exist. A request with tags also needs `tag_action`.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit_new(
        &self,
        caller: &Caller,
        action: &str,
        resource: &str,
        tag_action: &str,
    ) -> Result<(), AwsError> {
        self.permit(
            caller,
            AccessRequest {
                action,
                resource,
                owner: caller.account,
                keys: &[],
                tags: None,
            },
        )?;
        self.permit_tag_on_create(caller, tag_action, resource)
    }

    /// Denies IAM calls to keys from `GetSessionToken` and `GetFederationToken`, whatever their policies allow. Source:
    /// the STS API reference.
    ///
    /// # Errors
    /// The caller uses such a key.
    pub fn permit_iam(&self, caller: &Caller, action: &str) -> Result<(), AwsError> {
        if caller
            .principal()
            .is_none_or(|principal| principal.may_call_iam())
        {
            return Ok(());
        }
        let mut error = AwsError::invalid_client_token_id();
        error.message = format!(
        "{} Keys from GetSessionToken and GetFederationToken cannot call {action}: use a long-term key or a role.",
        error.message
    ).into();
        if caller.is_report_only() {
            self.reports.record(&caller.arn(), action, &error);
            return Ok(());
        }
        Err(error)
    }

    /// Authorizes an account-level action, whose resource is `*`.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit_account(&self, caller: &Caller, action: &str) -> Result<(), AwsError> {
        let access_request = AccessRequest {
            action,
            resource: "*",
            owner: caller.account,
            keys: &[],
            tags: None,
        };
        self.permit(caller, access_request)
    }

    /// Authorizes an action on a resource that has no resource policy.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit(
        &self,
        caller: &Caller,
        access_request: AccessRequest<'_>,
    ) -> Result<(), AwsError> {
        self.permit_with_policy(caller, None, access_request)
    }

    /// Like [`Self::permit`], for a resource that can have a resource policy.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit_with_policy(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        access_request: AccessRequest<'_>,
    ) -> Result<(), AwsError> {
        self.check(caller, policy, access_request)
            .map_err(|rejection| {
                let message = denial(
                    caller,
                    access_request.action,
                    access_request.resource,
                    rejection,
                );
                AwsError::access_denied(message)
            })
    }

    /// Authorizes a further action that a request depends on, such as `iam:PassRole`. It is denied only if
    /// authentication is enforced.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit_dependent_action(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        access_request: AccessRequest<'_>,
    ) -> Result<(), AwsError> {
        if caller.principal().is_none() {
            return Ok(());
        }
        let permitted = self.permit_with_policy(caller, policy, access_request);
        if caller.is_report_only() {
            Ok(())
        } else {
            permitted
        }
    }

    /// Authorizes the action `tag` if the request creates a resource with tags.
    ///
    /// # Errors
    /// Access is denied.
    pub fn permit_tag_on_create(
        &self,
        caller: &Caller,
        tag: &str,
        resource: &str,
    ) -> Result<(), AwsError> {
        if caller.request_tags().is_empty() {
            return Ok(());
        }
        let access_request = AccessRequest {
            action: tag,
            resource,
            owner: caller.account,
            keys: &[],
            tags: None,
        };
        self.permit_dependent_action(caller, None, access_request)
    }
}

/// The message of an access-denied error. `action` is spelled as the service spells it.
pub fn denial(caller: &Caller, action: &str, resource: &str, rejection: Denial) -> String {
    format!(
        "User: {} is not authorized to perform: {action} on resource: {resource}{}",
        caller.arn(),
        rejection.message_suffix(action)
    )
}

/// The condition keys that describe the principal, independent of the request.
pub fn context_of_principal(principal: &Principal, partition: &str) -> iam::Context {
    let mut context = iam::Context::new();
    context.insert("aws:PrincipalAccount", principal.account.to_string());
    context.insert("aws:PrincipalArn", principal.principal_arn(partition));
    context.insert("aws:PrincipalType", principal.kind());
    context.insert("aws:userid", principal.user_id());
    if let Actor::User { name, .. } = &principal.actor {
        context.insert("aws:username", name.as_str());
    }
    for (key, value) in &principal.tags {
        context.insert(&format!("aws:PrincipalTag/{key}"), value.as_str());
    }
    for (key, value) in &principal.session_keys {
        context.insert(key, value.as_str());
    }
    if let Some(issued_ms) = principal.issued_ms {
        context.insert("aws:TokenIssueTime", clock::iso(issued_ms));
        context.insert("aws:MultiFactorAuthPresent", "false");
    }
    context
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: &str = "arn:aws:sqs:us-east-1:111111111111:orders";

    fn check_send(policy: Option<&str>, caller: u64) -> Result<(), Denial> {
        let account = AccountId::from_number(caller).unwrap();
        let caller = Caller::internal(account, levada_types::Region::us_east_1());
        let owner = AccountId::from_number(111_111_111_111).unwrap();
        let access_request = AccessRequest {
            action: "sqs:SendMessage",
            resource: QUEUE,
            owner,
            keys: &[("sns:Protocol", "sqs")],
            tags: None,
        };
        Access::new(Clock::system(), Arc::default(), 0).check(&caller, policy, access_request)
    }

    #[test]
    fn unknown_condition_operator_grants_nothing() {
        let with_condition = |condition: &str| {
            format!(
                r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"AWS": "222222222222"}}, "Action": "SQS:*",
                    "Resource": "{QUEUE}", "Condition": {condition}}}}}"#
            )
        };
        let plain = with_condition("{}");
        assert_eq!(check_send(Some(&plain), 222_222_222_222), Ok(()));
        let not_allowed = Err(Denial {
            kind: PolicyKind::Resource,
            is_explicit: false,
        });
        assert_eq!(check_send(Some(&plain), 333_333_333_333), not_allowed);
        assert_eq!(check_send(None, 222_222_222_222), not_allowed);
        let unknown_operator = with_condition(r#"{"StringEqualz": {"aws:userid": "x"}}"#);
        assert_eq!(
            check_send(Some(&unknown_operator), 222_222_222_222),
            not_allowed
        );
    }

    #[test]
    fn conditions_match_request_context_keys() {
        for (condition, expected) in [
            (r#"{"Bool": {"aws:SecureTransport": "false"}}"#, true),
            (r#"{"Bool": {"aws:SecureTransport": "true"}}"#, false),
            (
                r#"{"StringEquals": {"aws:PrincipalAccount": "222222222222"}}"#,
                true,
            ),
            (
                r#"{"StringEquals": {"aws:PrincipalAccount": "111111111111"}}"#,
                false,
            ),
            (
                r#"{"StringEquals": {"aws:ResourceAccount": "111111111111"}}"#,
                true,
            ),
            (
                r#"{"StringEquals": {"aws:RequestedRegion": "us-east-1"}}"#,
                true,
            ),
            (
                r#"{"ArnEquals": {"aws:PrincipalArn": "arn:aws:iam::222222222222:root"}}"#,
                true,
            ),
            (
                r#"{"DateGreaterThan": {"aws:CurrentTime": "2025-01-01T00:00:00Z"}}"#,
                true,
            ),
            (
                r#"{"DateLessThan": {"aws:CurrentTime": "2025-01-01T00:00:00Z"}}"#,
                false,
            ),
            (r#"{"StringEquals": {"SNS:Protocol": "sqs"}}"#, true),
            (r#"{"StringEquals": {"sns:Protocol": "http"}}"#, false),
            // `aws:SourceArn` is absent unless a service makes the request on behalf of a resource.
            (r#"{"Null": {"aws:SourceArn": "true"}}"#, true),
        ] {
            let policy = format!(
                r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Principal": "*",
                    "Action": "sqs:SendMessage", "Resource": "*", "Condition": {condition}}}}}"#
            );
            let outcome = check_send(Some(&policy), 222_222_222_222);
            assert_eq!(outcome.is_ok(), expected, "{condition}");
        }
    }
}
