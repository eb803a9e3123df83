//! Routes API requests to their handlers.

mod api_destinations;
mod buses;
mod call;
mod connections;
mod permissions;
mod put_events;
mod rows;
mod rules;
mod tags;
mod targets;

use levada_host::{Context, Failure};

use crate::delivery::dispatcher::Dispatcher;
use crate::shapes::{Request, Response};
use call::Call;

pub(crate) async fn execute(
    cx: Context<'_>,
    dispatcher: &Dispatcher,
    request: Request,
) -> Result<Response, Failure> {
    let call = Call {
        host: cx.host,
        caller: cx.caller,
        action: request.action(),
    };
    macro_rules! dispatch {
        ($($action:ident => $handler:path,)*) => {
            match &request {
                Request::PutEvents(input) => put_events::put(call, dispatcher, input).await.map(Response::PutEvents),
                // Boxed so that the future of `PutEvents` stays small.
                $(Request::$action(input) => Box::pin($handler(call, input)).await.map(Response::$action),)*
            }
        };
    }
    if !matches!(request, Request::PutEvents(_)) {
        cx.caller.set_request_tags(tags::tags_in_request(&request));
        cx.host.broker().catch_up_catalog().await?;
    }
    dispatch! {
        CreateEventBus => buses::create,
        DeleteEventBus => buses::delete,
        DeleteRule => rules::delete,
        DescribeEventBus => buses::describe,
        DescribeRule => rules::describe,
        DisableRule => rules::disable,
        EnableRule => rules::enable,
        ListEventBuses => buses::list,
        ListRuleNamesByTarget => targets::list_rule_names,
        ListRules => rules::list,
        ListTagsForResource => tags::list,
        ListTargetsByRule => targets::list,
        PutPermission => permissions::put,
        PutRule => rules::put,
        PutTargets => targets::put,
        RemovePermission => permissions::remove,
        RemoveTargets => targets::remove,
        TagResource => tags::add,
        TestEventPattern => rules::test_pattern,
        UntagResource => tags::remove,
        UpdateEventBus => buses::update,
        CreateApiDestination => api_destinations::create,
        DeleteApiDestination => api_destinations::delete,
        DescribeApiDestination => api_destinations::describe,
        ListApiDestinations => api_destinations::list,
        UpdateApiDestination => api_destinations::update,
        CreateConnection => connections::create,
        DeauthorizeConnection => connections::deauthorize,
        DeleteConnection => connections::delete,
        DescribeConnection => connections::describe,
        ListConnections => connections::list,
        UpdateConnection => connections::update,
    }
}
