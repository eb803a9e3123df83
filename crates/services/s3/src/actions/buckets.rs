//! Creates, lists, describes and deletes buckets.

use std::net::Ipv4Addr;
use std::time::Duration;

use http::StatusCode;
use levada_engine::proto::{BlobCondition, BlobWrite, ListBlobs};
use levada_host::tags;
use levada_host::web::response::{self, HttpResponse};
use levada_types::Region;
use levada_wire::s3::XML;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::call::Call;
use super::tags::TagSet;
use crate::error::{Code, Result, unsupported};
use crate::limits::{BUCKETS_MAX, CONFIGURATION_BYTES_MAX};
use crate::model::public_access::BLOCK_ALL;
use crate::model::{keys, to_json};
use crate::protocol::payload::Payload;
use crate::protocol::xml::{self, NAMESPACE};
use crate::storage::bucket::{
    Attributes, Bucket, STORE_PREFIX, attribute, bucket_arn, first_page_request,
};

/// `DeleteBucket` waits up to ten seconds for the delivery of pending notifications.
const DRAIN_POLLS_MAX: usize = 100;
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Configuration {
    location_constraint: String,
    tags: TagSet,
    location: Option<IgnoredAny>,
    bucket: Option<IgnoredAny>,
}

fn is_valid_name(name: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_label = |label: &str| {
        label.starts_with(is_alphanumeric)
            && label.ends_with(is_alphanumeric)
            && label.chars().all(|c| is_alphanumeric(c) || c == '-')
    };
    (3..=63).contains(&name.len())
        && name.split('.').all(is_label)
        && name.parse::<Ipv4Addr>().is_err()
}

pub(super) async fn create(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let (host, caller, name) = (call.cx.host, call.cx.caller, &call.request.bucket);
    if !is_valid_name(name) {
        return Err(Code::InvalidBucketName.with("The specified bucket is not valid. Use 3 to 63 lowercase letters, digits, hyphens and periods.", &[("BucketName", name)]));
    }
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let configuration: Configuration = match payload.text(CONFIGURATION_BYTES_MAX).await?.trim() {
        "" => Configuration::default(),
        text => xml::parse(text, "CreateBucketConfiguration")?,
    };
    if configuration.location.or(configuration.bucket).is_some() {
        return Err(unsupported("directory buckets").into());
    }
    let region: Region = match configuration.location_constraint.as_str() {
        "" => caller.region.clone(),
        name => name.parse().map_err(|_| {
            Code::InvalidLocationConstraint.error("The specified location-constraint is not valid")
        })?,
    };
    let tags = configuration.tags.validate()?;
    caller.set_request_tags(tags::added(&tags));
    // AWS creates a bucket only through the endpoint of its region, so that region is `aws:RequestedRegion`.
    let mut regional = caller.clone();
    regional.region.clone_from(&region);
    let (arn, location) = (
        bucket_arn(&region, name),
        configuration.location_constraint.as_str(),
    );
    // Only us-east-1 needs no constraint on AWS.
    let location_key = (!location.is_empty() || region != Region::us_east_1())
        .then(|| ("s3:LocationConstraint", region.as_str()));
    call.authorize_account_resource(&regional, &arn, location_key)?;
    host.access
        .permit_tag_on_create(&regional, "s3:TagResource", &arn)?;
    let broker = host.broker();
    broker.catch_up_catalog().await?;
    if Bucket::local(broker, name).is_none()
        && Bucket::owned_by(broker, caller.account).len() >= BUCKETS_MAX
    {
        return Err(Code::TooManyBuckets.error(format!(
            "An account can have at most {BUCKETS_MAX} buckets."
        )));
    }
    let attributes = Attributes::from([
        (attribute::REGION.to_owned(), region.to_string()),
        (attribute::TAGS.to_owned(), to_json(&tags)),
        (
            attribute::PUBLIC_ACCESS_BLOCK.to_owned(),
            BLOCK_ALL.to_owned(),
        ),
    ]);
    if broker
        .blobs()
        .create_store(&format!("{STORE_PREFIX}{name}"), caller.account, attributes)
        .await?
        .is_err()
    {
        let existing = Bucket::find(broker, name).await?;
        if existing.owner() != caller.account {
            return Err(Code::BucketAlreadyExists.error("The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again."));
        }
        // Creating a bucket that the caller already owns succeeds only in us-east-1, as on AWS.
        if region != Region::us_east_1() || existing.region() != region || !tags.is_empty() {
            return Err(Code::BucketAlreadyOwnedByYou.error("Your previous request to create the named bucket succeeded and you already own it."));
        }
    }
    let mut response = xml::empty(StatusCode::OK);
    xml::set_header(&mut response, "location", &format!("/{name}"));
    Ok(response)
}

pub(super) async fn delete(call: &Call<'_>) -> Result<HttpResponse> {
    let bucket = call.bucket().await?;
    let is_empty = BlobCondition::none_with_prefix(keys::OBJECTS);
    if !bucket
        .write(vec![is_empty], vec![BlobWrite::put(keys::CLOSED, "")])
        .await?
    {
        return Err(Code::BucketNotEmpty.error("The bucket you tried to delete is not empty"));
    }
    for _ in 0..DRAIN_POLLS_MAX {
        if bucket
            .list(ListBlobs {
                count_max: 1,
                ..first_page_request(keys::EVENTS)
            })
            .await?
            .blobs
            .is_empty()
        {
            break;
        }
        tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
    }
    bucket.delete_closed().await?;
    Ok(xml::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn list(call: &Call<'_>) -> Result<HttpResponse> {
    let (host, caller, request) = (call.cx.host, call.cx.caller, call.request);
    call.authorize_account_resource(caller, "*", None)?;
    host.broker().catch_up_catalog().await?;
    let mut buckets = Bucket::owned_by(host.broker(), caller.account);
    buckets.retain(|bucket| {
        bucket
            .name()
            .starts_with(request.parameter("prefix").unwrap_or_default())
            && Some(bucket.name()) > request.parameter("continuation-token")
            && request
                .parameter("bucket-region")
                .is_none_or(|region| region == bucket.region().as_str())
    });
    let page = &buckets[..buckets
        .len()
        .min(request.page_size("max-buckets")? as usize)];
    Ok(xml::document("ListAllMyBucketsResult", |out| {
        xml::owner(out, caller.account);
        out.open("Buckets");
        for bucket in page {
            let created = xml::timestamp(bucket.store.created_at_ms());
            xml::element(
                out,
                "Bucket",
                &[
                    ("Name", bucket.name()),
                    ("CreationDate", &created),
                    ("BucketRegion", bucket.region().as_str()),
                    ("BucketArn", &bucket.arn()),
                ],
            );
        }
        out.close("Buckets");
        out.optional_element("Prefix", request.parameter("prefix"));
        out.optional_element(
            "ContinuationToken",
            page.last()
                .filter(|_| page.len() < buckets.len())
                .map(Bucket::name),
        );
    }))
}

pub(super) async fn head(call: &Call<'_>) -> Result<HttpResponse> {
    let bucket = call.bucket().await?;
    let mut response = xml::empty(StatusCode::OK);
    xml::set_header(
        &mut response,
        "x-amz-bucket-region",
        bucket.region().as_str(),
    );
    xml::set_header(&mut response, "x-amz-bucket-arn", &bucket.arn());
    Ok(response)
}

pub(super) async fn location(call: &Call<'_>) -> Result<HttpResponse> {
    let region = call.bucket().await?.region();
    let constraint = if region == Region::us_east_1() {
        ""
    } else {
        region.as_str()
    };
    Ok(response::page(
        StatusCode::OK,
        XML,
        format!(r#"<LocationConstraint xmlns="{NAMESPACE}">{constraint}</LocationConstraint>"#),
    ))
}

/// ACLs are disabled, so the owner has the only grant.
pub(super) async fn acl(call: &Call<'_>) -> Result<HttpResponse> {
    let owner = call.bucket().await?.owner();
    let document = format!(
        "<AccessControlPolicy xmlns=\"{NAMESPACE}\"><Owner><ID>{owner}</ID></Owner><AccessControlList><Grant>\
         <Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"CanonicalUser\"><ID>{owner}</ID></Grantee>\
         <Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>"
    );
    Ok(response::page(StatusCode::OK, XML, document))
}
