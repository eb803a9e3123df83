//! Determines the cluster's auth mode at startup, creates the initial root key, and handles the `auth/` admin
//! operations.

mod root_keys;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_admin_model::auth::{Issuer, Mode};
use levada_broker::QuotaMode;
use levada_cluster::Notice;
use levada_gateway::{AdminResponse, AuthMode, Gateway, ModeSetting, Operation};
use levada_host::Host;
use levada_identity::{Identity, IdentityError, ModeConflict, Transaction, provider_arn};
use levada_types::AccountId;
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::{info, warn};

use crate::config::Config;
use crate::files;

/// The file to which a node writes a generated root key, in the format of an AWS credentials file.
pub(crate) const ROOT_KEY_FILE: &str = "root-key";
/// The file with the token for operators on the node's machine. Any user who can read the node's data can operate it.
pub const OPERATOR_TOKEN_FILE: &str = "operator-token";
/// How often a node retries storing the auth mode while the cluster is being upgraded.
const STORE_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The prefix of this module's operations.
const PREFIX: &str = "auth/";

/// Creates a new operator token at each start.
pub(crate) fn create_operator_token(gateway: &Gateway, config: &Config) {
    let token = levada_types::hex(&rand::random::<[u8; 32]>());
    let file = config.data_dir.join(OPERATOR_TOKEN_FILE);
    match write_private(&file, &format!("{token}\n")) {
        Ok(()) => gateway.set_operator_token(token),
        Err(error) => {
            warn!(file = %file.display(), %error, "failed to write the admin token file; admin commands will need an access key")
        }
    }
}

/// Determines the auth mode, and creates the initial root key under `enforce`. A stricter stored mode takes precedence. If
/// there is none, the configured mode is stored, so that no node's configuration can later disable authentication.
/// Returns whether the cluster has stored the mode.
pub(crate) async fn settle(host: &Host, config: &Config) -> Result<bool, ModeConflict> {
    let identity = host.identity();
    let is_stored = identity.settle(host.now_ms()).await?;
    let mode = identity.mode();
    if let Some(configured) = config.auth.filter(|configured| *configured != mode) {
        warn!(cluster = %mode, %configured, "ignoring the auth setting because the cluster has a stricter auth mode; change the mode with `levada auth mode`");
    }
    match (mode, config.is_reachable) {
        (AuthMode::Open, false) => {
            info!("auth mode is open: requests are not authenticated");
        }
        (AuthMode::Open, true) => warn!(
            "auth mode is open and this node is reachable from other machines: anyone who can connect can read, change and delete all data"
        ),
        (AuthMode::Report, _) => warn!(
            "auth mode is report: all requests are allowed, and those that enforce mode would reject are logged; give clients access keys, then run `levada auth mode enforce`"
        ),
        (AuthMode::Enforce, _) => info!(
            "auth mode is enforce: clients need an access key and IAM permissions; to disable authentication, run `levada auth mode open` on this machine"
        ),
    }
    if mode == AuthMode::Enforce
        && config.root_key.is_none()
        && let Err(error) = create_initial_root_key(host, config).await
    {
        warn!(%error, "failed to create the initial root access key; run `levada auth root-key` on this machine to create one");
    }
    Ok(is_stored)
}

/// Stores the auth mode as soon as the cluster's upgrade allows it.
pub(crate) async fn retry_storing_mode(host: &Host) {
    while host.identity().settle(host.now_ms()).await == Ok(false) {
        tokio::time::sleep(STORE_RETRY_INTERVAL).await;
    }
}

/// Creates the initial key, if the root of the default account has none and no operator has revoked its keys.
async fn create_initial_root_key(host: &Host, config: &Config) -> Result<(), IdentityError> {
    let created = host
        .identity()
        .change(config.account, host.now_ms(), |tx| {
            let has_none = tx.keys(None)?.is_empty() && tx.root_revocations() == 0;
            has_none.then(|| tx.create_key(None)).transpose()
        })
        .await?;
    let Some(created) = created else {
        return Ok(());
    };
    let text = format!(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
        created.id, created.key.secret
    );
    let file = config.data_dir.join(ROOT_KEY_FILE);
    match write_private(&file, &text) {
        Ok(()) => info!(
            file = %file.display(),
            "wrote the initial root access key to this file; use it with AWS_SHARED_CREDENTIALS_FILE. Store the key somewhere safe, then delete the file"
        ),
        Err(error) => warn!(
            file = %file.display(), %error,
            "failed to write the initial root access key; run `levada auth root-key` on this machine to create a new one"
        ),
    }
    Ok(())
}

/// Writes a file that only its owner can read, regardless of the previous file's permissions.
fn write_private(file: &Path, text: &str) -> io::Result<()> {
    match std::fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    files::create(file, text, 0o600)
}

/// The node's findings about authentication, for `levada doctor`.
pub(crate) fn notices(host: &Host) -> Vec<Notice> {
    let conflict = host.identity().mode_conflict().map(|conflict| Notice {
        is_problem: true,
        text: format!("the next start will fail: {conflict}"),
    });
    conflict.into_iter().chain(sso_notice(host)).collect()
}

/// Reports that the provider for single sign-on is unavailable.
fn sso_notice(host: &Host) -> Option<Notice> {
    let error = host.discovery.sso_error()?;
    Some(Notice {
        is_problem: false,
        text: format!(
            "single sign-on is unavailable: {error}; check sso.issuer, and set delivery.trust for a private CA. Access keys and existing sessions still work"
        ),
    })
}

/// Whether this module handles the operation.
pub(crate) fn is_operation(name: &str) -> bool {
    name.starts_with(PREFIX)
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Request {
    mode: Option<String>,
    account: Option<String>,
    /// Whether a new root key replaces the existing ones.
    replace: bool,
    url: Option<String>,
    /// An identity provider's key set (JWKS).
    keys: Option<String>,
    audiences: Vec<String>,
}

/// Executes an `auth/` operation.
pub(crate) fn operate(
    host: Option<Arc<Host>>,
    account: AccountId,
    name: &str,
    body: Bytes,
) -> Operation {
    let name = name.to_owned();
    Box::pin(async move {
        let Some(host) = host else {
            return AdminResponse::no_cluster_yet();
        };
        // An account must not be able to block the operator by filling its metadata quota.
        let broker = host.broker().with_quota_mode(QuotaMode::Exempt);
        let identity = Identity::new(broker, ModeSetting::default(), None, account);
        match run(&host, &identity, account, &name, &body).await {
            Ok(document) => AdminResponse::json(200, &document),
            Err(why) => AdminResponse::failed(400, &why),
        }
    })
}

async fn run(
    host: &Host,
    identity: &Identity,
    default: AccountId,
    name: &str,
    body: &Bytes,
) -> Result<Value, String> {
    let now_ms = host.now_ms();
    let request: Request = serde_json::from_slice(body)
        .map_err(|e| format!("invalid request body for {name}: {e}"))?;
    match name {
        "auth/mode" => {
            if let Some(mode) = &request.mode {
                let mode = mode.parse::<AuthMode>();
                let mode =
                    mode.map_err(|()| "the auth mode must be open, report or enforce".to_owned())?;
                identity
                    .set_mode(mode, now_ms)
                    .await
                    .map_err(|e| e.to_string())?;
            }
            let mode = identity.stored_mode().map(|mode| mode.as_str().to_owned());
            Ok(json!(Mode { mode }))
        }
        "auth/root-key" | "auth/revoke-root-keys" => {
            let account = match &request.account {
                None => default,
                Some(account) => account
                    .parse()
                    .map_err(|_| format!("invalid account ID {account:?}: expected 12 digits"))?,
            };
            let document = if name == "auth/root-key" {
                let created = root_keys::create(host, identity, account, request.replace);
                created.await.map(|key| json!(key))
            } else {
                let revoked = root_keys::revoke(host, identity, account);
                revoked.await.map(|revocation| json!(revocation))
            };
            document.map_err(|e| e.to_string())
        }
        "auth/issuer" => {
            let missing = |what: &str| format!("operation {name} requires {what}");
            let url = request.url.as_deref().ok_or_else(|| missing("a url"))?;
            let keys = request.keys.as_deref();
            if keys.is_none() {
                host.discovery.get(url, &|_| false).await.map_err(|error| {
                    format!("failed to discover the signing keys of {url}: {error}; for a private CA set delivery.trust, or supply the keys with --keys")
                })?;
            }
            let trust = |tx: &mut Transaction<'_>| {
                let provider = tx.trust_provider(url, keys, request.audiences.clone())?;
                Ok::<_, IdentityError>(provider_arn("aws", default, &provider.url()))
            };
            let arn = identity.change(default, now_ms, trust).await;
            Ok(json!(Issuer {
                arn: arn.map_err(|e| e.to_string())?
            }))
        }
        _ => Err(format!("unknown admin operation {name}")),
    }
}
