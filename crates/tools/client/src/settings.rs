//! The one rule for endpoint, region, credentials and CA bundle: an option, then a variable, then the profile, then the default.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::chain::Chain;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::profile::{self, FileKind, Profile, Section, Sections};
use crate::provider::Provider;
use crate::sign::{Credentials, PLACEHOLDER};

const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:4566";
const DEFAULT_REGION: &str = "us-east-1";

/// Looks up an environment variable.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// What a command's flags or its own configuration file specify.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The endpoint.
    pub endpoint: Option<String>,
    /// The service whose own endpoint settings apply, as AWS's config file names it: `lambda`, `kinesis_video`.
    pub service: Option<&'static str>,
    /// The region.
    pub region: Option<String>,
    /// The profile. Unlike `AWS_PROFILE`, it overrides credentials in the environment.
    pub profile: Option<String>,
    /// Certificates to trust besides the system's.
    pub ca_bundle: Option<PathBuf>,
    /// Credentials that override all others.
    pub credentials: Option<Credentials>,
    /// A credentials file that overrides the environment. `AWS_PROFILE` does not select its section.
    pub credentials_file: Option<PathBuf>,
    /// Do not use the credentials of a profile that the user has not selected.
    pub skip_default_credentials: bool,
}

/// The kind of setting that names an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An option, `LEVADA_ENDPOINT` or the default.
    Levada,
    /// A setting that AWS's tools share, which may name another kind of server.
    Aws,
}

/// The resolved settings. Clients made from them share cached credentials.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Every configured endpoint in order of precedence. The last is the default.
    pub endpoints: Vec<(Origin, String)>,
    /// The region.
    pub region: String,
    /// `key ID` or `profile NAME`; `None` if there are no usable credentials.
    pub identity: Option<String>,
    /// Why AWS's files were ignored, for the user.
    pub warning: Option<String>,
    /// The file with additional CA certificates.
    pub ca_bundle: Option<PathBuf>,
    pub(crate) provider: Arc<Provider>,
}

impl Settings {
    /// Reads variables and files, but starts no process and sends no request. An empty variable counts as unset.
    pub fn resolve(options: Options, variable: Variables<'_>) -> Result<Self, Error> {
        let variable = &|name: &str| variable(name).filter(|value| !value.is_empty());
        let profile = select_profile(&options, variable);
        let (sections, warning) = match profile.read() {
            Ok(sections) => (sections, None),
            Err(error) if profile.is_selected => return Err(error),
            Err(error) => (
                Sections::new(),
                Some(format!("ignoring the default profile: {error}")),
            ),
        };
        let section = match warning {
            None => profile.section(&sections, &profile.name)?,
            Some(_) => &Section::new(),
        };
        let setting = |name: &str, key: &str| variable(name).or_else(|| section.get(key).cloned());
        let services = section.get("services").map(|name| {
            sections.get(&format!("services {name}")).ok_or_else(|| {
                Error::Invalid(format!(
                    "profile {:?}: [services {name}] was not found",
                    profile.name
                ))
            })
        });
        let services = services
            .filter(|found| found.is_ok() || profile.is_selected)
            .transpose()?;
        let service = options.service;
        let endpoints = [
            (Origin::Levada, options.endpoint.clone()),
            (
                Origin::Aws,
                service.and_then(|id| variable(&format!("AWS_ENDPOINT_URL_{}", id.to_uppercase()))),
            ),
            (Origin::Levada, variable("LEVADA_ENDPOINT")),
            (Origin::Aws, variable("AWS_ENDPOINT_URL")),
            (
                Origin::Aws,
                service.and_then(|id| services?.get(&format!("{id}.endpoint_url")).cloned()),
            ),
            (Origin::Aws, section.get("endpoint_url").cloned()),
            (Origin::Levada, Some(DEFAULT_ENDPOINT.to_owned())),
        ];
        let provider = select_provider(&options, profile, variable);
        Ok(Self {
            endpoints: endpoints
                .into_iter()
                .filter_map(|(origin, url)| Some((origin, url?)))
                .collect(),
            region: options
                .region
                .or_else(|| variable("AWS_REGION"))
                .or_else(|| setting("AWS_DEFAULT_REGION", "region"))
                .unwrap_or_else(|| DEFAULT_REGION.to_owned()),
            ca_bundle: options
                .ca_bundle
                .or_else(|| expand_home(&setting("AWS_CA_BUNDLE", "ca_bundle")?, variable)),
            identity: identify(&provider)?,
            provider: Arc::new(provider),
            warning,
        })
    }

    /// The endpoint with the highest precedence.
    pub fn endpoint(&self) -> Result<Endpoint, Error> {
        Endpoint::parse(
            self.endpoints
                .first()
                .map_or(DEFAULT_ENDPOINT, |(_, url)| url),
        )
    }
}

pub(crate) fn select_profile(options: &Options, variable: Variables<'_>) -> Profile {
    let name = options
        .profile
        .clone()
        .or_else(|| variable("AWS_PROFILE"))
        .or_else(|| variable("AWS_DEFAULT_PROFILE"));
    let path = |name, default| expand_home(variable(name).as_deref().unwrap_or(default), variable);
    let files = [
        (path("AWS_CONFIG_FILE", "~/.aws/config"), FileKind::Config),
        (
            path("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"),
            FileKind::Credentials,
        ),
        (options.credentials_file.clone(), FileKind::Credentials),
    ];
    Profile {
        is_selected: name.is_some(),
        values: Section::new(),
        name: name.unwrap_or_else(|| profile::DEFAULT.to_owned()),
        files: files
            .into_iter()
            .filter_map(|(path, kind)| Some((path?, kind)))
            .collect(),
    }
}

fn select_provider(options: &Options, mut profile: Profile, variable: Variables<'_>) -> Provider {
    let keys = [
        variable("AWS_ACCESS_KEY_ID"),
        variable("AWS_SECRET_ACCESS_KEY"),
    ];
    if options.credentials.is_some() {
        return Provider::Fixed(options.credentials.clone());
    } else if let Some(path) = &options.credentials_file {
        profile = Profile {
            name: options
                .profile
                .as_deref()
                .unwrap_or(profile::DEFAULT)
                .to_owned(),
            files: vec![(path.clone(), FileKind::Credentials)],
            values: Section::new(),
            is_selected: true,
        };
    } else if options.profile.is_none() && keys != [None, None] {
        // An access key alone selects an account on a node that does not authenticate callers.
        let [access_key, secret_key] =
            keys.map(|key| key.unwrap_or_else(|| PLACEHOLDER.to_owned()));
        return Provider::Fixed(Some(Credentials {
            access_key,
            secret_key,
            session_token: variable("AWS_SESSION_TOKEN"),
        }));
    } else if options.skip_default_credentials && !profile.is_selected {
        return Provider::Fixed(None);
    }
    Provider::Profile(profile, Box::default())
}

/// Describes the credentials, and so reports a mistake in a selected profile before the first request.
fn identify(provider: &Provider) -> Result<Option<String>, Error> {
    let key = |credentials: &Credentials| format!("key {}", credentials.access_key);
    let profile = match provider {
        Provider::Fixed(credentials) => return Ok(credentials.as_ref().map(key)),
        Provider::Profile(profile, _) => profile,
    };
    match profile
        .read()
        .and_then(|sections| Chain::of(profile, &sections))
    {
        Ok(Some(Chain::Keys(credentials))) => Ok(Some(key(&credentials))),
        Ok(Some(_)) => Ok(Some(format!("profile {}", profile.name))),
        Err(error) if profile.is_selected => Err(error),
        Ok(None) | Err(_) => Ok(None),
    }
}

fn expand_home(path: &str, variable: Variables<'_>) -> Option<PathBuf> {
    match path.strip_prefix("~/") {
        Some(relative) => Some(Path::new(&variable("HOME")?).join(relative)),
        None => Some(path.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_override_variables_which_override_the_profile() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let config = "[profile p]\nregion=profile\nendpoint_url=6\nservices=s\naws_access_key_id=profile\n\
                      aws_secret_access_key=s\n[services s]\nlambda=\n endpoint_url=5";
        std::fs::write(&file, config).unwrap();
        let variables = [
            ("AWS_REGION", "first"),
            ("AWS_DEFAULT_REGION", "second"),
            ("AWS_ACCESS_KEY_ID", "variable"),
            ("AWS_ENDPOINT_URL_LAMBDA", "2"),
            ("LEVADA_ENDPOINT", "3"),
            ("AWS_ENDPOINT_URL", "4"),
            ("AWS_PROFILE", "p"),
            ("AWS_CONFIG_FILE", file.path().to_str().unwrap()),
        ];
        let resolve = |options, unset: usize| {
            let find = |name: &str| variables[unset..].iter().find(|pair| pair.0 == name);
            let found = Settings::resolve(options, &|name| Some(find(name)?.1.to_owned())).unwrap();
            let urls: String = found.endpoints.into_iter().map(|(_, url)| url).collect();
            let urls = urls.strip_suffix(DEFAULT_ENDPOINT).unwrap();
            format!(
                "{urls}, {}, {}",
                found.region,
                found.identity.unwrap_or_default()
            )
        };
        let options = Options {
            endpoint: Some("1".into()),
            service: Some("lambda"),
            region: Some("option".into()),
            profile: Some("p".into()),
            ..Options::default()
        };
        assert_eq!(resolve(options, 0), "123456, option, key profile");
        assert_eq!(resolve(Options::default(), 0), "346, first, key variable");
        assert_eq!(resolve(Options::default(), 1), "346, second, key variable");
        assert_eq!(resolve(Options::default(), 6), "6, profile, key profile");
        assert_eq!(resolve(Options::default(), 7), ", us-east-1, ");
    }
}
