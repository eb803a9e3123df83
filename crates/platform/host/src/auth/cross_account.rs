//! Evaluates the policies of other accounts' resources for workers, which run without a caller.

use std::collections::{BTreeMap, BTreeSet};

use levada_identity::Actor;
use levada_policy::iam::{self, Outcome};
use levada_types::{AccountId, Region};
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::caller::Caller;

/// The principal as whom a worker is authorized by the policy of another account's resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Requester {
    /// Its ARNs: for a role session, those of the session and of the role.
    pub arns: Vec<String>,
    /// The condition keys that describe it, such as `aws:PrincipalArn`.
    pub condition_keys: BTreeMap<String, String>,
}

impl Requester {
    /// A role of `account`, or else the account's root.
    pub fn of_role(account: AccountId, region: &Region, role: Option<&str>) -> Self {
        match role.filter(|role| is_in_account(role, &account.to_string())) {
            Some(role) => named(role),
            None => named(&Caller::internal(account, region.clone()).arn()),
        }
    }
}

const PRINCIPAL_ARN: &str = "aws:PrincipalArn";

/// Describes a caller, so that policies can be evaluated for it after its request has ended.
pub fn requester(caller: &Caller) -> Requester {
    let mut arns = vec![caller.arn()];
    let mut condition_keys = BTreeMap::new();
    let mut set = |key: &str, value: &str| condition_keys.insert(key.to_owned(), value.to_owned());
    if let Some(address) = caller.address() {
        set("aws:SourceIp", &address.to_string());
    }
    if let Some(principal) = caller.principal() {
        let arn = principal.principal_arn(caller.region.partition());
        set(PRINCIPAL_ARN, &arn);
        set("aws:PrincipalType", principal.kind());
        set("aws:userid", &principal.user_id());
        if let Actor::User { name, .. } = &principal.actor {
            set("aws:username", name);
        }
        for (key, value) in &principal.tags {
            set(&format!("aws:PrincipalTag/{key}"), value);
        }
        arns.push(arn);
    }
    Requester {
        arns,
        condition_keys,
    }
}

/// A requester of which only the ARN is known.
fn named(arn: &str) -> Requester {
    Requester {
        arns: vec![arn.to_owned()],
        condition_keys: BTreeMap::from([(PRINCIPAL_ARN.to_owned(), arn.to_owned())]),
    }
}

fn is_in_account(arn: &str, account: &str) -> bool {
    arn.starts_with("arn:") && arn.split(':').nth(4) == Some(account)
}

/// A source or destination.
pub struct SharedResource<'a> {
    /// Its ARN.
    pub arn: &'a str,
    /// Its account.
    pub owner: AccountId,
    /// Its region.
    pub region: &'a Region,
    /// Its resource-based policy.
    pub policy: Option<&'a str>,
    /// Its tags.
    pub tags: &'a BTreeMap<String, String>,
}

impl SharedResource<'_> {
    /// Evaluates the resource's policy for a function of `account`. Statements about `role` apply too.
    pub fn evaluate(
        &self,
        access: &Access,
        (account, role): (AccountId, Option<&str>),
        requester: &Requester,
        action: &str,
    ) -> Outcome {
        let Some(policy) = self.policy.and_then(|text| access.policies.parsed(text)) else {
            return Outcome::NoMatch;
        };
        let mut context =
            access.context_of(&Caller::internal(account, self.region.clone()), self.owner);
        let account = account.to_string();
        // As for other services, a request inside the cluster counts as secure.
        context.set("aws:SecureTransport", vec!["true".to_owned()]);
        for (key, value) in &requester.condition_keys {
            context.set(key, vec![value.clone()]);
        }
        context.insert_resource_tags(action, self.tags);
        let role = role.filter(|role| is_in_account(role, &account));
        let names: Vec<&str> = requester
            .arns
            .iter()
            .map(String::as_str)
            .chain(role)
            .collect();
        let request = iam::Request {
            caller: iam::Caller::Aws {
                account: &account,
                names: &names,
            },
            action,
            resource: self.arn,
            context: &context,
        };
        policy.evaluate(&request).outcome
    }

    /// Who may have created a mapping that has no stored requester: the root, or any principal of the account that the policy names.
    pub fn possible_requesters(&self, account: AccountId) -> Vec<Requester> {
        let root = Caller::internal(account, self.region.clone()).arn();
        let account = account.to_string();
        let strings = self.policy.unwrap_or_default().split('"');
        let arns: BTreeSet<_> = strings
            .filter(|text| is_in_account(text, &account))
            .collect();
        std::iter::once(&*root).chain(arns).map(named).collect()
    }
}
