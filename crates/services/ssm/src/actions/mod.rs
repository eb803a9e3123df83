//! Routes API requests to their handlers.

mod call;
mod read;
mod tags;
mod write;

use levada_host::{Context, Failure};

use crate::shapes::{Request, Response};
use call::Call;

pub(crate) async fn execute(cx: Context<'_>, request: &Request) -> Result<Response, Failure> {
    let call = Call {
        host: cx.host,
        caller: cx.caller,
        action: request.action(),
    };
    cx.caller.set_request_tags(tags::tags_in_request(request));
    cx.host.broker().catch_up_catalog().await?;
    Ok(match request {
        Request::AddTagsToResource(input) => {
            Response::AddTagsToResource(tags::add(call, input).await?)
        }
        Request::DeleteParameter(input) => {
            Response::DeleteParameter(write::delete(call, input).await?)
        }
        Request::DeleteParameters(input) => {
            Response::DeleteParameters(write::delete_many(call, input).await?)
        }
        Request::DescribeParameters(input) => {
            Response::DescribeParameters(read::describe(call, input)?)
        }
        Request::GetParameter(input) => Response::GetParameter(read::get(call, input)?),
        Request::GetParameters(input) => Response::GetParameters(read::get_many(call, input)?),
        Request::GetParametersByPath(input) => {
            Response::GetParametersByPath(read::get_by_path(call, input)?)
        }
        Request::ListTagsForResource(input) => {
            Response::ListTagsForResource(tags::list(call, input)?)
        }
        Request::PutParameter(input) => Response::PutParameter(write::put(call, input).await?),
        Request::RemoveTagsFromResource(input) => {
            Response::RemoveTagsFromResource(tags::remove(call, input).await?)
        }
    })
}
