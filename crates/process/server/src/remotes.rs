//! `remotes/list` and `remotes/show`: the configured remotes that an account may use. No response contains a key, or the ID of
//! another account.

use futures::future::BoxFuture;
use levada_admin_model::endpoints::{Remote, RemoteList};
use levada_host::Service;
use levada_host::admin::inspection::Inspection;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Target, ViewError};
use levada_wire::Api;
use serde_json::json;

static API: Api = Api::new("levada-remotes", &[]);

/// A remote is part of the node's configuration, and has no ARN.
const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("remotes/list", Target::Collection),
    AdminOperation::view("remotes/show", Target::Collection),
];

pub(crate) struct RemoteAdmin;

impl Service for RemoteAdmin {
    fn api(&self) -> &'static Api {
        &API
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(async move {
            let inspection = Inspection::new(call).await?;
            let configured = call.host.options.remotes.iter();
            let remotes = configured
                .filter(|remote| remote.accounts.contains(&inspection.scope.account))
                .map(|remote| Remote {
                    name: remote.name.clone(),
                    endpoint: remote.url.clone(),
                    ..Remote::default()
                })
                .collect();
            Ok(match call.name {
                "remotes/list" => json!(list(&inspection, remotes).await?),
                _ => json!(show(&inspection, remotes).await?),
            })
        })
    }
}

async fn list(
    inspection: &Inspection<'_>,
    mut remotes: Vec<Remote>,
) -> Result<RemoteList, ViewError> {
    remotes.retain(|remote| {
        Some(remote.name.as_str()) > inspection.after() && inspection.matches(&remote.name)
    });
    remotes.sort_by(|a, b| a.name.cmp(&b.name));
    let (mut remotes, after) = inspection.page(remotes.into_iter(), |remote| remote.name.clone());
    let names = remotes.iter().map(|remote| remote.name.clone()).collect();
    let usages = inspection.usage_totals(names).await?;
    for (remote, usage) in remotes.iter_mut().zip(usages) {
        remote.usage = usage;
    }
    Ok(RemoteList {
        origin: inspection.scope.origin(),
        remotes,
        after,
    })
}

async fn show(inspection: &Inspection<'_>, remotes: Vec<Remote>) -> Result<Remote, ViewError> {
    let (name, account) = (inspection.name(), inspection.scope.account);
    let remote = remotes.into_iter().find(|remote| remote.name == name);
    let remote = remote.ok_or_else(|| {
        ViewError::Unknown(format!(
            "remote {name} is not configured for account {account} on this node; the operator must list both in [[remotes]]"
        ))
    })?;
    Ok(Remote {
        usage: inspection.usage(name).await?,
        ..remote
    })
}
