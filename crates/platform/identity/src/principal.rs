//! The principal that an access key identifies, with all its parsed policies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use levada_policy::iam::{self, Denial, Policies};
use levada_types::AccountId;
use levada_wire::sigv4::{Signature, SigningKey};
use ring::hmac;

use crate::limits::{CACHED_ALLOWS_MAX, CACHED_SIGNING_KEYS_MAX};
use crate::web_identity::WebUser;

/// Prefixes the input of [`Principal::mac`], so that the result cannot be used as a request signature.
const MAC_PREFIX: &[u8] = b"marked by levada\n";

/// The kind of principal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actor {
    /// The root of its account.
    Root,
    /// A user.
    User {
        /// `AIDA...`
        id: String,
        /// Its name.
        name: String,
        /// Its IAM path, such as `/` or `/team/`.
        path: String,
    },
    /// An assumed-role session.
    Session {
        /// The role's id, `AROA...`.
        id: String,
        /// The role's name.
        role: String,
        /// The role's path.
        path: String,
        /// The session's name.
        session: String,
    },
    /// A federated user, which has a subset of the issuing user's permissions.
    Federated {
        /// The name that the issuing user gave it.
        name: String,
    },
}

impl Actor {
    /// Its ARN in responses and error messages.
    pub fn arn(&self, partition: &str, account: AccountId) -> String {
        match self {
            Self::Root => format!("arn:{partition}:iam::{account}:root"),
            Self::User { name, path, .. } => {
                format!("arn:{partition}:iam::{account}:user{path}{name}")
            }
            Self::Session { role, session, .. } => {
                format!("arn:{partition}:sts::{account}:assumed-role/{role}/{session}")
            }
            Self::Federated { name } => {
                format!("arn:{partition}:sts::{account}:federated-user/{name}")
            }
        }
    }

    /// `aws:userid`.
    pub fn user_id(&self, account: AccountId) -> String {
        match self {
            Self::Root => account.to_string(),
            Self::User { id, .. } => id.clone(),
            Self::Session { id, session, .. } => format!("{id}:{session}"),
            Self::Federated { name } => format!("{account}:{name}"),
        }
    }
}

/// An authenticated caller with its policies.
pub struct Principal {
    /// The account.
    pub account: AccountId,
    /// Its identity within the account.
    pub actor: Actor,
    /// The user who issued a federated session.
    pub(crate) issuer: Option<Actor>,
    /// Tags of the user or role, and of the session.
    pub tags: Vec<(String, String)>,
    /// The keys of the transitive tags, which chained sessions inherit.
    pub(crate) transitive: Vec<String>,
    /// Condition keys that were fixed when the session started, such as `aws:SourceIdentity`.
    pub session_keys: BTreeMap<String, String>,
    /// Whom an identity provider authenticated for the session.
    pub web_user: Option<WebUser>,
    /// When a temporary key was issued, in milliseconds since the epoch.
    pub issued_ms: Option<u64>,
    /// When a temporary key expires.
    pub(crate) expires_ms: Option<u64>,
    /// For a stored root key: the account's revocations when the key was looked up.
    pub(crate) root_revocations: Option<u64>,
    /// The session token that each request with a temporary key must include.
    pub(crate) token: Option<String>,
    /// The id of the key that it was looked up by.
    pub(crate) access_key: String,
    pub(crate) secret: String,
    pub(crate) identity: Vec<Arc<iam::Policy>>,
    pub(crate) boundary: Option<Arc<iam::Policy>>,
    pub(crate) session: Option<Vec<Arc<iam::Policy>>>,
    pub(crate) signing_keys: RwLock<Vec<(Scope, SigningKey)>>,
    /// A cache of the resources that its identity policies allow unconditionally, by action.
    pub(crate) allowed: RwLock<BTreeMap<String, BTreeSet<String>>>,
}

/// Day, region and service.
pub(crate) type Scope = (String, String, String);

/// Omits all secrets.
impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.arn("aws"))
    }
}

impl Principal {
    pub(crate) fn new(account: AccountId, actor: Actor, secret: String) -> Self {
        Self {
            account,
            actor,
            issuer: None,
            tags: Vec::new(),
            transitive: Vec::new(),
            session_keys: BTreeMap::new(),
            web_user: None,
            issued_ms: None,
            expires_ms: None,
            root_revocations: None,
            token: None,
            access_key: String::new(),
            secret,
            identity: Vec::new(),
            boundary: None,
            session: None,
            signing_keys: RwLock::default(),
            allowed: RwLock::default(),
        }
    }

    /// The access key ID and session token by which the principal can be looked up again. They cannot sign a request.
    pub fn lookup_key(&self) -> (&str, Option<&str>) {
        (&self.access_key, self.token.as_deref())
    }

    /// An estimate of its memory, for the cache of principals.
    pub(crate) fn memory_bytes(&self) -> usize {
        let policies = self
            .identity
            .iter()
            .chain(&self.boundary)
            .chain(self.session.iter().flatten());
        let tags = self.tags.iter().map(|(key, value)| key.len() + value.len());
        policies
            .map(|policy| policy.memory_bytes())
            .chain(tags)
            .chain(self.token.as_ref().map(String::len))
            .sum()
    }

    /// Whether it is the root of its account.
    pub fn is_root(&self) -> bool {
        self.actor == Actor::Root
    }

    /// False for keys from `GetFederationToken` and `GetSessionToken`: AWS bars the former from IAM, and the latter without MFA.
    pub fn may_call_iam(&self) -> bool {
        self.issued_ms.is_none() || matches!(self.actor, Actor::Session { .. })
    }

    /// Whether its key has expired.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|end| end <= now_ms)
    }

    /// Its ARN in responses and error messages.
    pub fn arn(&self, partition: &str) -> String {
        self.actor.arn(partition, self.account)
    }

    /// `aws:PrincipalArn`. For a role session, that is the role's ARN.
    pub fn principal_arn(&self, partition: &str) -> String {
        match &self.actor {
            Actor::Session { role, path, .. } => {
                format!("arn:{partition}:iam::{}:role{path}{role}", self.account)
            }
            _ => self.arn(partition),
        }
    }

    /// The ARN of the role or user behind a session. A resource policy that names it applies to the session.
    pub fn issuer_arn(&self, partition: &str) -> String {
        match &self.issuer {
            Some(issuer) => issuer.arn(partition, self.account),
            None => self.principal_arn(partition),
        }
    }

    /// `aws:userid`.
    pub fn user_id(&self) -> String {
        self.actor.user_id(self.account)
    }

    /// `aws:PrincipalType`.
    pub const fn kind(&self) -> &'static str {
        match self.actor {
            Actor::Root => "Account",
            Actor::User { .. } => "User",
            Actor::Session { .. } => "AssumedRole",
            Actor::Federated { .. } => "FederatedUser",
        }
    }

    /// Whether `secret` is its secret access key, compared in constant time.
    pub fn has_secret(&self, secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let mark = hmac::sign(&key, MAC_PREFIX);
        let own = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        hmac::verify(&own, MAC_PREFIX, mark.as_ref()).is_ok()
    }

    /// The HMAC of a text under this key's secret, by which the text can be authenticated later.
    pub fn mac(&self, text: &str) -> [u8; 32] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        let mut context = hmac::Context::with_key(&key);
        context.update(MAC_PREFIX);
        context.update(text.as_bytes());
        let mut mark = [0; 32];
        mark.copy_from_slice(context.sign().as_ref());
        mark
    }

    /// The key of S3's Signature Version 2.
    pub fn signing_key_v2(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, self.secret.as_bytes())
    }

    /// The key that verifies its signatures with this credential scope.
    pub fn signing_key(&self, signature: &Signature) -> SigningKey {
        let is_of = |((day, region, service), _): &&(Scope, SigningKey)| {
            *day == signature.date && *region == signature.region && *service == signature.service
        };
        {
            let keys = self
                .signing_keys
                .read()
                .unwrap_or_else(PoisonError::into_inner);
            if let Some((_, key)) = keys.iter().find(is_of) {
                return key.clone();
            }
        }
        let (day, region, service) = (&signature.date, &signature.region, &signature.service);
        let key = SigningKey::new(&self.secret, day, region, service);
        let mut keys = self
            .signing_keys
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        if keys.len() >= CACHED_SIGNING_KEYS_MAX {
            keys.clear();
        }
        keys.push(((day.clone(), region.clone(), service.clone()), key.clone()));
        key
    }

    /// Whether the cache shows that its identity policies allow this unconditionally.
    pub fn is_allowed(&self, action: &str, resource: &str) -> bool {
        let allowed = self.allowed.read().unwrap_or_else(PoisonError::into_inner);
        allowed
            .get(action)
            .is_some_and(|resources| resources.contains(resource))
    }

    /// Whether its identity policies depend only on the action and the resource.
    pub fn is_unconditional(&self) -> bool {
        let session = self.session.iter().flatten();
        let mut own = self.identity.iter().chain(session).chain(&self.boundary);
        own.all(|policy| policy.is_unconditional())
    }

    /// Whether any of its policies has a `Deny` statement.
    pub fn has_deny(&self) -> bool {
        let session = self.session.iter().flatten();
        let mut own = self.identity.iter().chain(session).chain(&self.boundary);
        own.any(|policy| policy.has_deny())
    }

    /// Caches an allow decision if the policies are unconditional.
    fn cache_allow(&self, action: &str, resource: &str) {
        if !self.is_unconditional() {
            return;
        }
        let mut allowed = self.allowed.write().unwrap_or_else(PoisonError::into_inner);
        if allowed.values().map(BTreeSet::len).sum::<usize>() >= CACHED_ALLOWS_MAX {
            allowed.clear();
        }
        let resources = allowed.entry(action.to_owned()).or_default();
        resources.insert(resource.to_owned());
    }

    /// Authorizes a request against its identity policies and the resource policy.
    ///
    /// # Errors
    /// Access is denied. The error names the kind of policy that denied it.
    pub fn authorize(
        &self,
        request: &iam::Request<'_>,
        owner: AccountId,
        resource: Option<&iam::Policy>,
    ) -> Result<(), Denial> {
        let policies = Policies {
            is_root: self.is_root(),
            is_foreign: owner != self.account,
            identity: &self.identity,
            boundary: self.boundary.as_deref(),
            session: self.session.as_deref(),
            resource,
        };
        policies.authorize(request)?;
        if resource.is_none() && !policies.is_foreign {
            self.cache_allow(request.action, request.resource);
        }
        Ok(())
    }
}
