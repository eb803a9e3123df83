//! The tags that a request gives or takes away, which conditions know as `aws:RequestTag/KEY` and `aws:TagKeys`.
//!
//! They are read by the action: a member that the action ignores must not satisfy a condition. `account_actions.rs` calls it.

use std::collections::BTreeMap;

use levada_wire::{
    Call, cloudwatch, dynamodb, firehose, glue, iam, kinesis, kinesisanalytics, kms, lambda, sns,
    sqs, sts, tagging, video,
};
use serde_json::Value;

use crate::caller::NamedTag;

/// Those of a call. None, and no allocation, for the many that are not about tags.
pub(crate) fn of(call: &Call) -> Vec<NamedTag> {
    match call {
        Call::Sqs(sqs::Request::CreateQueue(r)) => given(&r.tags),
        Call::Sqs(sqs::Request::TagQueue(r)) => given(&r.tags),
        Call::Sqs(sqs::Request::UntagQueue(r)) => taken(&r.tag_keys),
        Call::Sns(sns::Request::CreateTopic(r)) => of_topic(&r.tags),
        Call::Sns(sns::Request::TagResource(r)) => of_topic(&r.tags),
        Call::Sns(sns::Request::UntagResource(r)) => taken(&r.tag_keys),
        Call::Kinesis(request) => of_kinesis(request),
        Call::DynamoDb(request) => of_dynamodb(request),
        Call::CloudWatch(request) => of_cloudwatch(request),
        Call::Firehose(request) => of_firehose(request),
        Call::Lambda(request) => of_lambda(request),
        Call::Video(request) => of_video(request),
        Call::KinesisAnalytics(request) => of_analytics(request),
        Call::Glue(request) => of_glue(request),
        Call::Iam(request) => of_iam(request),
        Call::Sts(request) => match request.action {
            sts::Action::AssumeRole | sts::Action::GetFederationToken => {
                given(request.tags("Tags"))
            }
            _ => Vec::new(),
        },
        Call::Kms(request) => match request.action {
            kms::Action::CreateKey | kms::Action::ReplicateKey | kms::Action::TagResource => {
                given(request.pairs("Tags", "TagKey", "TagValue"))
            }
            kms::Action::UntagResource => taken(request.texts("TagKeys")),
            _ => Vec::new(),
        },
        Call::Tagging(request) => match request.action {
            tagging::Action::TagResources => given(request.map("Tags")),
            tagging::Action::UntagResources => taken(request.texts("TagKeys")),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

fn given<T: AsRef<str>>(tags: impl IntoIterator<Item = (T, T)>) -> Vec<NamedTag> {
    let owned = |text: T| text.as_ref().to_owned();
    tags.into_iter()
        .map(|(key, value)| (owned(key), Some(owned(value))))
        .collect()
}

fn taken(keys: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<NamedTag> {
    keys.into_iter()
        .map(|key| (key.as_ref().to_owned(), None))
        .collect()
}

/// A map, or a list of `Key` and `Value`.
fn given_in(tags: &Value) -> Vec<NamedTag> {
    fn text(value: &Value) -> &str {
        value.as_str().unwrap_or_default()
    }
    match tags {
        Value::Object(tags) => given(tags.iter().map(|(key, value)| (key.as_str(), text(value)))),
        Value::Array(tags) => given(
            tags.iter()
                .map(|tag| (text(&tag["Key"]), text(&tag["Value"]))),
        ),
        _ => Vec::new(),
    }
}

fn taken_in(keys: &Value) -> Vec<NamedTag> {
    taken(
        keys.as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str),
    )
}

fn of_topic(tags: &[sns::Tag]) -> Vec<NamedTag> {
    given(tags.iter().map(|tag| (&tag.key, &tag.value)))
}

fn of_kinesis(request: &kinesis::Request) -> Vec<NamedTag> {
    use kinesis::Request as R;
    let map = |tags: &Option<BTreeMap<String, String>>| given(tags.iter().flatten());
    match request {
        R::AddTagsToStream(r) => map(&r.tags),
        R::CreateChannel(r) => map(&r.tags),
        R::CreateQueue(r) => map(&r.tags),
        R::CreateStream(r) => map(&r.tags),
        R::RegisterStreamConsumer(r) => map(&r.tags),
        R::TagResource(r) => map(&r.tags),
        R::RemoveTagsFromStream(r) => taken(r.tag_keys.iter().flatten()),
        R::UntagResource(r) => taken(r.tag_keys.iter().flatten()),
        _ => Vec::new(),
    }
}

fn of_dynamodb(request: &dynamodb::Request) -> Vec<NamedTag> {
    let tags = match request {
        dynamodb::Request::CreateTable(r) => &r.tags,
        dynamodb::Request::TagResource(r) => &r.tags,
        dynamodb::Request::UntagResource(r) => return taken(r.tag_keys.iter().flatten()),
        _ => return Vec::new(),
    };
    let tags = tags.iter().flatten();
    given(tags.map(|tag| {
        (
            tag.key.as_deref().unwrap_or_default(),
            tag.value.as_deref().unwrap_or_default(),
        )
    }))
}

fn of_cloudwatch(request: &cloudwatch::Request) -> Vec<NamedTag> {
    match request {
        cloudwatch::Request::PutMetricAlarm(r) => given(r.tags.iter().cloned()),
        cloudwatch::Request::TagResource(r) => given(r.tags.iter().cloned()),
        cloudwatch::Request::UntagResource(r) => taken(&r.keys),
        _ => Vec::new(),
    }
}

fn of_firehose(request: &firehose::Request) -> Vec<NamedTag> {
    use firehose::Action as A;
    let firehose::Request::Manage(members, _) = request else {
        return Vec::new();
    };
    match members.action {
        A::CreateDeliveryStream | A::TagDeliveryStream => given(members.tags("Tags")),
        A::UntagDeliveryStream => taken(members.texts("TagKeys")),
        _ => Vec::new(),
    }
}

fn of_lambda(request: &lambda::Request) -> Vec<NamedTag> {
    use lambda::Action as A;
    match request.action() {
        A::CreateCodeSigningConfig
        | A::CreateEventSourceMapping
        | A::CreateFunction
        | A::TagResource => {
            let tags = &request.document["Tags"];
            // Only a map is kept.
            if tags.is_object() {
                given_in(tags)
            } else {
                Vec::new()
            }
        }
        A::UntagResource => taken(request.queries("tagKeys")),
        _ => Vec::new(),
    }
}

fn of_video(request: &video::Request) -> Vec<NamedTag> {
    use video::Action as A;
    match request.action() {
        A::CreateStream | A::TagResource | A::TagStream => given_in(&request.document["Tags"]),
        A::UntagResource | A::UntagStream => taken_in(&request.document["TagKeyList"]),
        _ => Vec::new(),
    }
}

fn of_analytics(request: &kinesisanalytics::Request) -> Vec<NamedTag> {
    use kinesisanalytics::Action as A;
    match request.action() {
        A::CreateApplication | A::TagResource => given_in(&request.document["Tags"]),
        A::UntagResource => taken_in(&request.document["TagKeys"]),
        _ => Vec::new(),
    }
}

fn of_glue(request: &glue::Request) -> Vec<NamedTag> {
    match request.action() {
        glue::Action::CreateDatabase => given(request.members.map("Tags")),
        glue::Action::TagResource => given(request.members.map("TagsToAdd")),
        glue::Action::UntagResource => taken(request.members.texts("TagsToRemove")),
        _ => Vec::new(),
    }
}

fn of_iam(request: &iam::Request) -> Vec<NamedTag> {
    let name = request.action.name();
    if name.starts_with("Untag") {
        taken(request.texts("TagKeys"))
    } else if name.starts_with("Tag") || request.action.first_tags().is_some() {
        given(request.tags("Tags"))
    } else {
        Vec::new()
    }
}
