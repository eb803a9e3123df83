//! Tags across services: in policy conditions, and in the Resource Groups Tagging API.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use levada_types::limits::TAGS_MAX;
use levada_wire::{Api, Protocol};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use crate::auth::caller::{Caller, NamedTag};
use crate::auth::resource::Arn;
use crate::host::Host;
use crate::service::Pending;

/// Tags by key.
pub type Tags = BTreeMap<String, String>;

/// A resource would have more tags than any of AWS's services allows.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("A {0} can have at most {TAGS_MAX} tags.")]
pub struct TooManyTags(&'static str);

/// Sets tags on a resource, which the error calls a `noun`.
///
/// # Errors
/// It now has too many, and must not be stored.
pub fn merge<T: Into<String>>(
    tags: &mut Tags,
    new: impl IntoIterator<Item = (T, T)>,
    noun: &'static str,
) -> Result<(), TooManyTags> {
    tags.extend(
        new.into_iter()
            .map(|(key, value)| (key.into(), value.into())),
    );
    check_count(tags, noun)
}

/// Checks the number of a resource's tags.
///
/// # Errors
/// It has too many.
pub fn check_count(tags: &Tags, noun: &'static str) -> Result<(), TooManyTags> {
    (tags.len() <= TAGS_MAX)
        .then_some(())
        .ok_or(TooManyTags(noun))
}

/// The tags that a request sets, for [`Caller::set_request_tags`].
pub fn added<T: AsRef<str>>(tags: impl IntoIterator<Item = (T, T)>) -> Vec<NamedTag> {
    let named = |(key, value): (T, T)| (key.as_ref().to_owned(), Some(value.as_ref().to_owned()));
    tags.into_iter().map(named).collect()
}

/// The tags that a request removes, for [`Caller::set_request_tags`].
pub fn removed(keys: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<NamedTag> {
    keys.into_iter()
        .map(|key| (key.as_ref().to_owned(), None))
        .collect()
}

/// A service's resources, as the tagging API lists and changes them.
pub trait Taggable: Sync {
    /// The name in `ResourceTypeFilters`, for example `sqs:queue`.
    fn resource_type(&self) -> &'static str;

    /// Up to `limit` resources in the caller's account and region whose names follow `after`, ordered by name.
    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>>;

    /// The request to the service's own API that makes a change, so that its validation and permissions apply.
    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>>;
}

/// A resource with its tags.
#[derive(Clone, Debug)]
pub struct Tagged {
    /// The key for pagination.
    pub name: String,
    /// Its ARN.
    pub arn: String,
    /// Its tags.
    pub tags: Tags,
}

/// A change of tags.
#[derive(Clone, Debug)]
pub enum TagChange {
    /// Sets these tags.
    Add(Tags),
    /// Removes these keys.
    Remove(Vec<String>),
}

impl TagChange {
    /// The request to a REST service's `/tags/ARN`. `body` encodes added tags, and `parameter` names a removed key.
    pub fn rest_request(
        &self,
        arn: &str,
        parameter: &str,
        body: fn(&Tags) -> serde_json::Value,
    ) -> Option<http::Request<Bytes>> {
        let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
        let path = format!("/tags/{}", encode(arn));
        match self {
            Self::Add(tags) => http::Request::post(path)
                .body(body(tags).to_string().into())
                .ok(),
            Self::Remove(keys) => {
                let query: Vec<_> = keys
                    .iter()
                    .map(|key| format!("{parameter}={}", encode(key)))
                    .collect();
                http::Request::delete(format!("{path}?{}", query.join("&")))
                    .body(Bytes::new())
                    .ok()
            }
        }
    }
}

/// How a service with a JSON protocol names its tagging actions and their members.
#[derive(Clone, Copy, Debug)]
pub struct TagActions {
    /// The action that sets tags.
    pub add: &'static str,
    /// The action that removes tags.
    pub remove: &'static str,
    /// The member that identifies the resource.
    pub resource: &'static str,
    /// The members of a tag's key and value; None if tags are a map.
    pub pair: Option<(&'static str, &'static str)>,
}

impl TagActions {
    /// The names that most services use.
    pub const DEFAULT: Self = Self {
        add: "TagResource",
        remove: "UntagResource",
        resource: "ResourceARN",
        pair: Some(("Key", "Value")),
    };

    /// The request that makes a change.
    pub fn request(
        self,
        api: &Api,
        resource: &str,
        change: &TagChange,
    ) -> Option<http::Request<Bytes>> {
        let (action, member, value) = match (change, self.pair) {
            (TagChange::Add(tags), None) => (self.add, "Tags", json!(tags)),
            (TagChange::Add(tags), Some((key, value))) => {
                let pairs = tags.iter().map(|tag| json!({ key: tag.0, value: tag.1 }));
                (self.add, "Tags", pairs.collect())
            }
            (TagChange::Remove(keys), _) => (self.remove, "TagKeys", json!(keys)),
        };
        let body = json!({ self.resource: resource, member: value });
        http::Request::post("/")
            .header(CONTENT_TYPE, Protocol::Json11.content_type())
            .header("x-amz-target", format!("{}.{action}", api.target_prefix?))
            .body(body.to_string().into())
            .ok()
    }
}
