//! `[s3]`: built-in buckets, or an external object store.

use std::net::{IpAddr, SocketAddr};

use levada_host::auth::buckets::BucketRules;
use levada_host::web::hostnames::host_of;
use url::Url;

use super::{Config, ConfigError, Secret, file};

const MAX_BYTES_DEFAULT: u64 = 10 << 30;

/// The object store's settings. Those that are not set come from AWS's environment variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct S3 {
    /// Whether to serve built-in buckets. By default, they are served unless an external store is configured.
    pub built_in: Option<bool>,
    /// The limit of the total size of built-in buckets.
    pub max_bytes: u64,
    /// Its URL.
    pub endpoint: Option<String>,
    /// Its region.
    pub region: Option<String>,
    /// The access key ID and the secret key, which must be set together.
    pub keys: Option<(String, Secret)>,
    /// Which buckets each account may use.
    pub buckets: BucketRules,
}

/// Checks `[s3]`.
pub(super) fn complete(file: file::S3) -> Result<S3, ConfigError> {
    let keys = match (file.access_key, file.secret_key) {
        (Some(key), Some(secret)) => Some((key, Secret(secret))),
        (None, None) => None,
        _ => {
            let why = "s3.access_key and s3.secret_key must be set together; set both or neither";
            return Err(ConfigError::Inconsistent(why.to_owned()));
        }
    };
    Ok(S3 {
        built_in: file.built_in,
        max_bytes: file.max_bytes.unwrap_or(MAX_BYTES_DEFAULT),
        endpoint: file.endpoint,
        region: file.region.map(|region| region.to_string()),
        keys,
        buckets: BucketRules::parse(&file.buckets.unwrap_or_default())
            .map_err(ConfigError::Inconsistent)?,
    })
}

/// Whether a URL addresses one of this node's listeners, or the same port on another member of the cluster.
fn is_own_url(url: &str, listeners: &[SocketAddr], members: &[String]) -> bool {
    let Ok(url) = Url::parse(url) else {
        return false;
    };
    let host = host_of(url.host_str().unwrap_or_default());
    let ip = host.parse::<IpAddr>().ok();
    let is_local = host.split('.').any(|label| label == "localhost")
        || ip.is_some_and(|ip| ip.is_loopback() || ip.is_unspecified());
    let is_member = !is_local && members.iter().any(|member| host_of(member) == host);
    listeners.iter().any(|listener| {
        let accepts_local = listener.ip().is_loopback() || listener.ip().is_unspecified();
        url.port_or_known_default() == Some(listener.port())
            && (is_member || ip == Some(listener.ip()) || (is_local && accepts_local))
    })
}

impl Config {
    /// The setting or variable of this process that selects an external store; None if the node serves built-in buckets.
    pub(crate) fn external_store_source(&self) -> Option<&'static str> {
        let tls = self.tls.iter().map(|tls| tls.listen);
        let listeners: Vec<_> = tls.chain([self.http_listen]).collect();
        let members = self.peers.as_ref().map(|peers| peers.members.as_slice());
        self.s3.external_source(
            &|name| std::env::var(name).ok(),
            &listeners,
            members.unwrap_or_default(),
            self.public_url.as_deref(),
        )
    }
}

impl S3 {
    /// The setting or variable that selects an external store; None if the node serves built-in buckets.
    ///
    /// A shell that is set up for Levada's clients selects none: its endpoint is the node itself, or its keys are placeholders.
    fn external_source(
        &self,
        variable: &dyn Fn(&str) -> Option<String>,
        listeners: &[SocketAddr],
        members: &[String],
        public_url: Option<&str>,
    ) -> Option<&'static str> {
        if let Some(built_in) = self.built_in {
            return (!built_in).then_some("s3.built_in");
        }
        let named =
            |name: &'static str| Some((name, variable(name).filter(|value| !value.is_empty())?));
        let configured = self.endpoint.clone().map(|url| ("s3.endpoint", url));
        if let Some((source, url)) = configured
            .or(named("AWS_ENDPOINT_URL_S3"))
            .or(named("AWS_ENDPOINT_URL"))
        {
            let url = url.trim_end_matches('/');
            return (Some(url) != public_url && !is_own_url(url, listeners, members))
                .then_some(source);
        }
        if self.keys.is_some() {
            return Some("s3.access_key");
        }
        // Without an endpoint, the store is Amazon S3, which accepts only keys that AWS issued.
        let (source, key) = named("AWS_ACCESS_KEY_ID")?;
        ((key.starts_with("AKIA") || key.starts_with("ASIA")) && !key.ends_with("EXAMPLE"))
            .then_some(source)
    }

    /// The value of one of AWS's variables: from the equivalent setting, or else from `variable`, which reads the
    /// environment.
    pub fn variable(
        &self,
        name: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Option<String> {
        let configured = match name {
            "AWS_ENDPOINT_URL_S3" => self.endpoint.clone(),
            "AWS_REGION" => self.region.clone(),
            "AWS_ACCESS_KEY_ID" => self.keys.as_ref().map(|(key, _)| key.clone()),
            "AWS_SECRET_ACCESS_KEY" => self.keys.as_ref().map(|(_, secret)| secret.0.clone()),
            // The session token belongs to the keys in the environment, not to the configured ones.
            "AWS_SESSION_TOKEN" if self.keys.is_some() => return None,
            _ => None,
        };
        configured.or_else(|| variable(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_external_store_disables_built_in_buckets() {
        for (key, endpoint, expected) in [
            ("", "", None),
            ("test", "", None),
            ("AKIAIOSFODNN7EXAMPLE", "", None),
            ("AKIA2", "http://localhost:4566/", None),
            ("test", "http://[::1]:4566", None),
            ("test", "https://mq.example.com", None),
            ("test", "http://n1:4566", None),
            ("test", "http://n1:9000", Some("AWS_ENDPOINT_URL")),
            ("AKIA2", "", Some("AWS_ACCESS_KEY_ID")),
            ("test", "http://localhost:9000", Some("AWS_ENDPOINT_URL")),
            ("test", "http://store:4566", Some("AWS_ENDPOINT_URL")),
        ] {
            let variable = |name: &str| match name {
                "AWS_ACCESS_KEY_ID" => Some(key.to_owned()),
                "AWS_ENDPOINT_URL" => Some(endpoint.to_owned()),
                _ => None,
            };
            let source = |built_in| {
                let settings = S3 {
                    built_in,
                    ..S3::default()
                };
                settings.external_source(
                    &variable,
                    &[([0, 0, 0, 0], 4566).into()],
                    &["n1:7100".to_owned()],
                    Some("https://mq.example.com"),
                )
            };
            assert_eq!(source(None), expected, "{key} {endpoint}");
            assert_eq!(
                (source(Some(true)), source(Some(false))),
                (None, Some("s3.built_in"))
            );
        }
    }

    #[test]
    fn settings_override_aws_variables() {
        let configured = S3 {
            endpoint: Some("http://store".to_owned()),
            keys: Some(("own".to_owned(), Secret("secret".to_owned()))),
            ..S3::default()
        };
        let found = |name: &str| configured.variable(name, |name| Some(format!("{name}'s")));
        assert_eq!(
            found("AWS_ENDPOINT_URL_S3").as_deref(),
            Some("http://store")
        );
        assert_eq!(found("AWS_ACCESS_KEY_ID").as_deref(), Some("own"));
        assert_eq!(found("AWS_SESSION_TOKEN"), None);
        assert_eq!(found("AWS_REGION").as_deref(), Some("AWS_REGION's"));
        assert!(!format!("{configured:?}").contains("\"secret\""));
    }
}
