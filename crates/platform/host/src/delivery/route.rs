//! A configured connection from a resource to a target, and the identities that policies can name for it.

use std::sync::{Arc, Mutex, PoisonError};

use levada_broker::Queue;
use levada_types::{AccountId, Region};

use crate::auth::cross_account::Requester;
use crate::auth::resource::{Arn, Resource};

/// A service that delivers records.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// Its name in ARNs and metrics.
    pub service: &'static str,
    /// For example `sns.amazonaws.com`. `None` if the service acts only as a role.
    pub principal: Option<&'static str>,
    /// The service principal that a route's role must trust. `None` if the trust policy is not evaluated.
    pub trusted_as: Option<&'static str>,
    /// Whether policies see `aws:SourceArn`, `aws:SourceAccount` and `aws:SourceOwner`.
    pub has_source_keys: bool,
    /// Whether another account's grant to the principal must depend on the source. Without that, it would admit every account.
    pub needs_source_condition: bool,
    /// Whether a grant to every principal with the right `aws:SourceOwner`, as in a topic's default policy, is a grant to this service.
    pub accepts_owner_grant: bool,
    /// Whether it can use the resources of remote endpoints.
    pub can_forward: bool,
    /// What limits its records if they circulate without a client's request.
    pub loop_guard: LoopGuard,
    /// Whether it delivers to a full account, up to the overdraft limit, so that acknowledged records do not expire.
    pub may_overdraw: bool,
}

/// How a sender's deliveries are limited, in case they form a loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopGuard {
    /// Every loop also passes through another sender or a request, which limits it.
    None,
    /// The account's rate quotas apply.
    Rates,
    /// Hops are also counted in the trace header, which the target's consumers can see.
    RatesAndHops,
}

impl Sender {
    /// A service that acts as its service principal.
    pub const fn with_principal(service: &'static str, principal: &'static str) -> Self {
        Self {
            principal: Some(principal),
            trusted_as: Some(principal),
            ..Self::with_role(service)
        }
    }

    /// A service that acts as the route's role, or else as its account.
    pub const fn with_role(service: &'static str) -> Self {
        Self {
            service,
            principal: None,
            trusted_as: None,
            has_source_keys: true,
            needs_source_condition: false,
            accepts_owner_grant: false,
            can_forward: false,
            loop_guard: LoopGuard::None,
            may_overdraw: true,
        }
    }

    /// A route from the resource `source` of `account`.
    pub const fn route<'a>(
        self,
        account: AccountId,
        source: &'a str,
        target: &'a str,
    ) -> Route<'a> {
        Route {
            sender: self,
            account,
            source,
            target,
            role: None,
            grantee: None,
            grant: Grant::CrossAccount,
            cache: None,
        }
    }
}

/// When a delivery needs an `Allow` in the target's policy. A `Deny` always applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// Never, because the target's owner has consented in another way.
    Never,
    /// If the target is in another account.
    CrossAccount,
    /// Also within an account.
    Always,
    /// Also within an account, and a topic's default policy is not enough.
    Explicit,
}

/// A principal, besides the service and the role, whose grant admits a route to another account.
#[derive(Clone, Copy, Debug)]
pub enum Grantee<'a> {
    /// The route's account.
    Account,
    /// The caller who created the route.
    Creator(&'a Requester),
    /// Any principal of this account, because the creator was not stored.
    AnyOf(AccountId),
}

/// A connection from a resource to a target.
#[derive(Clone, Copy, Debug)]
pub struct Route<'a> {
    /// The service that delivers.
    pub sender: Sender,
    /// The owner of the source.
    pub account: AccountId,
    /// The ARN of the source, as in `aws:SourceArn`.
    pub source: &'a str,
    /// The ARN of the target, or its URL without credentials.
    pub target: &'a str,
    /// The configured ARN of the role that the service uses. Each authorization resolves it.
    pub role: Option<&'a str>,
    /// See [`Grantee`].
    pub grantee: Option<Grantee<'a>>,
    /// See [`Grant`].
    pub grant: Grant,
    /// Avoids repeated authorization on a busy route. It must not be shared with another route.
    pub cache: Option<&'a AuthorizationCache>,
}

/// A function's ARN without its version or alias.
pub fn unqualified(function_arn: &str) -> &str {
    function_arn
        .match_indices(':')
        .nth(6)
        .map_or(function_arn, |(at, _)| &function_arn[..at])
}

/// A target as the local catalog describes it.
#[derive(Clone, Debug)]
pub struct TargetInfo {
    /// The IAM action that writes to it.
    pub action: &'static str,
    /// The ARN that policies are evaluated for.
    pub arn: String,
    /// Its account.
    pub owner: AccountId,
    /// Its region.
    pub region: Region,
    /// Whether it exists.
    pub exists: bool,
    /// Whether an endpoint outside the cluster receives the records instead.
    pub is_external: bool,
    /// Its policy and tags.
    pub resource: Resource,
    /// Whether it has no stored policy, and AWS's default allows every principal whose `aws:SourceOwner` is its account.
    pub has_default_policy: bool,
    /// Whether AWS delivers to it only through a role. A route without one is subject to a `Deny` for its account.
    pub needs_role: bool,
    /// The size limit of a record, for senders that can shorten one.
    pub record_bytes_max: usize,
    /// The condition keys of the request.
    pub keys: Vec<(&'static str, String)>,
}

impl TargetInfo {
    /// A target in a region. `resource` is `None` if it does not exist.
    pub fn new(action: &'static str, arn: &Arn<'_>, resource: Option<Resource>) -> Self {
        let Arn {
            service,
            region,
            account,
            ..
        } = arn;
        Self {
            action,
            // Another partition in the ARN must not bypass a policy that denies the resource.
            arn: format!(
                "arn:{}:{service}:{region}:{account}:{}",
                region.partition(),
                arn.resource
            ),
            owner: *account,
            region: region.clone(),
            exists: resource.is_some(),
            resource: resource.unwrap_or_default(),
            has_default_policy: false,
            needs_role: false,
            is_external: false,
            record_bytes_max: usize::MAX,
            keys: Vec::new(),
        }
    }

    /// An existing queue.
    pub fn of_queue(queue: &Queue) -> Self {
        let arn = Arn {
            text: &queue.arn,
            service: "sqs",
            region: queue.region.clone(),
            account: queue.account,
            resource: queue.name.as_str(),
        };
        let resource = Resource {
            policy: queue.attributes.get("Policy").cloned(),
            tags: queue.tags.clone(),
        };
        Self {
            record_bytes_max: queue.settings.message_size_max_bytes as usize,
            ..Self::new("sqs:SendMessage", &arn, Some(resource))
        }
    }
}

/// A catalog generation and a second of cluster time.
type Validity = (u64, u64);

/// A route's last successful authorization. It is valid for up to a second while the catalog is unchanged.
#[derive(Debug, Default)]
pub struct AuthorizationCache(Mutex<Option<(Validity, Arc<TargetInfo>)>>);

impl AuthorizationCache {
    pub(super) fn get(&self, now: Validity) -> Option<Arc<TargetInfo>> {
        let cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cached
            .as_ref()
            .filter(|(validity, _)| *validity == now)
            .map(|(_, target)| Arc::clone(target))
    }

    pub(super) fn set(&self, now: Validity, target: Arc<TargetInfo>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((now, target));
    }
}
