//! Caches credentials, and reloads them before they expire and after a server has rejected them.

use std::time::SystemTime;

use tokio::sync::Mutex;

use crate::chain::Chain;
use crate::error::Error;
use crate::limits::{REFRESH_MARGIN, RELOAD_INTERVAL_MIN};
use crate::profile::Profile;
use crate::sign::Credentials;
use crate::transport::Transport;

/// Where credentials come from.
#[derive(Debug)]
pub(crate) enum Provider {
    Fixed(Option<Credentials>),
    /// The lock is held during a load, so that concurrent requests share it.
    Profile(Profile, Box<Mutex<Option<Loaded>>>),
}

/// The result of one load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) credentials: Option<Credentials>,
    /// Why the default profile's credentials are not used.
    pub(crate) skipped: Option<String>,
    expires_at: Option<SystemTime>,
    refresh_at: Option<SystemTime>,
    /// Before this time a rejection causes no reload. `None` for keys in a file, which are cheap to read.
    reload_after: Option<SystemTime>,
}

impl Provider {
    /// The current credentials. `rejection` is the error that the previous ones caused.
    pub(crate) async fn get(
        &self,
        transport: &Transport,
        rejection: Option<&Error>,
    ) -> Result<Loaded, Error> {
        let (profile, cache) = match self {
            Self::Fixed(credentials) => {
                return Ok(Loaded {
                    credentials: credentials.clone(),
                    ..Loaded::default()
                });
            }
            Self::Profile(profile, cache) => (profile, cache),
        };
        let mut cache = cache.lock().await;
        let now = SystemTime::now();
        if let Some(cached) = cache
            .as_ref()
            .filter(|cached| !cached.is_stale(now, rejection))
        {
            return Ok(cached.clone());
        }
        let retry_at = now + RELOAD_INTERVAL_MIN;
        let loaded = match (load(profile, transport).await, cache.clone()) {
            // Another program may be rewriting the file.
            (Ok(loaded), Some(cached)) if loaded.credentials.is_none() => cached,
            (Ok(loaded), _) => loaded,
            (Err(error), Some(cached)) if cached.expires_at.is_some_and(|expiry| expiry <= now) => {
                return Err(Error::Refresh(error.to_string()));
            }
            (Err(error), Some(cached)) => {
                tracing::warn!("failed to reload credentials: {error}");
                Loaded {
                    refresh_at: cached
                        .refresh_at
                        .map(|_| cached.expires_at.unwrap_or(retry_at).min(retry_at)),
                    reload_after: cached.reload_after.and(Some(retry_at)),
                    ..cached
                }
            }
            (Err(error), None) if error.is_retryable() => return Err(error),
            (Err(error), None) if profile.is_selected => {
                return Err(Error::Invalid(format!(
                    "profile {:?}: {error}",
                    profile.name
                )));
            }
            (Err(error), None) => Loaded {
                skipped: Some(error.to_string()),
                reload_after: Some(retry_at),
                ..Loaded::default()
            },
        };
        Ok(cache.insert(loaded).clone())
    }
}

impl Loaded {
    fn is_stale(&self, now: SystemTime, rejection: Option<&Error>) -> bool {
        match rejection {
            None => self.refresh_at.is_some_and(|time| time <= now),
            Some(error) => self
                .reload_after
                .is_none_or(|time| time <= now && error.is_unauthorized()),
        }
    }
}

async fn load(profile: &Profile, transport: &Transport) -> Result<Loaded, Error> {
    let profile = profile.clone();
    let chain = tokio::task::spawn_blocking(move || Chain::of(&profile, &profile.read()?));
    let Some(chain) = chain
        .await
        .map_err(|error| Error::Invalid(error.to_string()))??
    else {
        return Ok(Loaded::default());
    };
    let is_static = matches!(chain, Chain::Keys(_));
    let (credentials, expires_at) = chain.fetch(transport).await?;
    let now = SystemTime::now();
    let refresh_at = expires_at.map(|expiry| {
        let lifetime = expiry.duration_since(now).unwrap_or_default();
        expiry - REFRESH_MARGIN.min(lifetime / 2)
    });
    // A file does not say when its session token expires, so it is polled.
    let is_polled = is_static && credentials.session_token.is_some();
    let refresh_at = refresh_at.or(is_polled.then(|| now + RELOAD_INTERVAL_MIN));
    Ok(Loaded {
        credentials: Some(credentials),
        skipped: None,
        expires_at,
        refresh_at,
        reload_after: (!is_static).then(|| now + RELOAD_INTERVAL_MIN),
    })
}
