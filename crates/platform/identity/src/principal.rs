//! Who an access key stands for, with all policies that say what it may do, parsed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use levada_policy::iam::{self, Policies, Refusal};
use levada_types::AccountId;
use levada_wire::sigv4::{Signature, SigningKey};
use ring::hmac;

use crate::limits::{ALLOWED_KEPT_MAX, SIGNING_KEYS_KEPT_MAX};

/// What marks begin with: no signature of a request does.
const MARKED: &[u8] = b"marked by levada\n";

/// What kind of caller it is.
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
        /// `/`, or with names between slashes.
        path: String,
    },
    /// Somebody who has become a role for a while.
    Session {
        /// The role's id, `AROA...`.
        id: String,
        /// The role's name.
        role: String,
        /// The role's path.
        path: String,
        /// What the session is called.
        session: String,
    },
    /// Somebody whom a user has given a part of what it may do.
    Federated {
        /// What the user has called it.
        name: String,
    },
}

impl Actor {
    /// What somebody of an account is called in answers and refusals.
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

/// Who calls.
pub struct Principal {
    /// The account.
    pub account: AccountId,
    /// Who of the account.
    pub actor: Actor,
    /// The user who issued a federated session.
    pub(crate) issuer: Option<Actor>,
    /// Tags of the user or role, and of the session.
    pub tags: Vec<(String, String)>,
    /// The keys of those that go on to sessions which begin in this one.
    pub(crate) transitive: Vec<String>,
    /// Condition keys that were fixed when the session began, such as `aws:SourceIdentity`.
    pub session_keys: BTreeMap<String, String>,
    /// When the key's token was issued, if it is a temporary one; milliseconds since 1970.
    pub issued_ms: Option<u64>,
    /// Until when the key is good.
    pub(crate) expires_ms: Option<u64>,
    /// What must come with each request of a temporary key.
    pub(crate) token: Option<String>,
    /// The id of the key that it was looked up by.
    pub(crate) access_key: String,
    pub(crate) secret: String,
    pub(crate) identity: Vec<Arc<iam::Policy>>,
    pub(crate) boundary: Option<Arc<iam::Policy>>,
    pub(crate) session: Option<Vec<Arc<iam::Policy>>>,
    pub(crate) signing_keys: RwLock<Vec<(Scope, SigningKey)>>,
    /// What its own policies allow it whatever the circumstances, by action and resource.
    pub(crate) allowed: RwLock<BTreeMap<String, BTreeSet<String>>>,
}

/// Day, region and service.
pub(crate) type Scope = (String, String, String);

/// No secret is said.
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
            issued_ms: None,
            expires_ms: None,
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

    /// Whether its key has had its time.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|end| end <= now_ms)
    }

    /// What it is called in answers and refusals.
    pub fn arn(&self, partition: &str) -> String {
        self.actor.arn(partition, self.account)
    }

    /// `aws:PrincipalArn`: of a session, the role's.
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

    /// Whether this is the secret of its key. How long that takes does not tell how much of it is right.
    pub fn has_secret(&self, secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let mark = hmac::sign(&key, MARKED);
        let own = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        hmac::verify(&own, MARKED, mark.as_ref()).is_ok()
    }

    /// Marks a text, so that it can be told later that it was marked with the secret of this key.
    pub fn mark(&self, text: &str) -> [u8; 32] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        let mut context = hmac::Context::with_key(&key);
        context.update(MARKED);
        context.update(text.as_bytes());
        let mut mark = [0; 32];
        mark.copy_from_slice(context.sign().as_ref());
        mark
    }

    /// The key of S3's Signature Version 2.
    pub fn signing_key_v2(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, self.secret.as_bytes())
    }

    /// The key by which its signatures of this scope are checked.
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
        if keys.len() >= SIGNING_KEYS_KEPT_MAX {
            keys.clear();
        }
        keys.push(((day.clone(), region.clone(), service.clone()), key.clone()));
        key
    }

    /// Whether it was found that its own policies allow this whatever the circumstances.
    pub fn is_allowed(&self, action: &str, resource: &str) -> bool {
        let allowed = self.allowed.read().unwrap_or_else(PoisonError::into_inner);
        allowed
            .get(action)
            .is_some_and(|resources| resources.contains(resource))
    }

    /// Whether its own policies look at nothing but the action and the resource.
    pub fn is_unconditional(&self) -> bool {
        let session = self.session.iter().flatten();
        let mut own = self.identity.iter().chain(session).chain(&self.boundary);
        own.all(|policy| policy.is_unconditional())
    }

    /// Notes that they allow this, if they look at nothing that can change.
    fn note_allowed(&self, action: &str, resource: &str) {
        if !self.is_unconditional() {
            return;
        }
        let mut allowed = self.allowed.write().unwrap_or_else(PoisonError::into_inner);
        if allowed.values().map(BTreeSet::len).sum::<usize>() >= ALLOWED_KEPT_MAX {
            allowed.clear();
        }
        let resources = allowed.entry(action.to_owned()).or_default();
        resources.insert(resource.to_owned());
    }

    /// Whether it may make a request of something, by its own policies and that of what it is asked of.
    ///
    /// # Errors
    /// The policy that keeps it from that.
    pub fn authorize(
        &self,
        request: &iam::Request<'_>,
        owner: AccountId,
        resource: Option<&iam::Policy>,
    ) -> Result<(), Refusal> {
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
            self.note_allowed(request.action, request.resource);
        }
        Ok(())
    }
}
