//! Combines identity policies, the permissions boundary, session policies and the resource policy into one decision.
//!
//! Source: the IAM user guide, "Policy evaluation logic" and "Cross-account policy evaluation logic".

use std::fmt;
use std::sync::Arc;

use super::{Caller, EVALUATION_COST_MAX, Outcome, Policy, Request, Statement};

/// The policies that apply to a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policies<'a> {
    /// The caller is the root user of its account: it needs no policy of its own.
    pub is_root: bool,
    /// The resource belongs to another account than the caller's.
    pub is_foreign: bool,
    /// The identity policies of the user and its groups, or of the role.
    pub identity: &'a [Arc<Policy>],
    /// The caller's permissions boundary.
    pub boundary: Option<&'a Policy>,
    /// The session policies.
    pub session: Option<&'a [Arc<Policy>]>,
    /// The policy that is attached to the resource.
    pub resource: Option<&'a Policy>,
}

/// The type of policy that denied a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyKind {
    /// An identity-based policy.
    Identity,
    /// A resource-based policy.
    Resource,
    /// A permissions boundary.
    Boundary,
    /// A session policy.
    Session,
}

/// The reason that a request is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The type of policy responsible.
    pub kind: PolicyKind,
    /// Whether this is an explicit deny rather than an implicit one.
    pub is_explicit: bool,
}

impl Denial {
    /// No resource policy grants access: the resource belongs to another account, or does not exist.
    pub const NOT_SHARED: Self = Self::not_allowed(PolicyKind::Resource);

    const fn denied(kind: PolicyKind) -> Self {
        Self {
            kind,
            is_explicit: true,
        }
    }

    const fn not_allowed(kind: PolicyKind) -> Self {
        Self {
            kind,
            is_explicit: false,
        }
    }

    /// The ending of AWS's access denied message. `action` must be spelled as the service spells it.
    pub fn message_suffix(self, action: &str) -> String {
        let kind = match self.kind {
            PolicyKind::Identity => "identity-based policy",
            PolicyKind::Resource => "resource-based policy",
            PolicyKind::Boundary => "permissions boundary",
            PolicyKind::Session => "session policy",
        };
        if self.is_explicit {
            let article = if self.kind == PolicyKind::Identity {
                "an"
            } else {
                "a"
            };
            format!(" with an explicit deny in {article} {kind}")
        } else {
            format!(" because no {kind} allows the {action} action")
        }
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message_suffix("requested").trim_start())
    }
}

impl Policies<'_> {
    /// Checks whether the policies allow the request.
    ///
    /// # Errors
    /// Returns the first denial in AWS's evaluation order.
    pub fn authorize(&self, request: &Request<'_>) -> Result<(), Denial> {
        let of = |policies: &[Arc<Policy>]| evaluate_all(policies, request);
        let identity = of(self.identity);
        let boundary = self.boundary.map(|policy| policy.evaluate(request).outcome);
        let session = self.session.map(of);
        let resource = self.resource.map(|policy| policy.evaluate(request).outcome);
        for (kind, outcome) in [
            (PolicyKind::Identity, Some(identity)),
            (PolicyKind::Resource, resource),
            (PolicyKind::Boundary, boundary),
            (PolicyKind::Session, session),
        ] {
            if outcome == Some(Outcome::Deny) {
                return Err(Denial::denied(kind));
            }
        }
        let opens = resource == Some(Outcome::Allow);
        if self.is_foreign && !opens {
            return Err(Denial::not_allowed(PolicyKind::Resource));
        }
        if self.is_root {
            return Ok(());
        }
        let grant = self.resource.filter(|_| opens && !self.is_foreign);
        let identity = match grant.and_then(|policy| grantee(policy, request)) {
            Some(Grantee::Caller) => return Ok(()),
            Some(Grantee::SessionIssuer) => Outcome::Allow,
            Some(Grantee::Account) | None => identity,
        };
        for (kind, outcome) in [
            (PolicyKind::Identity, Some(identity)),
            (PolicyKind::Boundary, boundary),
            (PolicyKind::Session, session),
        ] {
            if outcome.is_some_and(|outcome| outcome != Outcome::Allow) {
                return Err(Denial::not_allowed(kind));
            }
        }
        Ok(())
    }
}

/// The principal that a resource policy grants a request to, from the weakest grant to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Grantee {
    /// The caller's account: the caller's own policies decide.
    Account,
    /// The role or user behind a session: the boundary and session policies still apply.
    SessionIssuer,
    /// The caller's own ARN, or all principals: only an explicit Deny stops the request.
    Caller,
}

fn grantee(policy: &Policy, request: &Request<'_>) -> Option<Grantee> {
    let statements = policy.statements.iter();
    statements
        .filter(|statement| !statement.denies && statement.mismatch(request).is_none())
        .map(|statement| statement_grantee(statement, request.caller))
        .max()
}

fn statement_grantee(statement: &Statement, caller: Caller<'_>) -> Grantee {
    let Caller::Aws { names, .. } = caller else {
        return Grantee::Caller;
    };
    let covers = |names: &[&str]| {
        let caller = Caller::Aws { account: "", names };
        let principals = statement.principals.as_ref();
        principals.is_some_and(|listed| listed.has(|principals| principals.contains(&caller)))
    };
    // A topic's default statement names its account as `Principal: *` with a condition on `aws:SourceOwner`.
    let tests = |key: &str| {
        statement
            .conditions
            .iter()
            .any(|condition| condition.key().starts_with(key))
    };
    let selects_principals = tests("aws:principal") || tests("aws:user");
    if covers(&[]) && tests("aws:sourceowner") && !selects_principals {
        Grantee::Account
    } else if covers(names.get(..1).unwrap_or_default()) {
        Grantee::Caller
    } else if covers(names) {
        Grantee::SessionIssuer
    } else {
        Grantee::Account
    }
}

/// The combined outcome of several policies.
fn evaluate_all(policies: &[Arc<Policy>], request: &Request<'_>) -> Outcome {
    let costs = policies.iter().map(|policy| policy.cost(request));
    if policies.len() > 1 && costs.fold(0, usize::saturating_add) > EVALUATION_COST_MAX {
        return Outcome::Deny;
    }
    let mut together = Outcome::NoMatch;
    for policy in policies {
        match policy.evaluate(request).outcome {
            Outcome::Deny => return Outcome::Deny,
            Outcome::Allow => together = Outcome::Allow,
            Outcome::NoMatch => {}
        }
    }
    together
}
