//! Authorizes requests, and dispatches them to their handlers.

mod buckets;
mod call;
mod configuration;
mod delete;
mod get;
mod list;
mod multipart;
mod notifications;
mod put;
mod tags;

use futures::FutureExt as _;
use levada_host::Context;
use levada_host::web::response::HttpResponse;

use self::call::Call;
use crate::error::Result;
use crate::protocol::payload::Payload;
use crate::protocol::request::Request;
use crate::protocol::routes::Action;
use crate::state::S3;

pub(crate) async fn dispatch(
    service: &S3,
    cx: Context<'_>,
    request: &Request,
    payload: Payload<'_>,
) -> Result<HttpResponse> {
    let call = &Call {
        service,
        cx,
        request,
    };
    let handler = match request.action {
        Action::ListBuckets => buckets::list(call).boxed(),
        Action::CreateBucket => buckets::create(call, payload).boxed(),
        Action::DeleteBucket => buckets::delete(call).boxed(),
        Action::HeadBucket => buckets::head(call).boxed(),
        Action::GetBucketLocation => buckets::location(call).boxed(),
        Action::GetBucketAcl => buckets::acl(call).boxed(),

        Action::GetObject | Action::HeadObject => get::object(call).boxed(),
        Action::GetObjectTagging => get::tags(call).boxed(),
        Action::PutObject => put::object(call, payload).boxed(),
        Action::CopyObject => put::copy(call).boxed(),
        Action::DeleteObject => delete::object(call).boxed(),
        Action::DeleteObjects => delete::objects(call, payload).boxed(),
        Action::ListObjects | Action::ListObjectsV2 | Action::ListObjectVersions => {
            list::objects(call).boxed()
        }

        Action::CreateMultipartUpload => multipart::create(call).boxed(),
        Action::UploadPart | Action::UploadPartCopy => {
            multipart::upload_part(call, payload).boxed()
        }
        Action::CompleteMultipartUpload => multipart::complete(call, payload).boxed(),
        Action::AbortMultipartUpload => multipart::abort(call).boxed(),
        Action::ListParts => multipart::list_parts(call).boxed(),
        Action::ListMultipartUploads => list::uploads(call).boxed(),

        Action::GetBucketNotificationConfiguration => notifications::get(call).boxed(),
        Action::PutBucketNotificationConfiguration => notifications::put(call, payload).boxed(),
        Action::GetBucketTagging | Action::ListTagsForResource => tags::get(call).boxed(),
        Action::PutBucketTagging
        | Action::DeleteBucketTagging
        | Action::TagResource
        | Action::UntagResource => tags::change(call, payload).boxed(),

        Action::GetBucketCors
        | Action::GetBucketEncryption
        | Action::GetBucketLifecycleConfiguration
        | Action::GetBucketOwnershipControls
        | Action::GetBucketPolicy
        | Action::GetBucketVersioning
        | Action::GetPublicAccessBlock => configuration::get(call).boxed(),
        Action::PutBucketCors
        | Action::PutBucketEncryption
        | Action::PutBucketLifecycleConfiguration
        | Action::PutBucketOwnershipControls
        | Action::PutBucketPolicy
        | Action::PutBucketVersioning
        | Action::PutPublicAccessBlock => configuration::put(call, payload).boxed(),
        Action::DeleteBucketCors
        | Action::DeleteBucketEncryption
        | Action::DeleteBucketLifecycle
        | Action::DeleteBucketOwnershipControls
        | Action::DeleteBucketPolicy
        | Action::DeletePublicAccessBlock => configuration::delete(call).boxed(),
    };
    handler.await
}
