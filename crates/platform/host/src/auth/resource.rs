//! A resource of any service, as authorization sees it.

use std::collections::BTreeMap;

use levada_types::{AccountId, Region};

/// The fields of a regional ARN.
#[derive(Clone, Debug)]
pub struct Arn<'a> {
    /// The whole ARN.
    pub text: &'a str,
    /// For example `sqs`.
    pub service: &'a str,
    /// The resource's region.
    pub region: Region,
    /// Its owner.
    pub account: AccountId,
    /// Everything after the account, for example `stream/clicks`.
    pub resource: &'a str,
}

impl<'a> Arn<'a> {
    /// Splits an ARN that has a region and an account.
    pub fn parse(text: &'a str) -> Option<Self> {
        let ["arn", _, service, region, account, resource] =
            text.splitn(6, ':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Self {
            text,
            service,
            region: region.parse().ok()?,
            account: account.parse().ok()?,
            resource,
        })
    }

    /// The non-empty name that follows a resource type, such as `stream/`.
    pub fn name(&self, prefix: &str) -> Option<&'a str> {
        self.resource
            .strip_prefix(prefix)
            .filter(|name| !name.is_empty())
    }
}

/// What a resource contributes to an access decision.
#[derive(Clone, Debug, Default)]
pub struct Resource {
    /// Its resource-based policy.
    pub policy: Option<String>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}
