//! The state of one request, and helpers for reading its members.

use levada_host::{Caller, Failure, Host};
use levada_identity::{Actor, Transaction, provider_arn};
use levada_types::AccountId;

use crate::shapes::Tag;

pub(crate) type Result<T> = std::result::Result<T, Failure>;

/// One attempt to execute a request. A write conflict starts another.
pub(crate) struct Call<'a, 'tx> {
    pub(crate) host: &'a Host,
    pub(crate) caller: &'a Caller,
    pub(crate) tx: &'a mut Transaction<'tx>,
}

impl<'a> Call<'a, '_> {
    pub(crate) fn partition(&self) -> &'a str {
        self.caller.region.partition()
    }

    pub(crate) fn arn(&self, kind: &str, path: &str, name: &str) -> String {
        let (partition, account) = (self.partition(), self.caller.account);
        format!("arn:{partition}:iam::{account}:{kind}{path}{name}")
    }

    pub(crate) fn provider_arn(&self, url: &str) -> String {
        provider_arn(self.partition(), self.caller.account, url)
    }

    /// The named user, or else the calling user. `None` stands for the account's root.
    pub(crate) fn user_or_caller<'n>(&self, name: &'n Option<String>) -> Option<&'n str>
    where
        'a: 'n,
    {
        match (name, self.caller.principal().map(|caller| &caller.actor)) {
            (Some(name), _) | (None, Some(Actor::User { name, .. })) => Some(name),
            _ => None,
        }
    }
}

pub(crate) fn path_or_root(path: &Option<String>) -> &str {
    path.as_deref().unwrap_or("/")
}

/// Converts a required or optional list of tags.
pub(crate) fn tag_pairs<'a>(tags: impl Into<Option<&'a Vec<Tag>>>) -> Vec<(String, String)> {
    let pair = |tag: &Tag| (tag.key.clone(), tag.value.clone());
    tags.into().into_iter().flatten().map(pair).collect()
}

/// Splits an IAM or STS ARN into its account and resource. A bare name belongs to `default`.
pub(crate) fn split_principal(principal: &str, default: AccountId) -> (AccountId, &str) {
    match principal.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "iam" | "sts", _, account, name] => (account.parse().unwrap_or(default), name),
        _ => (default, principal),
    }
}

/// Reads `Marker` and `MaxItems` from any list request.
macro_rules! paging {
    ($input:expr) => {
        levada_identity::Paging {
            marker: $input.marker.as_deref(),
            max: $input.max_items.map(|max| max as usize),
        }
    };
}
pub(crate) use paging;
