//! Each node's cache of the providers' discovery documents and signing keys.
//!
//! An entry is refreshed when it is used after [`REFRESH_INTERVAL`], or when a token needs another key. Unauthenticated
//! callers cause these downloads, so each provider has at most one in flight, and concurrent callers share it.

mod http;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_client::Error;
use levada_client::oidc::{self, Metadata};
use levada_outbound::Client;
use levada_types::boxed;
use tokio::time::Instant;

pub(crate) use self::http::ProviderClient;
use crate::options::{Options, Sso};

/// How long a key that a provider has withdrawn is still accepted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// How long keys are used while their provider is unavailable.
const KEYS_AGE_MAX: Duration = Duration::from_secs(86_400);
/// How long cached keys are used without another attempt after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum time between two downloads from one provider.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Cached providers.
const PROVIDERS_MAX: usize = 256;
/// The issuer of a Kubernetes cluster without public discovery, optionally followed by the cluster's domain.
const KUBERNETES_ISSUER: &str = "https://kubernetes.default.svc";

/// The cache, and the client that fills it.
pub struct Discovery {
    /// By issuer URL without a trailing slash.
    entries: Mutex<HashMap<String, Arc<Entry>>>,
    client: Client,
    sso: Option<Sso>,
    kubernetes_api: Option<String>,
}

/// What a provider has published.
pub struct Published {
    pub(crate) metadata: Metadata,
    pub(crate) keys: String,
    fetched_at: Instant,
}

#[derive(Default)]
struct Entry {
    state: Mutex<State>,
    fetching: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct State {
    published: Option<Arc<Published>>,
    /// When the last download started.
    attempted_at: Option<Instant>,
    /// When the last finished download started. A caller that disconnects cancels its download.
    finished_attempt_at: Option<Instant>,
    /// Why the last finished download failed.
    error: Option<String>,
}

impl Entry {
    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cached result, if it needs no download first.
    fn cached(&self, is_usable: &(dyn Fn(&str) -> bool + Sync)) -> Option<Arc<Published>> {
        let state = self.state().clone();
        let has_just_failed = state.error.is_some()
            && state
                .attempted_at
                .is_some_and(|at| at.elapsed() < RETRY_INTERVAL);
        let age_max = if has_just_failed {
            KEYS_AGE_MAX
        } else {
            REFRESH_INTERVAL
        };
        let published = state.published;
        published.filter(|found| found.fetched_at.elapsed() < age_max && is_usable(&found.keys))
    }
}

impl Discovery {
    pub(crate) fn new(client: Client, options: &Options) -> Self {
        Self {
            entries: Mutex::default(),
            client,
            sso: options.sso.clone(),
            kubernetes_api: options.kubernetes_api.clone(),
        }
    }

    /// A client for the requests that concern `issuer`.
    pub(crate) fn client(&self, issuer: &str) -> ProviderClient {
        let sso = self.sso.as_ref().filter(|sso| sso.is_issuer(issuer));
        ProviderClient::new(&self.client, sso.map(|sso| sso.issuer.as_str()))
    }

    fn entry(&self, issuer: &str) -> Arc<Entry> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.len() >= PROVIDERS_MAX && !entries.contains_key(issuer) {
            // Providers that have never responded go first, and then the one with the oldest keys.
            let fetched_at = |entry: &Entry| Some(entry.state().published.as_ref()?.fetched_at);
            let evicted = entries.iter().min_by_key(|(_, entry)| fetched_at(entry));
            let evicted = evicted.map(|(issuer, _)| issuer.clone());
            entries.remove(&evicted.unwrap_or_default());
        }
        Arc::clone(entries.entry(issuer.to_owned()).or_default())
    }

    /// Why the last download from the single sign-on provider failed, if it did.
    pub fn sso_error(&self) -> Option<String> {
        let entry = self.entry(self.sso.as_ref()?.issuer.trim_end_matches('/'));
        entry.state().error.clone()
    }

    /// What `issuer` publishes. If `is_usable` rejects the cached key set, it is downloaded again.
    ///
    /// # Errors
    /// The download failed, and no usable result is cached.
    #[boxed]
    pub async fn get(
        &self,
        issuer: &str,
        is_usable: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Arc<Published>, String> {
        let (issuer, requested_at) = (issuer.trim_end_matches('/'), Instant::now());
        let entry = self.entry(issuer);
        if let Some(cached) = entry.cached(is_usable) {
            return Ok(cached);
        }
        let _fetching = entry.fetching.lock().await;
        if let Some(cached) = entry.cached(is_usable) {
            return Ok(cached);
        }
        let previous = entry.state().clone();
        if previous
            .finished_attempt_at
            .is_none_or(|at| at <= requested_at)
        {
            if let Some(at) = previous.attempted_at {
                tokio::time::sleep_until(at + FETCH_INTERVAL_MIN).await;
            }
            entry.state().attempted_at = Some(Instant::now());
            let result = self.fetch(issuer).await;
            let error = result.as_ref().err().map(Error::to_string);
            if error.is_some() && error != previous.error {
                tracing::warn!(
                    issuer,
                    error,
                    "failed to download the signing keys of an identity provider"
                );
            }
            let mut state = entry.state();
            (state.finished_attempt_at, state.error) = (state.attempted_at, error);
            state.published = result.ok().map(Arc::new).or(previous.published);
        }
        let State {
            published, error, ..
        } = entry.state().clone();
        let published = if error.is_some() {
            entry.cached(is_usable)
        } else {
            published
        };
        published.ok_or_else(|| error.unwrap_or_default())
    }

    async fn fetch(&self, issuer: &str) -> Result<Published, Error> {
        let domain = issuer.strip_prefix(KUBERNETES_ISSUER);
        let is_kubernetes =
            domain.is_some_and(|domain| domain.is_empty() || domain.starts_with('.'));
        let (metadata, keys) = match self.kubernetes_api.as_ref().filter(|_| is_kubernetes) {
            // The pod's token goes only to this fixed URL, never to one from a provider's settings or documents.
            Some(api) => {
                let client = ProviderClient::kubernetes(&self.client, api).await?;
                let keys = oidc::get(&client, &format!("{api}/openid/v1/jwks")).await?;
                (Metadata::default(), keys)
            }
            None => {
                let client = self.client(issuer);
                let metadata = Metadata::discover(&client, issuer).await?;
                let keys = oidc::get(&client, &metadata.jwks_uri).await?;
                (metadata, keys)
            }
        };
        let keys = String::from_utf8(keys)
            .ok()
            .filter(|keys| levada_identity::is_key_set(keys));
        let invalid = || {
            Error::Invalid(format!(
                "the key set of {issuer} is invalid or too large, or has no RSA or EC key"
            ))
        };
        Ok(Published {
            metadata,
            keys: keys.ok_or_else(invalid)?,
            fetched_at: Instant::now(),
        })
    }

    /// Refreshes the keys of the single sign-on provider even while no one signs in, so that `levada doctor` can report an
    /// outage. Returns only if there is no such provider.
    #[boxed]
    pub async fn refresh_sso_keys(&self) {
        while let Some(sso) = &self.sso {
            // A failure is logged and stored.
            let _ = self.get(&sso.issuer, &|_| true).await;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
