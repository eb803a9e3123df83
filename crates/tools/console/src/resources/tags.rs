//! Reads and writes tags through each service's own actions.

use serde::Deserialize;
use serde_json::json;

use super::TOPIC;
use crate::api::{Attributes, KINESIS, Params, SNS, SQS};
use crate::documents::PageError;
use crate::view::View;

#[derive(Clone, Copy)]
pub(crate) enum Taggable {
    Queue,
    Topic,
    Stream,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response<T> {
    tags: Option<T>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

impl Taggable {
    pub(crate) async fn list(self, view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
        let response: Response<Vec<Tag>> = match self {
            Self::Queue => {
                let response: Response<Attributes> = SQS
                    .call(
                        view,
                        "ListQueueTags",
                        json!({ "QueueUrl": view.queue_url(name) }),
                    )
                    .await?;
                return Ok(response.tags.unwrap_or_default());
            }
            Self::Topic => {
                SNS.call(view, "ListTagsForResource", topic(view, name))
                    .await?
            }
            Self::Stream => {
                KINESIS
                    .call(
                        view,
                        "ListTagsForStream",
                        json!({ "StreamName": name, "Limit": 50 }),
                    )
                    .await?
            }
        };
        Ok(response
            .tags
            .into_iter()
            .flatten()
            .map(|tag| (tag.key, tag.value))
            .collect())
    }

    pub(crate) async fn add(
        self,
        view: &View<'_>,
        name: &str,
        tags: &Attributes,
    ) -> Result<(), PageError> {
        match self {
            Self::Queue => {
                SQS.run(
                    view,
                    "TagQueue",
                    json!({ "QueueUrl": view.queue_url(name), "Tags": tags }),
                )
                .await
            }
            Self::Stream => {
                KINESIS
                    .run(
                        view,
                        "AddTagsToStream",
                        json!({ "StreamName": name, "Tags": tags }),
                    )
                    .await
            }
            Self::Topic => {
                let params =
                    (1..)
                        .zip(tags)
                        .fold(topic(view, name), |params, (n, (key, value))| {
                            params
                                .with(&format!("Tags.member.{n}.Key"), key)
                                .with(&format!("Tags.member.{n}.Value"), value)
                        });
                SNS.run(view, "TagResource", params).await
            }
        }
    }

    pub(crate) async fn remove(
        self,
        view: &View<'_>,
        name: &str,
        keys: &[String],
    ) -> Result<(), PageError> {
        match self {
            Self::Queue => {
                SQS.run(
                    view,
                    "UntagQueue",
                    json!({ "QueueUrl": view.queue_url(name), "TagKeys": keys }),
                )
                .await
            }
            Self::Stream => {
                KINESIS
                    .run(
                        view,
                        "RemoveTagsFromStream",
                        json!({ "StreamName": name, "TagKeys": keys }),
                    )
                    .await
            }
            Self::Topic => {
                let params = (1..).zip(keys).fold(topic(view, name), |params, (n, key)| {
                    params.with(&format!("TagKeys.member.{n}"), key)
                });
                SNS.run(view, "UntagResource", params).await
            }
        }
    }
}

fn topic(view: &View<'_>, name: &str) -> Params {
    Params::of("ResourceArn", &TOPIC.arn(view, name))
}
