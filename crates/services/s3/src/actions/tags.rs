//! The tags of buckets, through S3, S3 Control and the Resource Groups Tagging API.

use bytes::Bytes;
use http::StatusCode;
use levada_host::auth::resource::Arn;
use levada_host::tags::{self, TagChange, Taggable, Tagged, Tags};
use levada_host::web::response::HttpResponse;
use levada_host::{Caller, Host, Pending};
use levada_types::limits::TAGS_MAX;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::s3::SERVICE_HEADER;
use serde::Deserialize;

use super::call::Call;
use crate::error::{Code, Result};
use crate::limits::CONFIGURATION_BYTES_MAX;
use crate::model::to_json;
use crate::protocol::payload::Payload;
use crate::protocol::request::encode_key;
use crate::protocol::routes::{ACCOUNT_HEADER, Action, TAGS_PATH};
use crate::protocol::xml;
use crate::state::S3;
use crate::storage::bucket::{Bucket, attribute};

const KEY_CHARS_MAX: usize = 128;
const VALUE_CHARS_MAX: usize = 256;

#[derive(Deserialize)]
struct Tagging {
    #[serde(rename = "TagSet", alias = "Tags")]
    set: TagSet,
}

#[derive(Default, Deserialize)]
pub(super) struct TagSet {
    #[serde(default, rename = "Tag")]
    tags: Vec<Tag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

impl TagSet {
    pub(super) fn validate(self) -> Result<Tags> {
        let mut tags = Tags::new();
        for Tag { key, value } in self.tags {
            if !(1..=KEY_CHARS_MAX).contains(&key.chars().count())
                || value.chars().count() > VALUE_CHARS_MAX
            {
                return Err(Code::InvalidTag.error(format!("A tag key must have 1 to {KEY_CHARS_MAX} characters, and a value at most {VALUE_CHARS_MAX}")));
            }
            if tags.insert(key, value).is_some() {
                return Err(
                    Code::InvalidTag.error("Cannot provide multiple Tags with the same key")
                );
            }
        }
        check_count(tags)
    }
}

fn check_count(tags: Tags) -> Result<Tags> {
    if tags.len() > TAGS_MAX {
        return Err(Code::InvalidTag.error(format!(
            "Bucket tag count cannot be greater than {TAGS_MAX}"
        )));
    }
    Ok(tags)
}

fn write(out: &mut XmlWriter<'_>, element: &str, tags: &Tags) {
    out.open(element);
    for (key, value) in tags {
        xml::element(out, "Tag", &[("Key", key), ("Value", value)]);
    }
    out.close(element);
}

pub(super) async fn get(call: &Call<'_>) -> Result<HttpResponse> {
    let tags = call.bucket().await?.tags();
    match call.request.action {
        Action::ListTagsForResource => Ok(xml::document("ListTagsForResourceResult", |out| {
            write(out, "Tags", &tags)
        })),
        _ if tags.is_empty() => Err(Code::NoSuchTagSet.error("The TagSet does not exist")),
        _ => Ok(xml::document("Tagging", |out| write(out, "TagSet", &tags))),
    }
}

pub(super) async fn change(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let action = call.request.action;
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let text = payload.text(CONFIGURATION_BYTES_MAX).await?;
    let parse = |root| xml::parse::<Tagging>(&text, root)?.set.validate();
    let (added, removed) = match action {
        Action::PutBucketTagging => (parse("Tagging")?, Vec::new()),
        Action::TagResource => (parse("TagResourceRequest")?, Vec::new()),
        Action::UntagResource => (Tags::new(), call.request.parameters("tagKeys")),
        _ => Default::default(),
    };
    call.cx
        .caller
        .set_request_tags([tags::added(&added), tags::removed(&removed)].concat());
    let merges = matches!(action, Action::TagResource | Action::UntagResource);
    let edit = |bucket: &Bucket| {
        let mut tags = bucket.tags();
        tags.retain(|key, _| merges && !removed.contains(&key.as_str()));
        tags.extend(added.clone());
        Ok(Some(to_json(&check_count(tags)?)))
    };
    call.bucket().await?.update(attribute::TAGS, &edit).await?;
    Ok(xml::empty(StatusCode::NO_CONTENT))
}

impl Taggable for S3 {
    fn resource_type(&self) -> &'static str {
        "s3:bucket"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        let page = Bucket::owned_by(host.broker(), caller.account)
            .into_iter()
            .filter(|bucket| bucket.region() == caller.region && Some(bucket.name()) > after)
            .take(limit)
            .map(|bucket| Tagged {
                name: bucket.name().to_owned(),
                arn: bucket.arn(),
                tags: bucket.tags(),
            });
        Box::pin(std::future::ready(Ok(page.collect())))
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let path = format!("{TAGS_PATH}{}", encode_key(arn.text));
        let (request, body) = match change {
            TagChange::Add(tags) => (
                http::Request::post(path),
                xml::encode("TagResourceRequest", |out| write(out, "Tags", tags)),
            ),
            TagChange::Remove(keys) => {
                let query: Vec<_> = keys
                    .iter()
                    .map(|key| format!("tagKeys={}", encode_key(key)))
                    .collect();
                (
                    http::Request::delete(format!("{path}?{}", query.join("&"))),
                    Vec::new(),
                )
            }
        };
        let account = arn.account.to_string();
        request
            .header(&SERVICE_HEADER, "s3")
            .header(ACCOUNT_HEADER, &account)
            .header("x-amz-expected-bucket-owner", account)
            .body(body.into())
            .ok()
    }
}
