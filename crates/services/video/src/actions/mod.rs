//! Dispatches requests to their handlers.

mod archive;
mod call;
mod get_media;
mod paging;
mod put_media;
mod streams;
mod tags;

use levada_host::{Failure, Response as Reply};
use levada_wire::{AwsError, Protocol};

use crate::playback::endpoint::MP4;
use crate::shapes::{ListTagsForResourceOutput, ListTagsForStreamOutput, Request, Response};

pub(crate) use call::Call;

/// The content type that AWS gives Matroska.
const MATROSKA: &str = "video/webm";

pub(crate) async fn dispatch(
    call: Call<'_>,
    request: Request,
    request_id: &str,
) -> Result<Reply, Failure> {
    let response = match request {
        Request::GetClip(input) => return Ok(Reply::Stream(call.get_clip(input).await?, MP4)),
        Request::GetMedia(input) => {
            return Ok(Reply::Stream(call.get_media(input).await?, MATROSKA));
        }
        Request::GetMediaForFragmentList(input) => {
            return Ok(Reply::Stream(call.get_fragments(input).await?, MATROSKA));
        }
        // Served by `Service::call_streaming`.
        Request::PutMedia(_) => return Err(AwsError::no_operation().into()),
        Request::CreateStream(input) => Response::CreateStream(call.create(input).await?),
        Request::DeleteStream(input) => Response::DeleteStream(call.delete(input).await?),
        Request::DescribeStream(input) => Response::DescribeStream(call.describe(input).await?),
        Request::DescribeStreamStorageConfiguration(input) => {
            Response::DescribeStreamStorageConfiguration(call.describe_storage(input).await?)
        }
        Request::GetDataEndpoint(input) => {
            Response::GetDataEndpoint(call.data_endpoint(input).await?)
        }
        Request::GetHLSStreamingSessionURL(input) => {
            Response::GetHLSStreamingSessionURL(call.create_hls_session(input).await?)
        }
        Request::ListFragments(input) => Response::ListFragments(call.list_fragments(input).await?),
        Request::ListStreams(input) => Response::ListStreams(call.list(input).await?),
        Request::UpdateDataRetention(input) => {
            Response::UpdateDataRetention(call.update_retention(input).await?)
        }
        Request::UpdateStream(input) => Response::UpdateStream(call.update(input).await?),
        Request::UpdateStreamStorageConfiguration(input) => {
            Response::UpdateStreamStorageConfiguration(call.update_storage(input).await?)
        }
        Request::ListTagsForResource(input) => {
            let tags = Some(call.tags(None, Some(input.resource_arn)).await?);
            Response::ListTagsForResource(ListTagsForResourceOutput { tags })
        }
        Request::ListTagsForStream(input) => {
            let tags = Some(call.tags(input.stream_name, input.stream_arn).await?);
            Response::ListTagsForStream(ListTagsForStreamOutput { tags })
        }
        Request::TagResource(input) => {
            let tags = input.tags.into_iter().map(|tag| (tag.key, tag.value));
            call.tag(None, Some(input.resource_arn), tags.collect())
                .await?;
            Response::TagResource(Default::default())
        }
        Request::TagStream(input) => {
            call.tag(
                input.stream_name,
                input.stream_arn,
                Vec::from_iter(input.tags),
            )
            .await?;
            Response::TagStream(Default::default())
        }
        Request::UntagResource(input) => {
            call.untag(None, Some(input.resource_arn), &input.tag_key_list)
                .await?;
            Response::UntagResource(Default::default())
        }
        Request::UntagStream(input) => {
            call.untag(input.stream_name, input.stream_arn, &input.tag_key_list)
                .await?;
            Response::UntagStream(Default::default())
        }
        // Neither configuration can be set, so both are always empty.
        Request::DescribeImageGenerationConfiguration(input) => {
            call.find(input.stream_name, input.stream_arn).await?;
            Response::DescribeImageGenerationConfiguration(Default::default())
        }
        Request::DescribeNotificationConfiguration(input) => {
            call.find(input.stream_name, input.stream_arn).await?;
            Response::DescribeNotificationConfiguration(Default::default())
        }
    };
    Ok(Reply::Encoded(
        response.encode(Protocol::RestJson, request_id),
    ))
}
