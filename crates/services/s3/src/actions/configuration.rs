//! The subresources of a bucket that are stored as the client sent them.

use http::StatusCode;
use levada_host::web::response::{self, HttpResponse};
use levada_policy::iam::Policy;
use levada_wire::AwsError;
use levada_wire::s3::XML;
use serde::Deserialize;

use super::call::Call;
use crate::error::{Code, Result, unsupported};
use crate::limits::{CONFIGURATION_BYTES_MAX, POLICY_BYTES_MAX};
use crate::model::lifecycle::Lifecycle;
use crate::model::public_access::PublicAccessBlock;
use crate::protocol::payload::Payload;
use crate::protocol::routes::Action;
use crate::protocol::xml;
use crate::storage::bucket::{Bucket, attribute};
use crate::storage::encryption;

const PUBLIC_POLICY_BLOCKED: &str = "The policy is public, and the bucket's BlockPublicPolicy setting blocks public policies. Restrict the policy to specific principals, or change the setting with PutPublicAccessBlock.";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Versioning {
    status: String,
    mfa_delete: String,
}

fn attribute_of(action: Action) -> &'static str {
    match action.selector() {
        "policy" => attribute::POLICY,
        subresource => subresource,
    }
}

pub(super) async fn get(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, action) = (call.bucket().await?, call.request.action);
    let stored = match action {
        Action::GetBucketEncryption => encryption::configuration(call.cx.host, &bucket),
        _ => bucket.attribute(attribute_of(action)).map(str::to_owned),
    };
    let document = match (stored, action) {
        (Some(document), _) => document,
        (None, Action::GetBucketVersioning) => "<VersioningConfiguration/>".to_owned(),
        (None, _) => {
            let code = match action {
                Action::GetBucketCors => Code::NoSuchCORSConfiguration,
                Action::GetBucketEncryption => Code::ServerSideEncryptionConfigurationNotFoundError,
                Action::GetBucketLifecycleConfiguration => Code::NoSuchLifecycleConfiguration,
                Action::GetBucketOwnershipControls => Code::OwnershipControlsNotFoundError,
                Action::GetBucketPolicy => Code::NoSuchBucketPolicy,
                _ => Code::NoSuchPublicAccessBlockConfiguration,
            };
            return Err(code.error(format!(
                "The bucket's {} configuration does not exist",
                action.selector()
            )));
        }
    };
    let content_type = if action == Action::GetBucketPolicy {
        "application/json"
    } else {
        XML
    };
    let mut response = response::page(StatusCode::OK, content_type, document);
    if action == Action::GetBucketLifecycleConfiguration {
        // Terraform polls until the response has this header with its default value.
        xml::set_header(
            &mut response,
            "x-amz-transition-default-minimum-object-size",
            "all_storage_classes_128K",
        );
    }
    Ok(response)
}

pub(super) async fn put(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let (bucket, action) = (call.bucket().await?, call.request.action);
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let text = payload.text(CONFIGURATION_BYTES_MAX).await?;
    let mut is_public = false;
    match action {
        Action::PutBucketPolicy => is_public = parse_policy(&text)?.is_public(),
        Action::PutBucketLifecycleConfiguration => drop(Lifecycle::parse(&text)?),
        Action::PutBucketVersioning => {
            let versioning: Versioning = xml::parse(&text, "VersioningConfiguration")?;
            if versioning.status != "Suspended" || versioning.mfa_delete == "Enabled" {
                return Err(unsupported("versioning").into());
            }
        }
        Action::PutBucketCors => xml::check(&text, "CORSConfiguration")?,
        Action::PutBucketEncryption => {
            encryption::check_configuration(call.cx.host, call.request, &text)?
        }
        Action::PutBucketOwnershipControls => xml::check(&text, "OwnershipControls")?,
        _ => PublicAccessBlock::parse(&text).map(drop)?,
    }
    let value = |current: &Bucket| {
        if is_public && current.public_access_block().blocks_public_policy {
            return Err(AwsError::access_denied(PUBLIC_POLICY_BLOCKED).into());
        }
        Ok(Some(text.clone()))
    };
    bucket.update(attribute_of(action), &value).await?;
    Ok(xml::empty(if action == Action::PutBucketPolicy {
        StatusCode::NO_CONTENT
    } else {
        StatusCode::OK
    }))
}

fn parse_policy(text: &str) -> Result<Policy> {
    if text.split_whitespace().map(str::len).sum::<usize>() > POLICY_BYTES_MAX {
        return Err(Code::MalformedPolicy.error(format!("Normalized policy document exceeds the maximum allowed size of {POLICY_BYTES_MAX} bytes")));
    }
    let policy =
        Policy::parse(text).map_err(|error| Code::MalformedPolicy.error(error.to_string()))?;
    if !policy.names_resources() {
        return Err(Code::MalformedPolicy.error("Missing required field Resource"));
    }
    Ok(policy)
}

pub(super) async fn delete(call: &Call<'_>) -> Result<HttpResponse> {
    call.bucket()
        .await?
        .update(attribute_of(call.request.action), &|_| Ok(None))
        .await?;
    Ok(xml::empty(StatusCode::NO_CONTENT))
}
