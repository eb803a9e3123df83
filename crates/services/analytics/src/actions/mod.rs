//! Dispatches requests to their handlers.

mod applications;
mod call;
mod code;
mod code_access;
mod configuration;
mod describe;
mod logging;
mod operations;
mod paging;
mod snapshots;
mod tags;

use call::Call;
use levada_host::{Context, Failure};

use crate::engine::Engine;
use crate::shapes::{Request, Response};

pub(crate) async fn dispatch(
    cx: Context<'_>,
    engine: Option<&Engine>,
    request: Request,
) -> Result<Response, Failure> {
    let call = Call {
        host: cx.host,
        broker: cx.host.broker(),
        caller: cx.caller,
        engine,
        action: request.action(),
    };
    Ok(match request {
        Request::CreateApplication(input) => Response::CreateApplication(call.create(input).await?),
        Request::DescribeApplication(input) => {
            Response::DescribeApplication(call.describe(input).await?)
        }
        Request::ListApplications(input) => Response::ListApplications(call.list(input).await?),
        Request::UpdateApplication(input) => Response::UpdateApplication(call.update(input).await?),
        Request::DeleteApplication(input) => Response::DeleteApplication(call.delete(input).await?),
        Request::StartApplication(input) => Response::StartApplication(call.start(input).await?),
        Request::StopApplication(input) => Response::StopApplication(call.stop(input).await?),
        Request::CreateApplicationPresignedUrl(input) => {
            Response::CreateApplicationPresignedUrl(call.dashboard_url(input).await?)
        }
        Request::DescribeApplicationOperation(input) => {
            Response::DescribeApplicationOperation(call.describe_operation(input).await?)
        }
        Request::ListApplicationOperations(input) => {
            Response::ListApplicationOperations(call.list_operations(input).await?)
        }
        Request::CreateApplicationSnapshot(input) => {
            Response::CreateApplicationSnapshot(call.create_snapshot(input).await?)
        }
        Request::DescribeApplicationSnapshot(input) => {
            Response::DescribeApplicationSnapshot(call.describe_snapshot(input).await?)
        }
        Request::ListApplicationSnapshots(input) => {
            Response::ListApplicationSnapshots(call.list_snapshots(input).await?)
        }
        Request::DeleteApplicationSnapshot(input) => {
            Response::DeleteApplicationSnapshot(call.delete_snapshot(input).await?)
        }
        Request::AddApplicationCloudWatchLoggingOption(input) => {
            Response::AddApplicationCloudWatchLoggingOption(call.add_logging(input).await?)
        }
        Request::DeleteApplicationCloudWatchLoggingOption(input) => {
            Response::DeleteApplicationCloudWatchLoggingOption(call.delete_logging(input).await?)
        }
        Request::ListTagsForResource(input) => {
            Response::ListTagsForResource(call.list_tags(input).await?)
        }
        Request::TagResource(input) => Response::TagResource(call.tag(input).await?),
        Request::UntagResource(input) => Response::UntagResource(call.untag(input).await?),
    })
}
