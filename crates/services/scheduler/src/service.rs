//! Implements [`Service`] for EventBridge Scheduler.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, ViewError};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::stacks::TagList;
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::topology::{Graph, Topology};
use levada_host::{Caller, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_types::AccountId;
use levada_wire::api::Rest;
use levada_wire::{Api, ApiRequest};
use levada_worker::run_timers;
use serde_json::json;

use crate::model::{Group, GroupKey, SERVICE};
use crate::shapes::{Action, Request};
use crate::worker::Schedules;
use crate::{actions, admin, topology};

/// How the gateway recognizes the requests of EventBridge Scheduler.
pub static API: Api = Api {
    rest: Some(Rest::new(
        |path| {
            path.starts_with("/schedules/")
                || path.starts_with("/schedule-groups/")
                || (path.starts_with("/tags/") && path.contains("%3Ascheduler%3A"))
        },
        |method, uri| Some(Action::route(method, uri)? as usize),
    )),
    ..Api::new(SERVICE, Action::NAMES)
};

/// Amazon EventBridge Scheduler.
pub struct Scheduler;

impl Service for Scheduler {
    fn api(&self) -> &'static Api {
        &API
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            Ok(Response::Encoded(
                actions::execute(cx, request)
                    .await?
                    .encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        // A schedule has its group's tags.
        let of_schedule = || {
            Some(GroupKey {
                account: arn.account,
                region: &arn.region,
                name: arn.name("schedule/")?.split_once('/')?.0,
            })
        };
        let key = GroupKey::from_arn(arn).or_else(of_schedule);
        let tags = key.and_then(|key| Some(key.find(host.broker()).ok()??.tags));
        Box::pin(ready(Ok(tags.map(|tags| Resource { policy: None, tags }))))
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::execute(call))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(self)
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(run_timers(host, Schedules(Arc::clone(host))))
    }
}

impl Taggable for Scheduler {
    fn resource_type(&self) -> &'static str {
        "scheduler:schedule-group"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        let groups = Group::all(host.broker(), caller.account, &caller.region).into_iter();
        let all =
            groups
                .filter(|group| !group.tags.is_empty())
                .map(|Group { name, tags, .. }| Tagged {
                    arn: caller.regional_arn(SERVICE, &format!("schedule-group/{name}")),
                    name,
                    tags,
                });
        Box::pin(ready(Ok(all
            .filter(|each| Some(each.name.as_str()) > after)
            .take(limit)
            .collect())))
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        change.rest_request(
            arn.text,
            "TagKeys",
            |tags| json!({"Tags": TagList(tags.clone()).pairs()}),
        )
    }
}

impl Topology for Scheduler {
    fn list_action(&self) -> &'static str {
        "scheduler:ListSchedules"
    }

    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>> {
        Box::pin(topology::graph(host, account))
    }
}
