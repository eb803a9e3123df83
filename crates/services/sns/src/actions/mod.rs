//! The SNS action handlers, with one action or a few related ones per file. A handler finds its topic or subscription,
//! runs the checks that depend on it, and calls the broker. `publisher` decides which subscribers receive a message,
//! and in which format.

mod certificates;
mod confirm_subscription;
mod confirmation;
mod context;
mod create_topic;
mod data_protection;
mod delegated_access;
mod delete_topic;
mod encryption;
mod errors;
mod get_topic_attributes;
mod large_messages;
mod list_subscriptions;
mod list_topics;
mod platform_events;
mod platforms;
mod policy;
mod publish;
mod publish_batch;
mod publish_common;
mod publish_direct;
mod redaction;
mod replay_policies;
mod set_topic_attributes;
mod sms_account;
mod subscribe;
mod subscription_attributes;
mod tags;
mod unsubscribe;

pub(crate) use certificates::{CERTIFICATE_PREFIX, certificate_page};
pub(crate) use publish::publish_delivery;

use levada_broker::RouteError;
use levada_host::{Caller, Failure, Host};

use crate::codec::{ManagementRequest, ManagementResponse, Request, Response, SnsError};
use crate::state::State;
use context::Context;

/// Handles a request.
pub(crate) async fn call(
    state: &State,
    host: &Host,
    caller: &Caller,
    request: Request,
) -> Result<Response, Failure> {
    request.validate()?;
    let cx = Context {
        state,
        host,
        broker: host.broker(),
        caller,
    };
    let result = match request {
        Request::Publish(r) => publish::call(&cx, r).await.map(Response::Publish),
        Request::PublishBatch(r) => publish_batch::call(&cx, r)
            .await
            .map(Response::PublishBatch),
        // Boxed, so that rare actions do not enlarge the future of every connection.
        Request::Management(r) => Box::pin(call_management(&cx, r))
            .await
            .map(Response::Management),
    };
    result.map_err(|failure| match failure {
        // SNS has its own error for throttling.
        Failure::Route(RouteError::Overloaded) => SnsError::throttled().into(),
        other => other,
    })
}

/// Calls an action's handler and wraps its result in a `ManagementResponse`.
macro_rules! dispatch {
    ($cx:ident, $request:ident, { $($action:ident => $function:path,)* }) => {
        match $request {
            $(ManagementRequest::$action(r) => ManagementResponse::$action($function($cx, r).await?),)*
        }
    };
}

async fn call_management(
    cx: &Context<'_>,
    request: ManagementRequest,
) -> Result<ManagementResponse, Failure> {
    delegated_access::check_roles(cx, &request)?;
    Ok(dispatch!(cx, request, {
        AddPermission => policy::add,
        CheckIfPhoneNumberIsOptedOut => sms_account::check_opted_out,
        ConfirmSubscription => confirm_subscription::call,
        CreatePlatformApplication => platforms::create,
        CreatePlatformEndpoint => platforms::create_endpoint,
        CreateSMSSandboxPhoneNumber => sms_account::create_in_sandbox,
        CreateTopic => create_topic::call,
        DeleteEndpoint => platforms::delete_endpoint,
        DeletePlatformApplication => platforms::delete,
        DeleteSMSSandboxPhoneNumber => sms_account::delete_in_sandbox,
        DeleteTopic => delete_topic::call,
        GetDataProtectionPolicy => data_protection::get,
        GetEndpointAttributes => platforms::get_endpoint,
        GetPlatformApplicationAttributes => platforms::get,
        GetSMSAttributes => sms_account::get_attributes,
        GetSMSSandboxAccountStatus => sms_account::sandbox_status,
        GetSubscriptionAttributes => subscription_attributes::get,
        GetTopicAttributes => get_topic_attributes::call,
        ListEndpointsByPlatformApplication => platforms::list_endpoints,
        ListOriginationNumbers => sms_account::list_origination_numbers,
        ListPhoneNumbersOptedOut => sms_account::list_opted_out,
        ListPlatformApplications => platforms::list,
        ListSMSSandboxPhoneNumbers => sms_account::list_sandbox,
        ListSubscriptions => list_subscriptions::call,
        ListSubscriptionsByTopic => list_subscriptions::by_topic,
        ListTagsForResource => tags::list,
        ListTopics => list_topics::call,
        OptInPhoneNumber => sms_account::opt_in,
        PutDataProtectionPolicy => data_protection::put,
        RemovePermission => policy::remove,
        SetEndpointAttributes => platforms::set_endpoint,
        SetPlatformApplicationAttributes => platforms::set,
        SetSMSAttributes => sms_account::set_attributes,
        SetSubscriptionAttributes => subscription_attributes::set,
        SetTopicAttributes => set_topic_attributes::call,
        Subscribe => subscribe::call,
        TagResource => tags::tag,
        Unsubscribe => unsubscribe::call,
        UntagResource => tags::untag,
        VerifySMSSandboxPhoneNumber => sms_account::verify_in_sandbox,
    }))
}
