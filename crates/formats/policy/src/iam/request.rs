//! The request that a policy decides on.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::datetime;
use super::keys::ConditionKey;

/// The properties of a request that policies evaluate.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// The principal that sent the request.
    pub caller: Caller<'a>,
    /// The action, such as `sqs:SendMessage`. It is case-insensitive.
    pub action: &'a str,
    /// The ARN of the resource.
    pub resource: &'a str,
    /// The values of condition keys.
    pub context: &'a Context,
}

/// The principal of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller<'a> {
    /// A caller without credentials.
    Anonymous,
    /// A principal of an account.
    Aws {
        /// The twelve digits of the account.
        account: &'a str,
        /// The principal's ARNs or other names. A user has one; a role session has its own, followed by the role's.
        names: &'a [&'a str],
    },
    /// A service, as `sns.amazonaws.com`.
    Service(&'a str),
    /// A user of an identity provider, by the provider's name or ARN.
    Federated(&'a str),
}

/// The values of a request's condition keys, such as `aws:SourceArn`. Keys are case-insensitive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    values: BTreeMap<String, Vec<String>>,
    pub(super) declared: Arc<[ConditionKey]>,
}

/// A context key with a second ARN of the resource. `Resource` and `NotResource` can name it by either.
pub const RESOURCE_ALIAS: &str = "levada:resourcealias";

impl Request<'_> {
    pub(super) fn resources(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.resource).chain(self.context.single(RESOURCE_ALIAS))
    }
}

impl Context {
    /// An empty context.
    pub fn new() -> Self {
        Self::default()
    }

    /// The context of a service principal that accesses an account's resource on behalf of a source resource.
    pub fn for_service(
        service: &str,
        (owner, region): (&str, &str),
        (source_account, source_arn): (&str, &str),
        now_ms: u64,
    ) -> Self {
        let mut context = Self::new();
        for (key, value) in [
            ("aws:PrincipalIsAWSService", "true"),
            ("aws:PrincipalServiceName", service),
            ("aws:PrincipalServiceNamesList", service),
            ("aws:RequestedRegion", region),
            ("aws:ResourceAccount", owner),
            // Services use TLS between each other.
            ("aws:SecureTransport", "true"),
            ("aws:SourceAccount", source_account),
            ("aws:SourceArn", source_arn),
            ("aws:ViaAWSService", "false"),
        ] {
            context.insert(key, value);
        }
        context.insert_now(now_ms);
        context
    }

    /// Sets the keys that services have declared. Without them, every missing key of the action's service fails closed.
    #[must_use]
    pub fn declaring(self, declared: Arc<[ConditionKey]>) -> Self {
        Self { declared, ..self }
    }

    /// Adds the tags of the resource that `action` addresses.
    pub fn insert_resource_tags(&mut self, action: &str, tags: &BTreeMap<String, String>) {
        let is_alias = |key: &&ConditionKey| {
            matches!(key, ConditionKey::ResourceTags(_)) && key.shares_service(action)
        };
        let alias = self.declared.iter().find(is_alias).map(|key| key.name());
        for prefix in alias.into_iter().chain(["aws:ResourceTag/"]) {
            for (key, value) in tags {
                self.insert(&format!("{prefix}{key}"), value.as_str());
            }
        }
    }

    /// Adds a value to those of a key.
    pub fn insert(&mut self, key: &str, value: impl Into<String>) {
        let values = self.values.entry(key.to_lowercase()).or_default();
        values.push(value.into());
    }

    /// Replaces the values of a key.
    pub fn set(&mut self, key: &str, values: Vec<String>) {
        self.values.insert(key.to_lowercase(), values);
    }

    /// Whether a key is known.
    pub fn has(&self, key: &str) -> bool {
        self.values.contains_key(&key.to_lowercase())
    }

    /// Adds a key without values, such as one with an empty list.
    pub fn insert_empty(&mut self, key: &str) {
        self.values.entry(key.to_lowercase()).or_default();
    }

    /// Adds the current time, in milliseconds since 1970: `aws:CurrentTime` and `aws:EpochTime`.
    pub fn insert_now(&mut self, now_ms: u64) {
        let now_ms = i64::try_from(now_ms).unwrap_or(i64::MAX);
        self.insert("aws:CurrentTime", datetime::format_iso8601(now_ms));
        self.insert("aws:EpochTime", (now_ms / 1_000).to_string());
    }

    /// The values of a key that is in lower case, if the key is known.
    pub(super) fn get(&self, key: &str) -> Option<&[String]> {
        self.values.get(key).map(Vec::as_slice)
    }

    /// The value of a key that has exactly one.
    pub(super) fn single(&self, key: &str) -> Option<&str> {
        match self.get(key) {
            Some([value]) => Some(value),
            _ => None,
        }
    }
}
