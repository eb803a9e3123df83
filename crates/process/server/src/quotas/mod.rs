//! The admin operations and metrics of quotas. They are registered as a service without API actions.

mod input;
mod metrics;

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use levada_admin_model::quotas::{AccountQuotas, QuotaList, SetQuotas};
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Request, Target, ViewError};
use levada_host::quotas::change_limits;
use levada_host::{Host, Service};
use levada_types::AccountId;
use levada_wire::Api;

pub(crate) use metrics::write_metrics;

static API: Api = Api::new("levada-quotas", &[]);

const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("quotas/list", Target::Cluster),
    AdminOperation::change("quotas/set", Target::ManagedAccount),
    AdminOperation::view("quotas/show", Target::Collection),
];

pub(crate) struct QuotaAdmin;

impl Service for QuotaAdmin {
    fn api(&self) -> &'static Api {
        &API
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(async move {
            let response = match call.name {
                "quotas/list" => list(call.host, None).await,
                "quotas/set" => set(call.host, call.parse()?).await?,
                "quotas/show" => {
                    call.parse::<Request>()?;
                    list(call.host, Some(call.account)).await
                }
                _ => return Err(call.unknown()),
            };
            Ok(serde_json::json!(response))
        })
    }
}

async fn set(host: &Host, request: SetQuotas) -> Result<QuotaList, ViewError> {
    let account = input::account(&request.account).map_err(ViewError::Malformed)?;
    let mut changes = BTreeMap::new();
    for (quota, limit) in request.limits {
        let limit = limit.map(|limit| input::limit(quota, limit)).transpose();
        changes.insert(quota, limit.map_err(ViewError::Malformed)?);
    }
    change_limits(host.broker(), account, &changes).await?;
    Ok(list(host, account).await)
}

/// The quotas that this node enforces for one account or for all. It needs no majority.
async fn list(host: &Host, only: Option<AccountId>) -> QuotaList {
    let stored = host.broker().stored_bytes().await;
    let accounts = match only {
        Some(account) => [account].into(),
        None => {
            let mut accounts = host.quotas.accounts();
            accounts.extend(stored.accounts.keys());
            accounts
        }
    };
    let describe = |account: AccountId| {
        let mut quotas = host.quotas.usage(account).status;
        quotas.stored_bytes.usage = Some(stored.accounts.get(&account).copied().unwrap_or(0));
        AccountQuotas {
            account: account.to_string(),
            quotas,
        }
    };
    QuotaList {
        default: only.is_none().then(|| host.quotas.default_limits()),
        accounts: accounts.into_iter().map(describe).collect(),
        unmeasured_partitions: stored.unmeasured_partitions,
    }
}
