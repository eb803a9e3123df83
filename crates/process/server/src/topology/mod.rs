//! The topology of an account, and the health checks that `levada doctor` and the console derive from it.
//!
//! A response contains only resources that the caller may list.

mod cache;
mod checks;
mod queues;
mod routes;
mod selection;
mod snapshot;

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use levada_host::Service;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, ViewError};
use levada_wire::Api;
use serde::Deserialize;
use serde_json::json;

use self::cache::{Cache, Freshness};
use self::snapshot::{Permission, Visible};

static API: Api = Api::new("levada-topology", &[]);

const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("topology/checks").requiring(None),
    AdminOperation::view("topology/graph").requiring(None),
    AdminOperation::view("topology/queues").requiring(Some("queues/list")),
    AdminOperation::view("topology/regions").requiring(None),
    AdminOperation::view("topology/routes").requiring(None),
    AdminOperation::view("topology/search").requiring(None),
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    access_key: String,
    region: String,
    /// An ARN, or a substring of a name.
    focus: String,
    /// Whether a large account's response may be up to a minute old.
    allow_stale: bool,
    #[serde(flatten)]
    listing: queues::Listing,
    #[serde(flatten)]
    selection: routes::Selection,
}

#[derive(Default)]
pub(crate) struct TopologyAdmin(Cache);

impl Service for TopologyAdmin {
    fn api(&self) -> &'static Api {
        &API
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(async move {
            let request: Request = serde_json::from_slice(call.body).map_err(|error| {
                ViewError::Malformed(format!("invalid request for {}: {error}", call.name))
            })?;
            let account = request
                .access_key
                .parse()
                .unwrap_or(call.host.options.default_account);
            let freshness = match call.name {
                "topology/regions" => Freshness::Names,
                _ if request.allow_stale => Freshness::Recent,
                _ => Freshness::Current,
            };
            let snapshot = self.0.get(call.host, account, freshness).await?;
            let visible = Visible::new(&snapshot, &|permission| is_granted(call, permission));
            Ok(match call.name {
                "topology/checks" => json!(checks::run(&visible)),
                "topology/graph" => json!(selection::select(
                    &visible,
                    &request.region,
                    request.focus.trim()
                )),
                "topology/queues" => json!(queues::page(
                    &visible,
                    &request.region,
                    request.focus.trim(),
                    &request.listing
                )),
                "topology/routes" => json!(routes::usage(call.host, &visible, &request.selection)),
                "topology/search" => json!(selection::search(&visible, request.focus.trim())),
                _ => json!({ "regions": BTreeSet::from_iter(visible.regions()) }),
            })
        })
    }
}

fn is_granted(call: AdminCall<'_>, permission: &Permission) -> bool {
    call.is_permitted(permission.action, &permission.region)
}

#[cfg(test)]
mod tests;
