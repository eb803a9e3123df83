//! The API of `levada functions host`: lists an account's functions, and provides their code and credentials.

use std::time::Duration;

use levada_broker::{CatalogChangeFeed, CatalogChanges, Document as _, QuotaMode, RowKey};
use levada_host::Failure;
use levada_identity::AuthMode;
use levada_types::AccountId;
use tokio::time::{Instant, sleep, timeout_at};

use crate::actions::call::Call;
use crate::actions::process_config::{WorkerKind, registration};
use crate::actions::{code, execution_role, layers};
use crate::error::invalid;
use crate::format::to_json;
use crate::limits::POLL_TIMEOUT;
use crate::model::function::Function;
use crate::model::host_lease::HostLease;
use crate::model::layer::LayerVersion;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::Resolved;
use crate::packages::store;
use crate::shapes::{
    CodeDownload, GetHostedFunctionRequest, GetHostedPackageRequest, HostedFunction,
    HostedFunctionList, HostedFunctionSummary, ListHostedFunctionsRequest, LogFormat,
};

const HOST_LEASE_TTL_MS: u64 = 60_000;
/// A lease is renewed if it could expire before the host's next poll.
const LEASE_REMAINING_MS_MIN: u64 = 30_000;
/// The minimum interval between rebuilds of the function list, which limits the work that a frequently changing catalog
/// causes.
const LIST_INTERVAL_MIN: Duration = Duration::from_millis(50);

/// Long-polls the account's functions: waits until the list differs from the function host's copy.
pub(super) async fn list(
    call: &Call<'_>,
    input: ListHostedFunctionsRequest,
) -> Result<HostedFunctionList, Failure> {
    call.auth.function_host()?;
    // A node without a majority fails here, so that the host moves its functions to another node.
    call.broker.catch_up_catalog().await?;
    let account = call.caller.account;
    if input.is_leaving {
        // Remove the account's host lease. If the account has another function host, that host recreates the lease.
        call.replace::<HostLease>(account.to_string(), None).await?;
        return Ok(HostedFunctionList::default());
    }
    let (mut feed, deadline) = (
        call.broker.catalog().change_feed(),
        Instant::now() + POLL_TIMEOUT,
    );
    loop {
        feed.take();
        if HostLease::remaining_ms(call.broker, account) < LEASE_REMAINING_MS_MIN {
            let lease = HostLease {
                expires_ms: call.host.now_ms() + HOST_LEASE_TTL_MS,
            };
            // Functions must keep running even if the catalog is full.
            let broker = call.broker.with_quota_mode(QuotaMode::Exempt);
            let renew = |_| Ok::<_, Failure>((Some(lease.clone()), ()));
            let _ = broker
                .catalog()
                .change_document(account.to_string(), renew)
                .await;
        }
        let list = current_list(call);
        if list.digest != input.digest || Instant::now() >= deadline {
            return Ok(list);
        }
        sleep(LIST_INTERVAL_MIN).await;
        tokio::select! {
            _ = timeout_at(deadline, account_changed(&mut feed, account)) => {}
            () = call.host.process.drained() => return Err(levada_wire::AwsError::service_unavailable().into()),
        }
    }
}

/// Waits until a function or the host lease of an account may have changed.
async fn account_changed(feed: &mut CatalogChangeFeed, account: AccountId) {
    let account = account.to_string();
    let is_relevant = |row: &RowKey| {
        let name = row.name_of(Function::KIND).or(row.name_of(HostLease::KIND));
        name.is_some_and(|name| name.starts_with(&account))
    };
    while let CatalogChanges::Rows(rows) = feed.next(POLL_TIMEOUT).await
        && !rows.iter().any(is_relevant)
    {}
}

fn current_list(call: &Call<'_>) -> HostedFunctionList {
    let account = call.caller.account.to_string();
    let rows = call
        .broker
        .catalog()
        .documents::<Function>(&format!("{account}/"));
    let summarize = |(row, function): (String, Function)| {
        let key = ResourceKey::parse(&row).filter(|_| function.code_bytes > 0)?;
        Some(HostedFunctionSummary {
            region: key.region.to_string(),
            name: key.name,
            created_ms: function.created_ms,
        })
    };
    let functions: Vec<_> = rows.into_iter().filter_map(summarize).collect();
    HostedFunctionList {
        digest: store::hash(to_json(&functions).as_bytes()),
        account,
        functions,
    }
}

async fn resolve(call: &Call<'_>, name: &str, version: &str) -> Result<Resolved, Failure> {
    call.auth.function_host()?;
    let key = call.authorize(name, None)?.key;
    call.broker.catch_up_catalog().await?;
    call.resolve(&FunctionRef::new(&key, Some(version))).await
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetHostedFunctionRequest,
) -> Result<HostedFunction, Failure> {
    let resolved = resolve(call, &input.function_name, &input.version).await?;
    let function = resolved.snapshot();
    let mut settings = registration(call.host, &resolved, WorkerKind::Host);
    if let Some(logging) = function
        .settings
        .logging_config
        .as_ref()
        .filter(|logging| logging.log_format == Some(LogFormat::Json))
    {
        let level = logging
            .application_log_level
            .map_or("INFO", |level| level.name());
        settings
            .environment
            .insert("AWS_LAMBDA_LOG_LEVEL".to_owned(), level.to_owned());
    }
    call.dispatcher.recent().record(&resolved, false);
    let session = execution_role::session(call.host, &resolved).await?;
    let (mut layers, mut notices) = (Vec::new(), Vec::new());
    for arn in function.settings.layers.iter().flatten() {
        match layer_hash(call, function, arn) {
            Some(sha256) => layers.push(sha256),
            None => notices.push(format!(
                "The layer {arn} is not available. Publish its content as a layer of the same name in this account, and then set the function's layers again."
            )),
        }
    }
    Ok(HostedFunction {
        runtime: function
            .settings
            .runtime
            .clone()
            .ok_or_else(|| invalid("This version of the function has no runtime."))?,
        code: function.code_sha256.clone(),
        access_key: session.access_key,
        secret_key: session.secret,
        session_token: session.token,
        settings,
        layers,
        notices,
    })
}

fn layer_hash(call: &Call<'_>, function: &Function, arn: &str) -> Option<String> {
    let recorded = function
        .settings
        .layer_hashes
        .as_ref()
        .and_then(|hashes| hashes.get(arn));
    // Earlier releases did not store layer hashes in the function, so fall back to looking up the layer.
    recorded.cloned().or_else(|| {
        let Some((layer, number)) = layers::parse_own_version_arn(call, arn) else {
            // The function was never authorized to use a substitute layer, so allow one only outside `enforce` mode.
            let is_allowed = call.host.identity().mode() != AuthMode::Enforce;
            return Some(
                layers::find_substitute_layer(call, arn)
                    .filter(|_| is_allowed)?
                    .1
                    .code_sha256,
            );
        };
        let version: LayerVersion = call.broker.catalog().document(&layer.version_row(number))?;
        (version.code_bytes > 0).then_some(version.code_sha256)
    })
}

/// Serves any package of the account, because the function may have been updated since the host fetched its hashes.
pub(super) async fn get_package(
    call: &Call<'_>,
    input: GetHostedPackageRequest,
) -> Result<CodeDownload, Failure> {
    resolve(call, &input.function_name, &input.version).await?;
    code::download(call, &input.sha256).await
}
