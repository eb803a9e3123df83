//! Whether a caller may do something: by its own policies, and by the policy of what it is asked of.
//!
//! Where callers need not prove who they are, each is the root of the account that it names: it may do everything with what the
//! account owns, and with what others own as far as their policies say so.
//!
//! Each service asks where it has found what a request is about.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_identity::{Actor, Principal};
use levada_policy::iam::{self, ConditionKey, Outcome, PolicyKind, Refusal};
use levada_types::AccountId;
use levada_types::clock::Clock;
use levada_wire::AwsError;

use crate::auth::caller::Caller;
use crate::auth::policies::Policies;
use crate::auth::reports::Reports;
use crate::clock;

/// Bytes of a header that conditions see. It bounds the work of matching wildcards.
const HEADER_KEY_BYTES_MAX: usize = 1_024;

/// Decides, and remembers what that takes.
#[derive(Debug)]
pub struct Access {
    clock: Clock,
    declared_keys: Arc<[ConditionKey]>,
    /// A cache of parsed policies.
    pub policies: Policies,
    /// Calls that `enforce` would deny.
    pub reports: Reports,
}

/// What is asked for, and of what.
#[derive(Clone, Copy, Debug)]
pub struct AccessRequest<'a> {
    /// As `sqs:SendMessage`.
    pub action: &'a str,
    /// An ARN.
    pub resource: &'a str,
    /// Whose it is.
    pub owner: AccountId,
    /// What conditions can look at that only this action has.
    pub keys: &'a [(&'a str, &'a str)],
    /// The tags of what it is asked of, if that is there.
    pub tags: Option<&'a BTreeMap<String, String>>,
}

impl Access {
    /// Date conditions are evaluated against `clock`.
    pub fn new(clock: Clock, declared_keys: Arc<[ConditionKey]>) -> Self {
        Self {
            policies: Policies::default(),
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

    /// Whether no policy has a say: a root deals with what its account owns, and the policy of that denies nothing.
    pub fn is_free(&self, caller: &Caller, owner: AccountId, policy: Option<&str>) -> bool {
        let denies = |text| {
            let policy = self.policies.parsed(text);
            policy.is_some_and(|policy| policy.has_deny())
        };
        let is_free = owner == caller.account
            && caller
                .principal()
                .is_none_or(|principal| principal.is_root() && !policy.is_some_and(denies));
        if is_free {
            caller.note_judged();
        }
        is_free
    }

    /// Whether the caller may do this. `policy` is the one that is attached to what it is asked of. One that is not understood opens
    /// nothing.
    ///
    /// # Errors
    /// The kind of policy that keeps the caller from it.
    pub fn check(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        asked: AccessRequest<'_>,
    ) -> Result<(), Refusal> {
        if self.is_free(caller, asked.owner, policy) {
            return Ok(());
        }
        caller.note_judged();
        let is_allowed =
            |principal: &Arc<Principal>| principal.is_allowed(asked.action, asked.resource);
        let is_own = asked.owner == caller.account && policy.is_none();
        if is_own && caller.principal().is_some_and(is_allowed) {
            return Ok(());
        }
        let policy = policy.and_then(|text| self.policies.parsed(text));
        self.with_request(caller, asked, |request| {
            self.decide(caller, policy.as_deref(), asked, request)
        })
    }

    fn decide(
        &self,
        caller: &Caller,
        policy: Option<&iam::Policy>,
        asked: AccessRequest<'_>,
        request: &iam::Request<'_>,
    ) -> Result<(), Refusal> {
        let as_root = || {
            let outcome = policy.map(|policy| policy.evaluate(request).outcome);
            match outcome.unwrap_or(Outcome::NoMatch) {
                Outcome::Allow => Ok(()),
                _ if asked.owner == caller.account => Ok(()),
                outcome => Err(Refusal {
                    kind: PolicyKind::Resource,
                    is_explicit: outcome == Outcome::Deny,
                }),
            }
        };
        let Some(principal) = caller.principal() else {
            return as_root();
        };
        match principal.authorize(request, asked.owner, policy) {
            Err(refusal) if caller.is_reported() => {
                let error =
                    AwsError::access_denied(denial(caller, asked.action, asked.resource, refusal));
                self.reports.note(&caller.arn(), asked.action, &error);
                as_root()
            }
            decided => decided,
        }
    }

    /// The request as policies look at it.
    pub fn with_request<T>(
        &self,
        caller: &Caller,
        asked: AccessRequest<'_>,
        judge: impl FnOnce(&iam::Request<'_>) -> T,
    ) -> T {
        let account = caller.account.to_string();
        let arn = caller.arn();
        let of_role = caller
            .principal()
            .map(|principal| principal.issuer_arn(caller.region.partition()));
        let names = [arn.as_str(), of_role.as_deref().unwrap_or(&arn)];
        let mut context = self.context_of(caller, asked.owner);
        for (key, value) in asked.keys {
            context.insert(key, *value);
        }
        if let Some(tags) = asked.tags {
            context.insert_resource_tags(asked.action, tags);
        }
        judge(&iam::Request {
            caller: iam::Caller::Aws {
                account: &account,
                names: &names,
            },
            action: asked.action,
            resource: asked.resource,
            context: &context,
        })
    }

    /// What conditions can look at. Source: "AWS global condition context keys". docs/operations/policies.md lists them.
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
        for (key, value) in caller.named_tags() {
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
        self.permit_first_tags(caller, tag_action, resource)
    }

    /// Keeps keys from `GetSessionToken` and `GetFederationToken` away from IAM, whatever their policies allow. Source: the STS API reference.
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
        if caller.is_reported() {
            self.reports.note(&caller.arn(), action, &error);
            return Ok(());
        }
        Err(error)
    }

    /// Whether the caller may do what is about its account, and about nothing that has a name.
    ///
    /// # Errors
    /// AWS's words for it.
    pub fn permit_account(&self, caller: &Caller, action: &str) -> Result<(), AwsError> {
        let asked = AccessRequest {
            action,
            resource: "*",
            owner: caller.account,
            keys: &[],
            tags: None,
        };
        self.permit(caller, asked)
    }

    /// Whether the caller may do this by its own policies, where nothing else has a say.
    ///
    /// # Errors
    /// AWS's words for it.
    pub fn permit(&self, caller: &Caller, asked: AccessRequest<'_>) -> Result<(), AwsError> {
        self.permit_by(caller, None, asked)
    }

    /// The same of what has a policy of its own.
    ///
    /// # Errors
    /// AWS's words for it.
    pub fn permit_by(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        asked: AccessRequest<'_>,
    ) -> Result<(), AwsError> {
        self.check(caller, policy, asked).map_err(|refusal| {
            let message = denial(caller, asked.action, asked.resource, refusal);
            AwsError::access_denied(message)
        })
    }

    /// Whether the caller may do what its request takes beside its own action. That is refused only where callers must prove who
    /// they are.
    ///
    /// # Errors
    /// AWS's words for it.
    pub fn permit_too(
        &self,
        caller: &Caller,
        policy: Option<&str>,
        asked: AccessRequest<'_>,
    ) -> Result<(), AwsError> {
        if caller.principal().is_none() {
            return Ok(());
        }
        let permitted = self.permit_by(caller, policy, asked);
        if caller.is_reported() {
            Ok(())
        } else {
            permitted
        }
    }

    /// Whether the caller may give tags to what it makes, if it gives any: that takes the permission to `tag` it.
    ///
    /// # Errors
    /// AWS's words for it.
    pub fn permit_first_tags(
        &self,
        caller: &Caller,
        tag: &str,
        resource: &str,
    ) -> Result<(), AwsError> {
        if caller.named_tags().is_empty() {
            return Ok(());
        }
        let asked = AccessRequest {
            action: tag,
            resource,
            owner: caller.account,
            keys: &[],
            tags: None,
        };
        self.permit_too(caller, None, asked)
    }
}

/// What a caller is told who may not do something. `action` as the service writes it.
pub fn denial(caller: &Caller, action: &str, resource: &str, refusal: Refusal) -> String {
    format!(
        "User: {} is not authorized to perform: {action} on resource: {resource}{}",
        caller.arn(),
        refusal.words(action)
    )
}

/// What conditions can look at of who calls, whatever it asks for.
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

    fn decided(policy: Option<&str>, caller: u64) -> Result<(), Refusal> {
        let account = AccountId::from_number(caller).unwrap();
        let caller = Caller::internal(account, levada_types::Region::us_east_1());
        let owner = AccountId::from_number(111_111_111_111).unwrap();
        let asked = AccessRequest {
            action: "sqs:SendMessage",
            resource: QUEUE,
            owner,
            keys: &[("sns:Protocol", "sqs")],
            tags: None,
        };
        Access::new(Clock::system(), Arc::default()).check(&caller, policy, asked)
    }

    #[test]
    fn what_is_not_understood_opens_nothing() {
        let opened = |condition: &str| {
            format!(
                r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"AWS": "222222222222"}}, "Action": "SQS:*",
                    "Resource": "{QUEUE}", "Condition": {condition}}}}}"#
            )
        };
        let plain = opened("{}");
        assert_eq!(decided(Some(&plain), 222_222_222_222), Ok(()));
        let not_allowed = Err(Refusal {
            kind: PolicyKind::Resource,
            is_explicit: false,
        });
        assert_eq!(decided(Some(&plain), 333_333_333_333), not_allowed);
        assert_eq!(decided(None, 222_222_222_222), not_allowed);
        let strange = opened(r#"{"StringEqualz": {"aws:userid": "x"}}"#);
        assert_eq!(decided(Some(&strange), 222_222_222_222), not_allowed);
    }

    #[test]
    fn conditions_see_the_request() {
        for (condition, wanted) in [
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
            // Of a request that nobody sends for somebody else, nothing is known of where it began.
            (r#"{"Null": {"aws:SourceArn": "true"}}"#, true),
        ] {
            let policy = format!(
                r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Principal": "*",
                    "Action": "sqs:SendMessage", "Resource": "*", "Condition": {condition}}}}}"#
            );
            let outcome = decided(Some(&policy), 222_222_222_222);
            assert_eq!(outcome.is_ok(), wanted, "{condition}");
        }
    }
}
