//! The topology of an account, and the health checks that `levada doctor` and the console derive from it.
//!
//! A response contains only resources that the caller may list, and is not explicitly denied.

mod cache;
mod checks;
mod queues;
mod routes;
mod selection;
mod snapshot;

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use levada_host::Service;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Target};
use levada_host::auth::resource::Arn;
use levada_host::topology::Edge;
use levada_wire::Api;
use serde::Deserialize;
use serde_json::json;

use self::cache::{Cache, Freshness};
use self::snapshot::Visible;

static API: Api = Api::new("levada-topology", &[]);

const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("topology/checks", Target::Collection).authorized_per_result(),
    AdminOperation::view("topology/graph", Target::Collection).authorized_per_result(),
    AdminOperation::view("topology/queues", Target::Collection)
        .granted_by("queues/list")
        .equivalent_to(&["sqs:listqueues", "sqs:getqueueattributes"]),
    AdminOperation::view("topology/regions", Target::Collection).authorized_per_result(),
    AdminOperation::view("topology/routes", Target::Collection).authorized_per_result(),
    AdminOperation::view("topology/search", Target::Collection).authorized_per_result(),
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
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
            let request: Request = call.parse()?;
            let freshness = match call.name {
                "topology/regions" => Freshness::Names,
                _ if request.allow_stale => Freshness::Recent,
                _ => Freshness::Current,
            };
            let snapshot = self.0.get(call.host, call.account, freshness).await?;
            let visible = Visible::new(&snapshot, &|permission| {
                call.may_list_service(permission.action, &permission.region)
            });
            let visible = visible.retain(&|node| call.may_see(node), &|edge| {
                may_see_mapping(call, edge)
            });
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

/// An edge that stands for an event source mapping has an ARN of its own.
fn may_see_mapping(call: AdminCall<'_>, edge: &Edge) -> bool {
    let (Some(uuid), Some(function)) = (&edge.mapping, Arn::parse(&edge.to)) else {
        return true;
    };
    let scope = function.text.trim_end_matches(function.resource);
    call.may_list(&format!("{scope}event-source-mapping:{uuid}"))
}

#[cfg(test)]
mod tests;
