//! Credentials for a caller that sends its own requests, as a node does to a remote endpoint.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use levada_types::boxed;

use crate::chain::TOKEN_FILE;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::STS_TIMEOUT;
use crate::profile::{self, FileKind, Profile, Section};
use crate::provider::Provider;
use crate::settings::{Options, select_profile};
use crate::sign::Credentials;
use crate::transport::Transport;

/// Fixed credentials, or ones that are refreshed before they expire. Clones share them.
#[derive(Clone, Debug)]
pub struct CredentialSource {
    provider: Arc<Provider>,
    ca_bundle: Option<PathBuf>,
}

impl From<Credentials> for CredentialSource {
    fn from(credentials: Credentials) -> Self {
        Self {
            provider: Arc::new(Provider::Fixed(Some(credentials))),
            ca_bundle: None,
        }
    }
}

/// Compares the settings, not the cached credentials.
impl PartialEq for CredentialSource {
    fn eq(&self, other: &Self) -> bool {
        match (&*self.provider, &*other.provider) {
            (Provider::Fixed(one), Provider::Fixed(other)) => one == other,
            (Provider::Profile(one, _), Provider::Profile(other, _)) => one == other,
            _ => false,
        }
    }
}

impl Eq for CredentialSource {}

impl CredentialSource {
    /// A profile in `credentials_file`, or else in the shared files that the environment selects.
    pub fn profile(
        name: Option<&str>,
        credentials_file: Option<&Path>,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Self {
        let options = Options {
            profile: Some(name.unwrap_or(profile::DEFAULT).to_owned()),
            ..Options::default()
        };
        let mut profile = select_profile(&options, variable);
        if let Some(path) = credentials_file {
            profile.files = vec![(path.to_owned(), FileKind::Credentials)];
        }
        Self::of(profile)
    }

    /// A role that is assumed with the OpenID Connect token in a file.
    pub fn web_identity(role_arn: &str, token_file: &Path) -> Self {
        Self::of(Profile {
            name: "web identity".to_owned(),
            files: Vec::new(),
            values: Section::from([
                ("role_arn".to_owned(), role_arn.to_owned()),
                (TOKEN_FILE.to_owned(), token_file.display().to_string()),
            ]),
            is_selected: true,
        })
    }

    fn of(profile: Profile) -> Self {
        Self {
            provider: Arc::new(Provider::Profile(profile, Box::default())),
            ca_bundle: None,
        }
    }

    /// Sets the additional CA certificates for requests to STS.
    #[must_use]
    pub fn with_ca_bundle(self, ca_bundle: Option<PathBuf>) -> Self {
        Self { ca_bundle, ..self }
    }

    /// The current credentials. Roles are assumed at `sts_url`. `were_rejected` reloads them ahead of their expiry.
    #[boxed]
    pub async fn get(
        &self,
        sts_url: &str,
        region: &str,
        were_rejected: bool,
    ) -> Result<Credentials, Error> {
        if let Provider::Fixed(Some(credentials)) = &*self.provider {
            return Ok(credentials.clone());
        }
        let endpoint = Endpoint::parse(sts_url)?;
        let mut sts = Transport::new(endpoint, region.to_owned(), self.ca_bundle.clone());
        (sts.allows_proxy, sts.read_timeout) = (false, STS_TIMEOUT);
        let rejection = Error::Admin {
            status: 403,
            message: String::new(),
        };
        let mut loaded = self
            .provider
            .get(&sts, were_rejected.then_some(&rejection))
            .await?;
        if loaded.credentials.is_none() {
            loaded = self.provider.get(&sts, Some(&rejection)).await?;
        }
        let missing = || Error::Invalid("the profile has no credentials".to_owned());
        loaded.credentials.ok_or_else(missing)
    }
}
