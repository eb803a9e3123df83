//! The crate's entry point: resolves access keys to principals, and runs IAM transactions.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_types::{AccountId, boxed};
use tokio::sync::{Mutex, SetOnce};
use tokio::time::Instant;

use crate::cluster_mode::Mode;
use crate::error::{IdentityError, Kind};
use crate::lease::{self, Lease};
use crate::limits::{CACHED_PRINCIPALS_MAX, CHANGE_ATTEMPTS_MAX};
use crate::mode::{AuthMode, ModeSetting};
use crate::principal::{Actor, Principal};
use crate::resolved_roles::ResolvedRole;
use crate::secrets::MacKeys;
use crate::transaction::{Transaction, Values};

/// The timeout for catching up with the catalog's leader, for example after an unknown access key.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node confirms that its local catalog is current, and how long it trusts that catalog without a
/// confirmation. After that, a key's permissions may have been revoked.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(5);
const CATALOG_AGE_MAX: Duration = Duration::from_secs(30);
/// Under `enforce`, how often a node renews its [`Lease`].
const LEASE_RENEW_INTERVAL: Duration = Duration::from_secs(1);

/// A configured access key for the root of the default account.
#[derive(Clone, PartialEq, Eq)]
pub struct RootKey {
    /// The access key ID.
    pub access_key: String,
    /// The secret access key.
    pub secret: String,
}

/// Omits the secret.
impl std::fmt::Debug for RootKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RootKey({})", self.access_key)
    }
}

/// This node's view of principals and their permissions.
pub struct Identity {
    pub(crate) broker: Broker,
    pub(crate) setting: ModeSetting,
    /// The mode that this node determined at startup. A mode that was stored since takes precedence.
    pub(crate) settled: SetOnce<AuthMode>,
    root: Option<(String, Arc<Principal>)>,
    cache: RwLock<Cache>,
    /// When the last successful catch-up with the leader started.
    last_catch_up: Mutex<Option<Instant>>,
    lease: Lease,
}

/// Data that is cached from the catalog.
#[derive(Default)]
pub(crate) struct Cache {
    /// The catalog's generation when the cache was last validated.
    generation: u64,
    /// The version of the catalog values that the cache was built from.
    version: u64,
    pub(crate) mode: Option<AuthMode>,
    mac_keys: Option<Arc<MacKeys>>,
    principals: HashMap<String, Arc<Principal>>,
    /// By account and name.
    roles: HashMap<(AccountId, String), Arc<ResolvedRole>>,
    principal_bytes: usize,
}

impl Cache {
    /// Counts a new entry, and empties the caches first if they are full.
    fn reserve(&mut self, bytes: usize, memory: &levada_capacity::MemoryPool) {
        if self.principals.len() + self.roles.len() >= CACHED_PRINCIPALS_MAX
            || self.principal_bytes >= memory.allowance(levada_capacity::Cache::Principals)
        {
            self.principals.clear();
            self.roles.clear();
            self.principal_bytes = 0;
        }
        self.principal_bytes += bytes;
    }
}

struct CatalogValues<'a>(&'a Broker);

impl Values for CatalogValues<'_> {
    fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
        self.0.catalog().value(kind, name)
    }

    fn page(
        &self,
        kind: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<(String, Bytes)> {
        self.0.catalog().values(kind, prefix, after, max)
    }
}

impl Identity {
    /// Creates the view over a broker's catalog. `root` is valid for the root of `account`, regardless of the catalog.
    pub fn new(
        broker: Broker,
        setting: ModeSetting,
        root: Option<RootKey>,
        account: AccountId,
    ) -> Self {
        let principal = |key: RootKey| {
            let mut principal = Principal::new(account, Actor::Root, key.secret);
            principal.access_key.clone_from(&key.access_key);
            (key.access_key, Arc::new(principal))
        };
        Self {
            broker,
            setting,
            settled: SetOnce::new(),
            root: root.map(principal),
            cache: RwLock::default(),
            last_catch_up: Mutex::default(),
            lease: Lease::new(),
        }
    }

    /// The ID of the key that this node's configuration gives the root of an account.
    pub fn configured_root_key(&self, account: AccountId) -> Option<&str> {
        let (id, root) = self.root.as_ref()?;
        (root.account == account).then_some(id)
    }

    /// Resolves a key that [`Self::lookup_local`] did not find. It first catches up with the catalog's leader, because
    /// another node may just have created the key.
    ///
    /// # Errors
    /// The catalog is unavailable, so it is unknown whether the key exists and is still valid.
    #[boxed]
    pub async fn lookup(
        &self,
        access_key: &str,
        token: Option<&str>,
        now_ms: u64,
    ) -> Result<Option<Arc<Principal>>, RouteError> {
        self.catch_up_coalesced().await?;
        Ok(self.lookup_local(access_key, token, now_ms))
    }

    /// Resolves an access key in the local catalog. A temporary key needs its session token.
    pub fn lookup_local(
        &self,
        access_key: &str,
        token: Option<&str>,
        now_ms: u64,
    ) -> Option<Arc<Principal>> {
        if let Some((_, root)) = self.root.as_ref().filter(|(id, _)| id == access_key) {
            return Some(root.clone());
        }
        let version = {
            let cache = self.cache();
            if let Some(found) = cache.principals.get(access_key)
                && found.token.as_deref() == token
            {
                return Some(found.clone());
            }
            cache.version
        };
        let values = CatalogValues(&self.broker);
        let transaction = Transaction::new(&values, AccountId::DEFAULT, now_ms);
        let found = match token {
            None => transaction.principal_of_key(access_key),
            Some(ciphertext) => {
                let decrypted = transaction.decrypt_token(ciphertext);
                let decrypted = decrypted.filter(|token| token.access_key == access_key)?;
                let principal = transaction.principal_of_session(&decrypted);
                principal.map(|principal| Principal {
                    token: Some(ciphertext.to_owned()),
                    ..principal
                })
            }
        };
        let found = Arc::new(Principal {
            access_key: access_key.to_owned(),
            ..found?
        });
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        if cache.version == version {
            cache.reserve(found.memory_bytes(), self.broker.memory());
            cache
                .principals
                .insert(access_key.to_owned(), found.clone());
        }
        Some(found)
    }

    /// Looks a role up in the local catalog. Its parsed policies are cached.
    pub fn resolve_role(&self, account: AccountId, name: &str) -> Arc<ResolvedRole> {
        let key = (account, name.to_owned());
        let version = {
            let cache = self.cache();
            if let Some(role) = cache.roles.get(&key) {
                return Arc::clone(role);
            }
            cache.version
        };
        let role = Arc::new(self.read_local(account, 0, |account| account.resolve_role(name)));
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        if cache.version == version {
            cache.reserve(name.len() + role.memory_bytes(), self.broker.memory());
            cache.roles.insert(key, Arc::clone(&role));
        }
        role
    }

    /// The current state of a principal that was looked up earlier. None if its key, user or role is inactive or deleted.
    pub fn refresh(&self, principal: &Principal, now_ms: u64) -> Option<Arc<Principal>> {
        let current = self.lookup_local(&principal.access_key, principal.token.as_deref(), now_ms);
        current.filter(|current| current.secret == principal.secret)
    }

    /// The keys that sign receipt handles and tokens. `None` until the cluster has a secret.
    pub fn mac_keys(&self) -> Option<Arc<MacKeys>> {
        self.cache().mac_keys.clone()
    }

    /// The cache, which is rebuilt if a catalog value has changed.
    pub(crate) fn cache(&self) -> RwLockReadGuard<'_, Cache> {
        let read = || self.cache.read().unwrap_or_else(PoisonError::into_inner);
        // Read before the catalog, so that the next call sees any concurrent change.
        let generation = self.broker.catalog().generation();
        let cache = read();
        if cache.generation == generation {
            return cache;
        }
        drop(cache);
        // Locked first, so that a slow thread cannot replace newer state with what it read earlier.
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        let version = self.broker.catalog().values_version();
        let values = CatalogValues(&self.broker);
        let transaction = Transaction::new(&values, AccountId::DEFAULT, 0);
        let mode = Mode::load(&transaction);
        let secret = transaction.find_secret();
        let authenticating_since = mode.as_ref().and_then(Mode::authenticating_since);
        if cache.version != version {
            *cache = Cache {
                version,
                mode: mode.and_then(|mode| mode.explicit()),
                mac_keys: secret
                    .and_then(|secret| secret.mac_keys(authenticating_since))
                    .map(Arc::new),
                ..Cache::default()
            };
        }
        cache.generation = generation;
        drop(cache);
        read()
    }

    /// Brings the local catalog up to date with the leader. Concurrent callers share one request, however many unknown
    /// keys arrive.
    async fn catch_up_coalesced(&self) -> Result<(), RouteError> {
        let requested_at = Instant::now();
        let catch_up = async {
            let mut last_catch_up = self.last_catch_up.lock().await;
            if last_catch_up.is_some_and(|started| started > requested_at) {
                return Ok(());
            }
            let started = Instant::now();
            self.broker.catch_up_catalog().await?;
            *last_catch_up = Some(started);
            self.mark_current(started);
            Ok(())
        };
        let result = tokio::time::timeout(CATCH_UP_TIMEOUT, catch_up).await;
        result.unwrap_or(Err(RouteError::Unavailable))
    }

    fn mark_current(&self, at: Instant) {
        self.lease
            .renew(at, self.broker.catalog().membership_view());
    }

    /// Whether this node has recently confirmed its catalog with the leader. If not, it may accept keys that have been
    /// revoked.
    pub fn is_current(&self) -> bool {
        self.lease.catalog_age() < CATALOG_AGE_MAX
    }

    /// Whether this node's catalog has every acknowledged revocation. Contacts the leader only if the node's lease has
    /// expired.
    pub async fn confirm_current(&self) -> bool {
        self.lease.is_held() || self.renew_lease().await
    }

    /// A node that has been disconnected for a long time fails immediately, instead of making every request wait.
    #[boxed]
    async fn renew_lease(&self) -> bool {
        self.is_current() && self.catch_up_coalesced().await.is_ok()
    }

    /// Waits until every node has this node's latest change or has lost its lease.
    async fn outlast_leases(&self) {
        let expiry = Instant::now() + lease::EXPIRY;
        let broker = &self.broker;
        let is_confirmed = broker.catalog().confirm_everywhere(lease::DURATION).await
            && self
                .lease
                .is_limited_to_members(broker.catalog().membership_view());
        if !is_confirmed {
            tokio::time::sleep_until(expiry).await;
        }
    }

    /// Periodically confirms that the local catalog is current. Runs for the lifetime of the node.
    #[boxed]
    pub async fn run_catch_up_loop(&self) {
        loop {
            let started = Instant::now();
            if self.broker.catch_up_catalog().await.is_ok() {
                self.mark_current(started);
            }
            let is_enforced = self.mode() == AuthMode::Enforce;
            tokio::time::sleep(if is_enforced {
                LEASE_RENEW_INTERVAL
            } else {
                CATCH_UP_INTERVAL
            })
            .await;
        }
    }

    /// Reads an account's identities from the local catalog, without contacting the leader.
    pub fn read_local<T>(
        &self,
        account: AccountId,
        now_ms: u64,
        read: impl FnOnce(&Transaction<'_>) -> T,
    ) -> T {
        let values = CatalogValues(&self.broker);
        read(&Transaction::new(&values, account, now_ms))
    }

    /// Reads an account's identities after catching up with the catalog's leader.
    ///
    /// # Errors
    /// `read` fails, or the leader does not respond.
    pub async fn read<T, E: From<IdentityError>>(
        &self,
        account: AccountId,
        now_ms: u64,
        read: impl FnOnce(&Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.catch_up().await?;
        let values = CatalogValues(&self.broker);
        read(&Transaction::new(&values, account, now_ms))
    }

    /// Changes an account's identities. `edit` runs again after a conflicting change. When this returns, every
    /// reachable node enforces the change.
    ///
    /// # Errors
    /// `edit` fails, or the catalog cannot be updated.
    pub async fn change<T, E: From<IdentityError>>(
        &self,
        account: AccountId,
        now_ms: u64,
        edit: impl Fn(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            self.catch_up().await?;
            let (output, writes) = {
                let values = CatalogValues(&self.broker);
                let mut transaction = Transaction::new(&values, account, now_ms);
                let output = edit(&mut transaction)?;
                (output, transaction.into_writes())
            };
            if self.write(writes).await? {
                return Ok(output);
            }
        }
        Err(IdentityError::from(RouteError::Overloaded).into())
    }

    async fn catch_up(&self) -> Result<(), IdentityError> {
        Ok(self.broker.catch_up_catalog().await?)
    }

    /// Commits the writes. Returns false if a row has changed since it was read.
    #[boxed]
    async fn write(&self, writes: Vec<ValueWrite>) -> Result<bool, IdentityError> {
        if writes.is_empty() {
            return Ok(true);
        }
        // Creating rows cannot revoke access.
        let may_revoke = writes.iter().any(|write| write.if_version != Some(0));
        match self.broker.catalog().set_values(writes).await? {
            Ok(()) => {
                if may_revoke && self.mode() == AuthMode::Enforce {
                    self.outlast_leases().await;
                }
                Ok(true)
            }
            Err(CatalogError::Changed) => Ok(false),
            Err(_) => Err(IdentityError::new(
                Kind::LimitExceeded,
                "The cluster's metadata catalog is full. Delete unused users, policies or other resources.",
            )),
        }
    }
}
