//! The flags that select a node and credentials, and the clients that they produce. `docs/guides/cli.md` describes the precedence.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use levada_client::{Client, Endpoint, Error, Options, Origin, Settings};
use levada_server::{OPERATOR_TOKEN, OPERATOR_TOKEN_FILE};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;

/// Maximum pages of one list: a million leases at AWS's page size.
pub(crate) const PAGES_MAX: u32 = 1_000;
const KEY_VARIABLES: [&str; 3] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
];

/// An environment variable that is set and not empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The flags of every command that sends requests.
#[derive(Args)]
pub(crate) struct ProfileArgs {
    /// Profile to use from the AWS config and credentials files [default: AWS_PROFILE]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// PEM file with CA certificates to trust in addition to the system's [default: AWS_CA_BUNDLE,
    /// then the profile's ca_bundle]
    #[arg(long, value_name = "FILE")]
    ca_bundle: Option<PathBuf>,
}

impl ProfileArgs {
    pub(crate) fn options(&self) -> Options {
        Options {
            profile: self.profile.clone(),
            ca_bundle: self.ca_bundle.clone(),
            ..Options::default()
        }
    }

    /// One client for each `--endpoint`, or one for the configured endpoint of `service`.
    pub(crate) fn clients(
        &self,
        service: &'static str,
        endpoints: &[String],
        region: Option<String>,
    ) -> Result<Vec<Client>, Error> {
        let first = Client::new(&resolve(Options {
            endpoint: endpoints.first().cloned(),
            service: Some(service),
            region,
            ..self.options()
        })?)?;
        let others = endpoints
            .iter()
            .skip(1)
            .map(|url| Ok(first.at(Endpoint::parse(url)?)));
        std::iter::once(Ok(first.clone())).chain(others).collect()
    }

    /// The variables that pass these flags on to the AWS SDK of a child process.
    pub(crate) fn child_variables(&self) -> Vec<(String, String)> {
        let mut variables = Vec::new();
        if let Some(profile) = &self.profile {
            variables.push(("AWS_PROFILE".to_owned(), profile.clone()));
            // Inherited keys would override the profile.
            let inherited = KEY_VARIABLES
                .into_iter()
                .filter(|name| variable(name).is_some());
            variables.extend(inherited.map(|name| (name.to_owned(), String::new())));
        }
        if let Some(path) = &self.ca_bundle {
            variables.push(("AWS_CA_BUNDLE".to_owned(), path.display().to_string()));
        }
        variables
    }

    /// Looks up the variables that configure an object store. Without keys in the environment, the profile supplies them.
    /// The returned client then refreshes them.
    pub(crate) async fn store_variables(
        &self,
    ) -> Result<(impl Fn(&str) -> Option<String> + use<>, Option<Client>), Error> {
        let (mut overrides, mut profile) = (BTreeMap::new(), None);
        if self.profile.is_some()
            || KEY_VARIABLES
                .into_iter()
                .all(|name| variable(name).is_none())
        {
            let settings = resolve(Options {
                service: Some("s3"),
                ..self.options()
            })?;
            // Roles are assumed at the node, as in every other command.
            let client = Client::new(&resolve(self.options())?)?;
            if let Some(keys) = client.credentials().await? {
                let values = [
                    Some(keys.access_key),
                    Some(keys.secret_key),
                    keys.session_token,
                ];
                overrides.extend(KEY_VARIABLES.into_iter().zip(values));
                profile = Some(client);
            }
            let endpoint = settings
                .endpoints
                .into_iter()
                .find(|(origin, _)| *origin == Origin::Aws);
            overrides.insert("AWS_ENDPOINT_URL_S3", endpoint.map(|(_, url)| url));
            overrides.insert("AWS_REGION", Some(settings.region));
        }
        let lookup = move |name: &str| {
            overrides
                .get(name)
                .cloned()
                .unwrap_or_else(|| variable(name))
        };
        Ok((lookup, profile))
    }
}

/// Resolves options against this process's environment.
pub(crate) fn resolve(options: Options) -> Result<Settings, Error> {
    let settings = Settings::resolve(options, &variable)?;
    if let Some(warning) = &settings.warning {
        warn(warning);
    }
    Ok(settings)
}

pub(crate) fn warn(message: &str) {
    // A closed standard error does not fail the command.
    let _ = writeln!(std::io::stderr(), "levada: {message}");
}

/// The flags that select one node.
#[derive(Args)]
pub(crate) struct NodeArgs {
    /// URL of the node to connect to [default: LEVADA_ENDPOINT, then AWS_ENDPOINT_URL, the
    /// profile's endpoint_url, http://127.0.0.1:4566]
    #[arg(long, visible_alias = "endpoint-url", value_name = "URL")]
    endpoint: Option<String>,
    #[command(flatten)]
    pub(crate) aws: ProfileArgs,
    /// Whether `AWS_ENDPOINT_URL` is known to be meant for something else.
    #[arg(skip)]
    pub(crate) ignores_aws_endpoint: bool,
    #[arg(skip)]
    client: Box<OnceCell<Client>>,
}

impl NodeArgs {
    /// Whether a flag or `LEVADA_ENDPOINT` selects the node.
    pub(crate) fn is_explicit(&self) -> bool {
        self.endpoint.is_some()
            || self.aws.profile.is_some()
            || variable("LEVADA_ENDPOINT").is_some()
    }

    /// A client that has no operator token and may use a proxy.
    pub(crate) async fn aws_client(&self) -> Result<Client, Error> {
        self.client.get_or_try_init(|| self.find()).await.cloned()
    }

    /// A client for admin operations. It uses no proxy, because a proxy would see the tokens and nodes reject proxied
    /// requests.
    #[levada_types::boxed]
    pub(crate) async fn client(&self) -> Result<Client, Error> {
        let client = self.aws_client().await?.without_proxy();
        // Read each time, because the node may have restarted.
        match operator_token()
            .filter(|_| client.endpoint().is_loopback() && self.aws.profile.is_none())
        {
            Some(token) => client.with_admin_token(OPERATOR_TOKEN, &token),
            None => Ok(client),
        }
    }

    /// Calls an admin operation.
    pub(crate) async fn admin<T: DeserializeOwned>(
        &self,
        name: &str,
        input: &impl Serialize,
    ) -> Result<T, Error> {
        self.client().await?.admin(name, input).await
    }

    /// The cluster's status.
    pub(crate) async fn status<T: DeserializeOwned>(&self) -> Result<T, Error> {
        self.client().await?.status().await
    }

    /// Takes the first endpoint, but skips an AWS setting that names another kind of server, such as the store for backups.
    async fn find(&self) -> Result<Client, Error> {
        let options = Options {
            endpoint: self.endpoint.clone(),
            ..self.aws.options()
        };
        let mut settings = resolve(options)?;
        let shared = variable("AWS_ENDPOINT_URL");
        let ignored = shared.clone().filter(|_| self.ignores_aws_endpoint);
        settings
            .endpoints
            .retain(|(origin, url)| *origin == Origin::Levada || Some(url) != ignored.as_ref());
        loop {
            let client = Client::new(&settings)?;
            let [(Origin::Aws, url), (next_origin, next), ..] = settings.endpoints.as_slice()
            else {
                return Ok(client);
            };
            match client.probe().await {
                Err(error)
                    if matches!(error.status(), Some(..500))
                        && !error.is_retryable()
                        && self.aws.profile.is_none() =>
                {
                    warn(&format!(
                        "{} is not a Levada node; using {}",
                        client.endpoint(),
                        Endpoint::parse(next)?
                    ));
                    settings.endpoints.remove(0);
                }
                // Scripts set the variable for the backup store, and must be able to operate the local node while that is down.
                Err(error)
                    if shared.as_ref() == Some(url)
                        && *next_origin == Origin::Levada
                        && self.aws.profile.is_none() =>
                {
                    warn(&format!(
                        "{error}; ignoring AWS_ENDPOINT_URL and using {}",
                        Endpoint::parse(next)?
                    ));
                    settings.endpoints.remove(0);
                }
                probed => return probed.map(|()| client),
            }
        }
    }
}

/// The token that a node on this machine writes into its data directory.
fn operator_token() -> Option<String> {
    let data = PathBuf::from(
        variable("LEVADA_DATA_DIR")
            .as_deref()
            .unwrap_or("levada-data"),
    );
    let data = levada_client::expand_home(&data).ok()?;
    let token = levada_types::read_text(data.join(OPERATOR_TOKEN_FILE)).ok()?;
    let token = token.trim();
    let is_valid = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_valid.then(|| token.to_owned())
}

/// The flags that select a region and an account.
#[derive(Args)]
pub(crate) struct ScopeArgs {
    /// AWS region of the resources [default: AWS_REGION, then AWS_DEFAULT_REGION, the profile's
    /// region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Access key ID that selects the account; use the same key as your application [default:
    /// AWS_ACCESS_KEY_ID, then the profile's key]
    #[arg(long, value_name = "KEY")]
    pub(crate) access_key: Option<String>,
}

impl ScopeArgs {
    pub(crate) fn apply(&self, client: Client) -> Client {
        client
            .with_region(self.region.clone())
            .with_access_key(self.access_key.clone())
    }
}
