//! Describes the principals for which workers evaluate resource policies. Workers run without a caller.

use std::collections::{BTreeMap, BTreeSet};

use levada_identity::Actor;
use levada_types::{AccountId, Region};
use serde::{Deserialize, Serialize};

use super::caller::Caller;

/// The principal that a worker acts as when another account's resource policy authorizes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Requester {
    /// Its ARNs: for a role session, those of the session and of the role.
    pub arns: Vec<String>,
    /// The condition keys that describe it, such as `aws:PrincipalArn`.
    pub condition_keys: BTreeMap<String, String>,
}

impl Requester {
    /// A principal of which only the ARN is known.
    pub(super) fn named(arn: &str) -> Self {
        Self {
            arns: vec![arn.to_owned()],
            condition_keys: BTreeMap::from([(PRINCIPAL_ARN.to_owned(), arn.to_owned())]),
        }
    }

    /// The root of an account.
    pub(crate) fn root(account: AccountId, region: &Region) -> Self {
        Self::named(&Caller::internal(account, region.clone()).arn())
    }

    /// The possible creators of a route that has no stored requester: the root, or any principal of the account that
    /// the policy names.
    pub(crate) fn candidates(account: AccountId, region: &Region, policy: &str) -> Vec<Self> {
        let (root, account) = (Self::root(account, region), account.to_string());
        let arns: BTreeSet<_> = policy
            .split('"')
            .filter(|text| text.starts_with("arn:") && text.split(':').nth(4) == Some(&account))
            .collect();
        std::iter::once(root)
            .chain(arns.into_iter().map(Self::named))
            .collect()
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
