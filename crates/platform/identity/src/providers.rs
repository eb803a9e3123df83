//! OpenID Connect identity providers. Their tokens let a workload without an access key, such as a Kubernetes pod or a
//! CI job, assume a role.

use levada_types::AccountId;

use crate::error::{IdentityError, Kind};
use crate::rows::Provider;
use crate::transaction::Transaction;
use crate::{tags, web_tokens};

const TAGS: &str = "TagsPerOpenIDConnectProvider";
/// The maximum number of a provider's client IDs, which its tokens carry in `aud`.
const AUDIENCES_MAX: usize = 100;
/// The maximum length of a provider's key set (JWKS).
const KEYS_CHARS_MAX: usize = 65_536;

/// The name that a provider is stored under: its URL without the scheme and trailing slashes.
pub(crate) fn name_of(url: &str) -> &str {
    let name = url.split_once("://").map_or(url, |(_, name)| name);
    name.trim_end_matches('/')
}

/// The ARN of a provider.
pub fn provider_arn(partition: &str, account: AccountId, name: &str) -> String {
    format!("arn:{partition}:iam::{account}:oidc-provider/{name}")
}

impl Provider {
    /// The URL as it was registered, without `https://`.
    pub fn url(&self) -> String {
        let slash = if self.has_trailing_slash { "/" } else { "" };
        format!("{}{slash}", self.name)
    }
}

impl Transaction<'_> {
    /// Looks up a provider by its ARN or name.
    ///
    /// # Errors
    /// The provider does not exist.
    pub fn provider(&self, arn: &str) -> Result<Provider, IdentityError> {
        let name = arn
            .split_once(":oidc-provider/")
            .map_or(arn, |(_, name)| name);
        self.find(name.trim_end_matches('/')).ok_or_else(|| {
            let message = format!("OpenIDConnect Provider not found for arn {arn}");
            IdentityError::new(Kind::NoSuchEntity, message)
        })
    }

    /// Creates a provider, whose signing keys come from discovery.
    ///
    /// # Errors
    /// The URL is invalid or already registered.
    pub fn create_provider(
        &mut self,
        url: &str,
        audiences: Vec<String>,
        thumbprints: Vec<String>,
        added: &[(String, String)],
    ) -> Result<Provider, IdentityError> {
        if !url.starts_with("https://") || name_of(url).is_empty() {
            return Err(IdentityError::new(
                Kind::Validation,
                "Invalid Open ID Connect Provider URL",
            ));
        }
        let name = name_of(url);
        if self.find::<Provider>(name).is_some() {
            let message = format!("Provider with url {url} already exists.");
            return Err(IdentityError::new(Kind::EntityAlreadyExists, message));
        }
        let mut provider = Provider {
            name: name.to_owned(),
            has_trailing_slash: url.ends_with('/'),
            audiences: audiences.into_iter().collect(),
            thumbprints,
            created_ms: self.now_ms,
            ..Provider::default()
        };
        tags::add(&mut provider.tags, added, TAGS)?;
        self.put_provider(&provider)?;
        Ok(provider)
    }

    /// Sets a provider's signing keys (JWKS), and creates the provider if it does not exist. Without `keys`, they come
    /// from discovery.
    ///
    /// # Errors
    /// The key set is invalid.
    pub fn trust_provider(
        &mut self,
        url: &str,
        keys: Option<&str>,
        audiences: Vec<String>,
    ) -> Result<Provider, IdentityError> {
        if keys.is_some_and(|keys| keys.len() > KEYS_CHARS_MAX || !web_tokens::has_keys(keys)) {
            let message = "invalid identity provider key set (JWKS): expected a JSON document with `keys`, such as the output of `kubectl get --raw /openid/v1/jwks`";
            return Err(IdentityError::new(Kind::Validation, message));
        }
        let mut provider = match self.find::<Provider>(name_of(url)) {
            Some(provider) => provider,
            None => self.create_provider(url, Vec::new(), Vec::new(), &[])?,
        };
        provider.audiences.extend(audiences);
        keys.unwrap_or_default().clone_into(&mut provider.keys);
        self.put_provider(&provider)?;
        Ok(provider)
    }

    /// Changes a provider.
    ///
    /// # Errors
    /// The provider does not exist, or would have too many client IDs.
    pub fn update_provider(
        &mut self,
        arn: &str,
        change: impl FnOnce(&mut Provider),
    ) -> Result<(), IdentityError> {
        let mut provider = self.provider(arn)?;
        change(&mut provider);
        self.put_provider(&provider)
    }

    /// Adds and removes tags of a provider.
    ///
    /// # Errors
    /// It does not exist, or would have too many tags.
    pub fn tag_provider(
        &mut self,
        arn: &str,
        added: &[(String, String)],
        removed: &[String],
    ) -> Result<(), IdentityError> {
        let mut provider = self.provider(arn)?;
        tags::remove(&mut provider.tags, removed);
        // A stored provider may exceed the quota, and must be able to shrink.
        if !added.is_empty() {
            tags::add(&mut provider.tags, added, TAGS)?;
        }
        self.put_provider(&provider)
    }

    fn put_provider(&mut self, provider: &Provider) -> Result<(), IdentityError> {
        if provider.audiences.len() > AUDIENCES_MAX {
            return Err(IdentityError::quota(
                "ClientIdsPerOpenIdConnectProvider",
                AUDIENCES_MAX,
            ));
        }
        self.put(&provider.name, provider);
        Ok(())
    }

    /// Deletes a provider. Sessions that were issued for its tokens stay valid until they expire.
    ///
    /// # Errors
    /// The provider does not exist.
    pub fn delete_provider(&mut self, arn: &str) -> Result<(), IdentityError> {
        let provider = self.provider(arn)?;
        self.remove::<Provider>(&provider.name);
        Ok(())
    }

    /// Lists the account's providers.
    pub fn providers(&self) -> Vec<Provider> {
        self.all(
            |provider: &Provider| &provider.name,
            |_| true,
            |provider| provider,
        )
    }
}
