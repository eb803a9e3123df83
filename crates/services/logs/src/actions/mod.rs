//! Dispatches API requests to their handlers.

mod call;
mod filters;
mod groups;
mod metric_filters;
mod policies;
mod put;
mod read;
mod streams;
mod tags;

use levada_host::{Context, Failure};

use self::call::Call;
pub(crate) use self::policies::combined_policy;
pub(crate) use self::put::put_for_service;
use crate::shapes::{ListTagsForResourceResponse, ListTagsLogGroupResponse, Request, Response};
use crate::store::streams::StreamQuota;

pub(crate) async fn execute(
    cx: Context<'_>,
    quota: &StreamQuota,
    request: Request,
) -> Result<Response, Failure> {
    let call = Call::start(cx.host, cx.caller, request.action()).await?;
    macro_rules! dispatch {
        ($input:ident; $($action:ident => $result:expr,)*) => {
            match request {
                $(Request::$action($input) => $result.map(Response::$action),)*
            }
        };
    }
    let response = dispatch! {
        input;
        AssociateKmsKey => groups::set_key(call, &input.log_group_name, Some(input.kms_key_id)).await,
        CreateLogGroup => groups::create(call, input).await,
        CreateLogStream => streams::create(call, quota, input).await,
        DeleteLogGroup => groups::delete(call, &input.log_group_name).await,
        DeleteLogStream => streams::delete(call, input).await,
        DeleteMetricFilter => metric_filters::delete(call, input).await,
        DeleteResourcePolicy => policies::delete(call, &input.policy_name).await,
        DeleteRetentionPolicy => groups::set_retention(call, &input.log_group_name, None).await,
        DeleteSubscriptionFilter => filters::delete(call, input).await,
        DescribeLogGroups => groups::describe(call, input).await,
        DescribeLogStreams => streams::describe(call, input).await,
        DescribeMetricFilters => metric_filters::describe(call, &input),
        DescribeResourcePolicies => policies::describe(call, &input),
        DescribeSubscriptionFilters => filters::describe(call, input),
        DisassociateKmsKey => groups::set_key(call, &input.log_group_name, None).await,
        FilterLogEvents => read::filter(call, input).await,
        GetLogEvents => read::get(call, input).await,
        ListTagsForResource => tags::list(call, &input.resource_arn).map(|tags| ListTagsForResourceResponse { tags: Some(tags) }),
        ListTagsLogGroup => tags::list(call, &input.log_group_name).map(|tags| ListTagsLogGroupResponse { tags: Some(tags) }),
        PutLogEvents => put::put(call, input).await,
        PutLogGroupDeletionProtection => groups::set_protection(call, input).await,
        PutMetricFilter => metric_filters::put(call, input).await,
        PutResourcePolicy => policies::put(call, input).await,
        PutRetentionPolicy => groups::set_retention(call, &input.log_group_name, Some(input.retention_in_days)).await,
        PutSubscriptionFilter => filters::put(call, input).await,
        TagLogGroup => tags::add(call, &input.log_group_name, &input.tags).await,
        TagResource => tags::add(call, &input.resource_arn, &input.tags).await,
        UntagLogGroup => tags::remove(call, &input.log_group_name, &input.tags).await,
        UntagResource => tags::remove(call, &input.resource_arn, &input.tag_keys).await,
    };
    response.map_err(call::map_deleted_group)
}
