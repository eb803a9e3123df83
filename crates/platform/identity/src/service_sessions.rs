//! Temporary credentials that a node issues without an STS request.

use levada_policy::iam::{self, ConditionKey, Context, Outcome};

use crate::error::{IdentityError, Kind};
use crate::principal::{Actor, Principal};
use crate::rows::Role;
use crate::sessions::{Session, SessionRequest, add_role_keys, parse_role_arn};
use crate::transaction::Transaction;

/// A service's request for a session of a role in the transaction's account.
#[derive(Clone, Copy, Debug)]
pub struct ServiceSession<'a> {
    /// The service principal, such as `lambda.amazonaws.com`.
    pub service: &'a str,
    /// The ARN of the resource that uses the role.
    pub source_arn: &'a str,
    /// The ARN of the role.
    pub role_arn: &'a str,
    /// The session's name.
    pub name: &'a str,
    /// The session's lifetime. As on AWS, the role's `MaxSessionDuration` does not limit a service.
    pub secs: u32,
    /// Condition keys of every request in the session.
    pub keys: &'a [(&'a str, &'a str)],
}

/// The condition keys of STS, which also apply when a service assumes a role.
pub const STS_CONDITION_KEYS: &[ConditionKey] = &[
    ConditionKey::Supported("sts:DurationSeconds"),
    ConditionKey::Supported("sts:ExternalId"),
    ConditionKey::Supported("sts:RoleSessionName"),
    ConditionKey::Supported("sts:SourceIdentity"),
    ConditionKey::Supported("sts:TransitiveTagKeys"),
];

impl Transaction<'_> {
    /// Issues credentials of a role to a service.
    ///
    /// # Errors
    /// The role does not exist in this account, or its trust policy does not allow the service.
    pub fn assume_role_as_service(
        &mut self,
        request: ServiceSession<'_>,
    ) -> Result<Session, IdentityError> {
        let ServiceSession {
            service,
            source_arn,
            role_arn,
            secs,
            ..
        } = request;
        let denied = |message: String| IdentityError::new(Kind::AccessDenied, message);
        let account = self.account();
        let role = parse_role_arn(role_arn)
            .filter(|(owner, _)| *owner == account)
            .and_then(|(_, name)| self.role(&name).ok())
            .ok_or_else(|| {
                denied(format!(
                    "The role {role_arn} does not exist in account {account}."
                ))
            })?;

        if !self.trusts_service(&role, role_arn, service, source_arn) {
            return Err(denied(format!(
                "The trust policy of {role_arn} does not allow sts:AssumeRole for {service}."
            )));
        }

        let session = SessionRequest {
            session: request.name,
            secs: Some(secs),
            ..SessionRequest::default()
        };
        let keys = request
            .keys
            .iter()
            .map(|&(key, value)| (key.to_owned(), value.to_owned()));
        self.create_role_session(&role, account, secs, session, keys.collect())
    }

    /// Whether a role's trust policy allows a service to assume it for the resource `source_arn`.
    pub fn trusts_service(
        &self,
        role: &Role,
        role_arn: &str,
        service: &str,
        source_arn: &str,
    ) -> bool {
        let account = self.account();
        let (owner, region) = (
            account.to_string(),
            source_arn.split(':').nth(3).unwrap_or_default(),
        );
        let mut context = Context::for_service(
            service,
            (&owner, region),
            (&owner, source_arn),
            self.now_ms(),
        )
        .declaring(STS_CONDITION_KEYS.into());
        add_role_keys(&mut context, account, role);
        let assume = iam::Request {
            caller: iam::Caller::Service(service),
            action: "sts:AssumeRole",
            resource: role_arn,
            context: &context,
        };
        iam::Policy::parse(&role.trust)
            .is_ok_and(|trust| trust.evaluate(&assume).outcome == Outcome::Allow)
    }

    /// Issues credentials with only the permissions of `policy`, for a process that the node starts.
    ///
    /// # Errors
    /// The policy is invalid.
    pub fn restricted_session(
        &mut self,
        name: &str,
        policy: &str,
        secs: u32,
    ) -> Result<Session, IdentityError> {
        let root = Principal::new(self.account(), Actor::Root, String::new());
        let request = SessionRequest {
            session: name,
            policy: Some(policy),
            ..SessionRequest::default()
        };
        self.federation_token(&root, secs, request)
    }
}
