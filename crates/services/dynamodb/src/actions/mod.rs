//! The DynamoDB actions that lease and checkpoint tables need, with a few related actions per file. Each finds its
//! tables, validates the request against their keys, and calls the broker.

mod batches;
mod context;
mod convert;
mod create_table;
mod describe;
mod encryption;
mod errors;
mod feeds;
mod items;
mod keys;
mod pages;
mod policy;
mod quota;
mod reserved;
mod settings;
mod size;
mod tables;
mod transactions;
mod update_table;

use levada_broker::RouteError;
use levada_host::{Caller, Failure, Host};
use levada_wire::Encoded;

use crate::codec::{Request, Response};
use context::Context;

pub(crate) use context::arn_of;
pub(crate) use reserved::policy_of_table;
pub(crate) use settings::tags_of_table;

/// The error when the memory budget for responses with items is exhausted.
pub(crate) fn too_many_reads() -> Failure {
    errors::map_route_error(RouteError::Overloaded.into())
}

/// Calls the handler of an action and wraps its response.
macro_rules! dispatch {
    ($cx:ident, $request:ident, { $($action:ident => $function:path,)* }) => {
        match $request {
            $(Request::$action(r) => Response::$action($function($cx, r).await?),)*
        }
    };
}

/// Handles a request.
pub(crate) async fn call(
    host: &Host,
    caller: &Caller,
    request_id: &str,
    request: Request,
) -> Result<Encoded, Failure> {
    request.validate()?;
    let cx = &Context {
        host,
        broker: host.broker(),
        caller,
        action: request.action().name(),
        index: None,
        request_id,
    };
    // Boxed: otherwise every connection's future would be as large as that of the largest action.
    let result = Box::pin(async move {
        let retry = request.clone();
        match call_handler(cx, request).await {
            // Nothing was applied. The local catalog may be stale, because the table may have been deleted and
            // recreated through another node.
            Err(Failure::Route(RouteError::NoSuchTable)) => {
                cx.broker.catch_up_catalog().await?;
                call_handler(cx, retry).await
            }
            result => result,
        }
    });
    result
        .await
        .map(|response| response.encode())
        .map_err(errors::map_route_error)
}

async fn call_handler(cx: &Context<'_>, request: Request) -> Result<Response, Failure> {
    Ok(dispatch!(cx, request, {
        BatchGetItem => batches::get,
        BatchWriteItem => batches::write,
        CreateTable => create_table::call,
        DeleteItem => items::delete,
        DeleteResourcePolicy => policy::delete,
        DeleteTable => tables::delete,
        DescribeContinuousBackups => settings::describe_backups,
        DescribeKinesisStreamingDestination => feeds::describe_destinations,
        DescribeTable => tables::describe_table,
        DescribeTimeToLive => settings::describe_time_to_live,
        DisableKinesisStreamingDestination => feeds::disable_destination,
        EnableKinesisStreamingDestination => feeds::enable_destination,
        GetItem => items::get,
        GetResourcePolicy => policy::get,
        ListTables => tables::list,
        ListTagsOfResource => settings::list_tags,
        PutItem => items::put,
        PutResourcePolicy => policy::put,
        Query => pages::query,
        Scan => pages::scan,
        TagResource => settings::tag,
        TransactGetItems => transactions::get,
        TransactWriteItems => transactions::write,
        UntagResource => settings::untag,
        UpdateContinuousBackups => settings::update_backups,
        UpdateItem => items::update,
        UpdateKinesisStreamingDestination => feeds::update_destination,
        UpdateTable => update_table::call,
        UpdateTimeToLive => settings::update_time_to_live,
    }))
}
