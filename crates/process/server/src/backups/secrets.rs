//! Rejects a backup that would contain the cluster's secrets in plaintext.
//!
//! A service that stores a credential must be listed here, and in `tests/cluster/test_backup_secrets.py`. The contents
//! of messages, items and objects are not inspected.

use levada_broker::{Broker, InternalTable, RouteError};
use levada_cluster::backup::{BackupError, PLAINTEXT_SECRETS_STATUS};
use levada_gateway::AdminResponse;
use levada_host::Host;
use levada_identity::AuthMode;
use levada_outbound::Endpoint;
use serde_json::Value;

/// Number of catalog values that are read at a time.
const PAGE_ROWS: usize = 1_000;

/// Whether a stored JSON row contains a secret.
type HasSecret = fn(&[u8]) -> bool;

/// By kind of catalog value.
#[rustfmt::skip]
const CATALOG_SECRETS: [(&str, &str, HasSecret); 7] = [
    ("iam/key", "secret access keys", |_| true),
    ("kms/key", "KMS key material", |_| true),
    ("events/connection", "credentials of EventBridge connections", |_| true),
    ("firehose", "credentials of Firehose destinations", |row| has_member(row, &["AccessKey", "HECToken", "Password"]) || has_secret_url(row)),
    ("function", "environment variables of functions", |row| has_member(row, &["Variables"])),
    ("function-version", "environment variables of functions", |row| has_member(row, &["Variables"])),
    ("analytics", "properties of Flink applications", |row| has_member(row, &["properties"])),
];

/// By internal table.
#[rustfmt::skip]
const TABLE_SECRETS: [(&str, &str, HasSecret); 2] = [
    ("shelf", "credentials of SNS platform applications", |row| has_member(row, &["PlatformCredential"])),
    ("stacks", "NoEcho parameters of stacks", |row| has_member(row, &["is_secret"])),
];

/// The error response for a backup without encryption, if any secret was stored before the call.
pub(crate) async fn reject_if_stored(host: &Host) -> Option<AdminResponse> {
    match find(host).await {
        Ok(kinds) if kinds.is_empty() => None,
        Ok(kinds) => {
            let error = BackupError::plaintext_secrets(&kinds);
            Some(AdminResponse::failed(
                PLAINTEXT_SECRETS_STATUS,
                &error.to_string(),
            ))
        }
        Err(error) => {
            let message = format!("failed to check the backup for secrets: {error}; try again");
            Some(AdminResponse::failed(503, &message))
        }
    }
}

async fn find(host: &Host) -> Result<Vec<&'static str>, RouteError> {
    let broker = host.broker();
    broker.catch_up_catalog().await?;
    let mut found = Vec::new();
    for (kind, description, has_secret) in CATALOG_SECRETS {
        if any_value(broker, kind, has_secret) {
            found.push(description);
        }
    }
    // Every cluster has this key, but without authentication a forged session gains nothing.
    if host.identity().mode() != AuthMode::Open {
        found.push("the key that protects session tokens");
    }
    if broker
        .topics()
        .any_subscription(&|row| is_secret_url(&row.endpoint))
    {
        found.push("credentials in the URLs of subscriptions");
    }
    for (name, description, has_secret) in TABLE_SECRETS {
        if let Some(table) = InternalTable::open(broker, name).await?
            && table.any(has_secret).await?
        {
            found.push(description);
        }
    }
    found.dedup();
    Ok(found)
}

fn any_value(broker: &Broker, kind: &str, has_secret: HasSecret) -> bool {
    let mut after = None;
    loop {
        let mut page = broker
            .catalog()
            .values(kind, "", after.as_deref(), PAGE_ROWS);
        if page.iter().any(|(_, row)| has_secret(row)) {
            return true;
        }
        after = page.pop().map(|(name, _)| name);
        if after.is_none() {
            return false;
        }
    }
}

/// Whether a row has one of these members at any depth, with a value other than false or empty.
fn has_member(row: &[u8], names: &[&str]) -> bool {
    any_member(row, &|name, value| {
        names.contains(&name)
            && match value {
                Value::Bool(is_set) => *is_set,
                Value::String(text) => !text.is_empty(),
                Value::Object(members) => !members.is_empty(),
                _ => false,
            }
    })
}

fn has_secret_url(row: &[u8]) -> bool {
    any_member(row, &|_, value| value.as_str().is_some_and(is_secret_url))
}

/// Whether the text is a URL with a password, or with a query, which often has a token.
fn is_secret_url(text: &str) -> bool {
    text.contains(['@', '?'])
        && Endpoint::parse(text)
            .is_ok_and(|url| url.user().is_some() || url.path_and_query().contains('?'))
}

fn any_member(row: &[u8], matches: &dyn Fn(&str, &Value) -> bool) -> bool {
    let mut pending: Vec<Value> = serde_json::from_slice(row).into_iter().collect();
    while let Some(value) = pending.pop() {
        match value {
            Value::Object(members) if members.iter().any(|(name, value)| matches(name, value)) => {
                return true;
            }
            Value::Object(members) => pending.extend(members.into_values()),
            Value::Array(items) => pending.extend(items),
            _ => {}
        }
    }
    false
}
