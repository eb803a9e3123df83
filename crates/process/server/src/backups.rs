//! The admin operations and the metrics of backups.

pub(crate) mod secrets;

use levada_admin_model::report::LastBackup;
use levada_cluster::backup::incremental::{Fetch, StartResponse};
use levada_cluster::master::{MasterKeyError, MasterKeys};
use levada_cluster::{OperationError, Operator};
use levada_gateway::AdminResponse;
use levada_host::Host;
use levada_host::prometheus::Page;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

/// The body of a `backup/start` request.
#[derive(Deserialize)]
struct StartRequest {
    /// Whether the command encrypts the backup, or the operator has allowed secrets in plaintext.
    #[serde(default)]
    allows_secrets: bool,
}

/// Executes an operation; `None` if it belongs to another module.
pub(crate) async fn operate(
    operator: &Operator,
    host: &Host,
    master_keys: Option<&MasterKeys>,
    name: &str,
    body: &[u8],
) -> Result<Option<AdminResponse>, OperationError> {
    let mut document = json!({});
    match name {
        "backup/start" => {
            let request: StartRequest = parse(name, body)?;
            if master_keys.is_none()
                && !request.allows_secrets
                && let Some(error) = secrets::reject_if_stored(host).await
            {
                return Ok(Some(error));
            }
            document = json!(start(operator, master_keys).await?);
        }
        "backup/fetch" => {
            let fetch: Fetch = parse(name, body)?;
            // A secret may have been stored between `backup/start` and the cut. The catalog is opened last.
            if master_keys.is_none()
                && fetch.opens_catalog_in_plaintext()
                && let Some(error) = secrets::reject_if_stored(host).await
            {
                return Ok(Some(error));
            }
            return Ok(Some(AdminResponse {
                status: 200,
                content_type: "application/octet-stream",
                body: operator.backup_fetch(fetch).await?,
            }));
        }
        "backup/complete" => operator.record_backup(parse(name, body)?).await?,
        "backup/forget" => operator.clear_backup_history().await?,
        _ => return Ok(None),
    }
    Ok(Some(AdminResponse::json(200, &document)))
}

fn parse<T: DeserializeOwned>(name: &str, body: &[u8]) -> Result<T, OperationError> {
    serde_json::from_slice(body).map_err(|error| {
        OperationError::Rejected(format!("invalid request body for {name}: {error}"))
    })
}

async fn start(
    operator: &Operator,
    master_keys: Option<&MasterKeys>,
) -> Result<StartResponse, OperationError> {
    let mut started = operator.backup_start().await?;
    if let Some(keys) = master_keys {
        let wrapped = match operator.backup_key(keys.current.name()) {
            Some(wrapped) => wrapped,
            None => {
                operator
                    .init_backup_key(with_keys(keys, MasterKeys::generate).await?.1)
                    .await?
            }
        };
        let unwrap = move |keys: &MasterKeys| {
            let key = MasterKeys::unwrap(Some(keys), &wrapped)?;
            Ok((levada_types::hex(&key[..]), wrapped))
        };
        started.encryption = Some(with_keys(keys, unwrap).await?);
    }
    Ok(started)
}

/// Calls to a KMS block the thread.
async fn with_keys<T: Send + 'static>(
    keys: &MasterKeys,
    call: impl FnOnce(&MasterKeys) -> Result<T, MasterKeyError> + Send + 'static,
) -> Result<T, OperationError> {
    let keys = keys.clone();
    let failed = |error: String| {
        OperationError::Rejected(format!(
            "failed to get the backup's encryption key: {error}"
        ))
    };
    let result = tokio::task::spawn_blocking(move || call(&keys)).await;
    result
        .map_err(|error| failed(error.to_string()))?
        .map_err(|error| failed(error.to_string()))
}

/// The last complete backup of each kind, followed by any later incomplete one.
pub(crate) fn last(operator: &Operator) -> Vec<LastBackup> {
    let backups = operator
        .last_backups()
        .into_iter()
        .map(|backup| LastBackup {
            kind: backup.kind.name().to_owned(),
            age_ms: backup.age_ms,
            interval_ms: backup.interval_ms,
            gaps: backup.gaps,
        });
    backups.collect()
}

pub(crate) fn write_metrics(page: &mut Page, backups: &[LastBackup]) {
    const AGE: &str = "levada_backup_age_seconds";
    const GAPS: &str = "levada_backup_gaps";
    const INTERVAL: &str = "levada_backup_interval_seconds";
    page.family(AGE, "gauge", "Time since the last complete backup started, in seconds, by kind: full, incremental or continuous");
    for backup in backups.iter().filter(|backup| backup.gaps == 0) {
        page.line(AGE, &[("kind", &backup.kind)], backup.age_ms as f64 / 1e3);
    }
    page.family(
        GAPS,
        "gauge",
        "Tiered objects that the last backup could not read, by kind",
    );
    let by_kind = backups.chunk_by(|a, b| a.kind == b.kind);
    for backup in by_kind.filter_map(<[_]>::last) {
        page.line(GAPS, &[("kind", &backup.kind)], backup.gaps);
    }
    page.family(
        INTERVAL,
        "gauge",
        "Interval of the continuous backup, in seconds",
    );
    if let Some(interval_ms) = backups.iter().find_map(|backup| backup.interval_ms) {
        page.line(INTERVAL, &[], interval_ms as f64 / 1e3);
    }
}
