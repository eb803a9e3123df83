//! Authorizes API requests and dispatches them to their handlers.

mod call;
mod records;
pub(crate) mod settings;
mod streams;
mod tags;

use levada_host::{Context, Failure};

use self::call::Call;
use crate::shapes::{Request, Response};

pub(crate) async fn execute(cx: Context<'_>, request: Request) -> Result<Response, Failure> {
    cx.caller.set_request_tags(tags::named_in(&request));
    let action = request.action();
    macro_rules! dispatch {
        ($($action:ident => $handler:path,)*) => {
            match request {
                Request::ListDeliveryStreams(input) => {
                    let call = Call::authorize(cx, action, None).await?;
                    Response::ListDeliveryStreams(streams::list(&call, input).await?)
                }
                $(Request::$action(input) => {
                    let call = Call::authorize(cx, action, Some(&input.delivery_stream_name)).await?;
                    Response::$action(Box::pin($handler(&call, input)).await?)
                })*
            }
        };
    }
    Ok(dispatch! {
        CreateDeliveryStream => streams::create,
        DeleteDeliveryStream => streams::delete,
        DescribeDeliveryStream => streams::describe,
        ListTagsForDeliveryStream => tags::list,
        PutRecord => records::put,
        PutRecordBatch => records::put_batch,
        StartDeliveryStreamEncryption => streams::start_encryption,
        StopDeliveryStreamEncryption => streams::stop_encryption,
        TagDeliveryStream => tags::add,
        UntagDeliveryStream => tags::remove,
        UpdateDestination => streams::update_destination,
    })
}
