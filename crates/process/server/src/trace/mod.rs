//! Looks up and lists traced messages, changes sampling rates and exports spans. The admin operations are a service without API actions.
//!
//! A lookup passes through `search`, `tree`, `queue_state`, `repeats`, `skips`, `hints`, `similar_names` and
//! `timeline`.

mod hints;
mod listing;
mod lookup;
mod members;
mod notes;
pub(crate) mod otlp;
mod queue_state;
mod repeats;
mod sampling;
mod search;
mod similar_names;
mod skips;
mod summary;
mod timeline;
mod tree;

use futures::future::BoxFuture;
use levada_host::Service;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Target};
use levada_host::fair::JobSlots;
use levada_wire::Api;
use serde::Deserialize;
use serde_json::json;

static API: Api = Api::new("levada-trace", &[]);
const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("trace/show", Target::Collection),
    AdminOperation::view("trace/recent", Target::Collection).granted_by("trace/show"),
    AdminOperation::view("trace/list", Target::Collection),
    AdminOperation::change("trace/set", Target::Resolved(sampling::target)),
];
/// Concurrent lookups and lists on a node, which accounts share fairly.
const LOOKUPS_MAX: usize = 4;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Request {
    #[serde(rename = "access_key")]
    _access_key: String,
    /// Only authorization uses it, because a trace spans regions.
    #[serde(rename = "region")]
    _region: String,
    id: String,
    resource: Option<String>,
    failed_only: bool,
    count: Option<usize>,
    /// `None` restores the inherited rate.
    percent: Option<f64>,
}

pub(crate) struct TraceAdmin {
    lookups: JobSlots,
}

impl TraceAdmin {
    pub(crate) fn new() -> Self {
        Self {
            lookups: JobSlots::new(LOOKUPS_MAX),
        }
    }
}

impl Service for TraceAdmin {
    fn api(&self) -> &'static Api {
        &API
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(async move {
            let (request, account) = (call.parse::<Request>()?, call.account);
            match call.name {
                "trace/show" => {
                    let _permit = self.lookups.admit(account).await?;
                    return Ok(json!(lookup::run(call, account, &request.id).await?));
                }
                "trace/recent" => {
                    let _permit = self.lookups.admit(account).await?;
                    return Ok(json!(listing::run(call, account, &request).await?));
                }
                "trace/set" => {
                    sampling::set(
                        call.host,
                        account,
                        request.resource.as_deref(),
                        request.percent,
                    )
                    .await?
                }
                _ => {}
            }
            Ok(json!(sampling::describe(call).await))
        })
    }
}
