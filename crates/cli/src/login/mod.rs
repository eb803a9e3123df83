//! `levada login`, `credentials` and `logout`: single sign-on with the device flow.
//!
//! These commands send only unsigned requests. The selected profile's `credential_process` may be `levada credentials`
//! itself, so they must never load its credentials.

mod cache;

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use clap::Args;
use levada_admin_model::auth::{SsoRoles, SsoSettings, SsoToken};
use levada_client::oidc::{Application, Metadata};
use levada_client::{Client, Options, Settings};
use levada_types::calendar::{rfc3339_ms, utc};

use self::cache::{Cache, Login, ProcessOutput};
use crate::connection::{ProfileArgs, resolve, warn};
use crate::display::{print, printable};
use crate::error::Error;

/// AWS SDKs run the process for every request in the last 15 minutes of their credentials, so refresh before that.
const REFRESH_MARGIN_MS: i64 = 20 * 60_000;
/// The delay after a failed refresh, while the stored credentials are still valid.
const RETRY_DELAY_MS: i64 = 60_000;
/// The wait for a response. An application is blocked meanwhile.
const READ_TIMEOUT: Duration = Duration::from_secs(15);
/// The length of a name from the server in a message.
const SHOWN_CHARS_MAX: usize = 256;

/// The cluster to sign in to.
#[derive(Args)]
pub(crate) struct ClusterArgs {
    /// URL of the cluster [default: LEVADA_ENDPOINT, then AWS_ENDPOINT_URL, the profile's
    /// endpoint_url, http://127.0.0.1:4566]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
}

/// The cluster and the role.
#[derive(Args)]
pub(crate) struct RoleArgs {
    /// Name or ARN of the role, if you may assume several.
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

impl ClusterArgs {
    fn settings(&self) -> Result<Settings, Error> {
        Ok(resolve(Options {
            endpoint: self.endpoint.clone(),
            ..self.aws.options()
        })?)
    }
}

fn connect(settings: &Settings) -> Result<Client, Error> {
    let client = Client::new(settings)?.with_read_timeout(READ_TIMEOUT);
    let endpoint = client.endpoint();
    if !endpoint.is_tls() && !endpoint.is_loopback() {
        return Err(Error::Message(format!(
            "{endpoint} is not encrypted, so your token could be intercepted; use the cluster's https:// URL"
        )));
    }
    Ok(client)
}

fn application<'a>(
    client: &'a Client,
    metadata: &'a Metadata,
    sso: &'a SsoSettings,
) -> Application<'a> {
    Application {
        http: client,
        metadata,
        client_id: &sso.client_id,
        client_secret: None,
        scopes: &sso.scopes,
    }
}

/// Signs in, and prints the profiles that use the sign-in.
pub(crate) async fn login(args: RoleArgs) -> Result<(), Error> {
    let settings = args.cluster.settings()?;
    let client = connect(&settings)?;
    let sso: SsoSettings = client.admin_unsigned("sso/settings", &()).await?;
    let tokens = async {
        let metadata = Metadata::discover(&client, &sso.issuer).await?;
        let prompt = |url: &str, code: &str| {
            warn(&format!(
                "to sign in, open {url} and confirm the code {code}"
            ))
        };
        application(&client, &metadata, &sso)
            .authorize_device(&prompt)
            .await
    };
    let tokens = tokens.await.map_err(|error| {
        let (issuer, error) = (printable(&sso.issuer, SHOWN_CHARS_MAX), error.to_string());
        let hint = match ["invalid_client", "unauthorized_client"].iter().any(|code| error.contains(code)) {
            true => "; an operator must set sso.cli_client_id to a public client that may use the device flow",
            false => "",
        };
        Error::Message(format!("failed to sign in at {issuer}: {error}{hint}"))
    })?;
    let mut login = Login {
        settings: sso,
        tokens,
        ca_bundle: settings
            .ca_bundle
            .as_ref()
            .map(std::path::absolute)
            .transpose()?,
        default_role: args.role.clone(),
        ..Login::default()
    };
    let offered = list_roles(&client, &login).await?;
    let role = args.role.as_deref();
    if role.is_some() || offered.roles.len() == 1 {
        assume_role(&client, &mut login, &offered, role).await?;
    }
    Cache::lock(client.endpoint())?.write(&login)?;
    warn(&format!(
        "signed in as {}; add these profiles to ~/.aws/config if it does not have them",
        printable(&offered.session_name, SHOWN_CHARS_MAX)
    ));
    Ok(print(&profiles(
        &client,
        &offered,
        login.ca_bundle.as_deref(),
    ))?)
}

fn profiles(client: &Client, offered: &SsoRoles, ca_bundle: Option<&Path>) -> String {
    let (url, mut text) = (client.endpoint().url(), String::new());
    for role in &offered.roles {
        // These words come from the server, and a shell may run them.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-:/".contains(c);
        let is_unique = offered.select(Some(role.name())).is_some();
        let selector =
            if is_unique { role.name() } else { &role.arn }.replace(|c| !is_plain(c), "_");
        let account = role.arn.split(':').nth(4).filter(|_| !is_unique);
        let name = ["levada"].into_iter().chain(account).chain([role.name()]);
        let name = name
            .collect::<Vec<_>>()
            .join("-")
            .replace(|c| !is_plain(c), "_");
        let _ = writeln!(
            text,
            "\n[profile {name}]\nendpoint_url = {url}\nregion = {}\ncredential_process = levada credentials --endpoint {url} --role={selector}",
            client.region()
        );
        if let Some(path) = ca_bundle {
            let _ = writeln!(text, "ca_bundle = {}", path.display());
        }
    }
    text
}

/// Prints a role's credentials, and refreshes them first if they expire soon.
pub(crate) async fn credentials(args: RoleArgs) -> Result<(), Error> {
    let mut settings = args.cluster.settings()?;
    let endpoint = settings.endpoint()?;
    let remedy = format!("run `levada login --endpoint {}`", endpoint.url());
    let cache = Cache::lock(&endpoint)?;
    let mut login = cache
        .read()
        .ok_or_else(|| Error::Message(format!("not signed in; {remedy}")))?;
    settings.ca_bundle = settings.ca_bundle.or_else(|| login.ca_bundle.clone());
    let role = args.role.or_else(|| login.default_role.clone());
    let now_ms = epoch_ms(SystemTime::now());
    let left_ms = |output: &ProcessOutput| rfc3339_ms(&output.expiration).unwrap_or(0) - now_ms;
    let stored = login.credentials.get(role.as_deref().unwrap_or_default());
    let stored = stored.filter(|output| left_ms(output) > 0).cloned();
    let output = match stored {
        Some(output) if left_ms(&output) > REFRESH_MARGIN_MS || now_ms < login.retry_at_ms => {
            output
        }
        stored => {
            let refreshed =
                refresh(&connect(&settings)?, &cache, &mut login, role.as_deref()).await;
            login.retry_at_ms = if refreshed.is_ok() {
                0
            } else {
                now_ms + RETRY_DELAY_MS
            };
            cache.write(&login)?;
            match (refreshed, stored) {
                (Ok(output), _) => output,
                (Err(error), Some(output)) => {
                    warn(&format!(
                        "using credentials that expire at {}, because the refresh failed: {error}",
                        output.expiration
                    ));
                    output
                }
                (Err(error), None) => {
                    return Err(Error::Message(format!(
                        "{error}; to sign in again, {remedy}"
                    )));
                }
            }
        }
    };
    Ok(print(&format!("{}\n", serde_json::json!(output)))?)
}

async fn refresh(
    client: &Client,
    cache: &Cache,
    login: &mut Login,
    role: Option<&str>,
) -> Result<ProcessOutput, Error> {
    let mut outage = None;
    if let Some(refresh_token) = login.tokens.refresh_token.clone() {
        let tokens = match Metadata::discover(client, &login.settings.issuer).await {
            Ok(metadata) => {
                application(client, &metadata, &login.settings)
                    .refresh(&refresh_token)
                    .await
            }
            Err(error) => Err(levada_client::Error::Refresh(error.to_string())),
        };
        match tokens {
            Ok(mut tokens) => {
                tokens.refresh_token.get_or_insert(refresh_token);
                login.tokens = tokens;
                // The previous refresh token may already be invalid.
                cache.write(login)?;
            }
            // The stored ID token may still be valid.
            Err(error) if error.is_retryable() => outage = Some(Error::Message(error.to_string())),
            Err(error) => {
                login.tokens.id_token.clear();
                return Err(error.into());
            }
        }
    }
    let offered = list_roles(client, login)
        .await
        .map_err(|error| outage.unwrap_or(error))?;
    assume_role(client, login, &offered, role).await
}

async fn list_roles(client: &Client, login: &Login) -> Result<SsoRoles, Error> {
    let id_token = login.tokens.id_token.clone();
    Ok(client
        .admin_unsigned("sso/roles", &SsoToken { id_token })
        .await?)
}

/// Assumes a role, and adds its credentials to `login`.
async fn assume_role(
    client: &Client,
    login: &mut Login,
    offered: &SsoRoles,
    selector: Option<&str>,
) -> Result<ProcessOutput, Error> {
    let role = offered.select(selector).ok_or_else(|| {
        let arns: Vec<_> = offered
            .roles
            .iter()
            .map(|role| role.arn.escape_debug().to_string())
            .collect();
        Error::Message(format!(
            "select one of your roles with --role: {}",
            arns.join(", ")
        ))
    })?;
    let (token, session) = (&login.tokens.id_token, &offered.session_name);
    let assumed =
        client.assume_role_with_web_identity(token, &role.arn, session, role.session_secs);
    let (credentials, expires_at) = assumed.await?;
    let output = ProcessOutput {
        version: 1,
        access_key_id: credentials.access_key,
        secret_access_key: credentials.secret_key,
        session_token: credentials.session_token,
        expiration: format!("{:.0}Z", utc(expires_at.map_or(0, epoch_ms))),
    };
    let is_unique = offered.select(Some(role.name())).is_some();
    let name = is_unique.then(|| role.name());
    for key in [selector.unwrap_or_default(), &role.arn]
        .into_iter()
        .chain(name)
    {
        login.credentials.insert(key.to_owned(), output.clone());
    }
    Ok(output)
}

/// Revokes the stored sign-in, and deletes it even if the revocation fails.
pub(crate) async fn logout(args: ClusterArgs) -> Result<(), Error> {
    let settings = args.settings()?;
    let endpoint = settings.endpoint()?;
    let cache = Cache::lock(&endpoint)?;
    let login = cache.read().unwrap_or_default();
    if !cache.delete()? {
        return Ok(print(&format!("not signed in to {endpoint}\n"))?);
    }
    let issuer = printable(&login.settings.issuer, SHOWN_CHARS_MAX);
    let remedy = format!("a copy of it remains valid until you end the session at {issuer}");
    match revoke(settings, login).await {
        Ok(true) => {}
        Ok(false) => warn(&format!(
            "the identity provider has no revocation endpoint, so the refresh token was only deleted; {remedy}"
        )),
        Err(error) => {
            return Err(Error::Message(format!(
                "deleted the refresh token, but failed to revoke it: {error}; {remedy}"
            )));
        }
    }
    Ok(print(&format!(
        "signed out of {endpoint}; credentials that programs already hold remain valid until they expire\n"
    ))?)
}

/// Returns false if there is a refresh token, and the provider does not support its revocation.
async fn revoke(mut settings: Settings, login: Login) -> Result<bool, Error> {
    let Some(refresh_token) = &login.tokens.refresh_token else {
        return Ok(true);
    };
    settings.ca_bundle = settings.ca_bundle.or(login.ca_bundle);
    let client = Client::new(&settings)?.with_read_timeout(READ_TIMEOUT);
    let metadata = Metadata::discover(&client, &login.settings.issuer).await?;
    let application = application(&client, &metadata, &login.settings);
    Ok(application.revoke(refresh_token).await?)
}

fn epoch_ms(time: SystemTime) -> i64 {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
