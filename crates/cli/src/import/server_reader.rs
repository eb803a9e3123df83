//! Reads definitions through AWS's API: all of the source's, and individual ones of the target.

use levada_client::xml::Element;
use levada_client::{Client, Error, JsonService, QueryService};
use serde_json::{Value, json};

use super::definitions::{ArnScope, Definitions, Queue, Stream, StringMap, Subscription, Topic};
use crate::connection::PAGES_MAX;
use crate::document::list;

/// The page size for listing queues, which is AWS's maximum.
const QUEUES_PER_PAGE: &str = "1000";
/// A queue's attributes that can be set.
const QUEUE_ATTRIBUTES: [&str; 15] = [
    "ContentBasedDeduplication",
    "DeduplicationScope",
    "DelaySeconds",
    "FifoQueue",
    "FifoThroughputLimit",
    "KmsDataKeyReusePeriodSeconds",
    "KmsMasterKeyId",
    "MaximumMessageSize",
    "MessageRetentionPeriod",
    "Policy",
    "ReceiveMessageWaitTimeSeconds",
    "RedriveAllowPolicy",
    "RedrivePolicy",
    "SqsManagedSseEnabled",
    "VisibilityTimeout",
];
/// A topic's attributes that can be set, besides those that say how deliveries are logged.
const TOPIC_ATTRIBUTES: [&str; 10] = [
    "ArchivePolicy",
    "ContentBasedDeduplication",
    "DeliveryPolicy",
    "DisplayName",
    "FifoThroughputScope",
    "FifoTopic",
    "KmsMasterKeyId",
    "Policy",
    "SignatureVersion",
    "TracingConfig",
];
/// A subscription's attributes that can be set. Replay policies are left out: a replay is done once.
const SUBSCRIPTION_ATTRIBUTES: [&str; 6] = [
    "DeliveryPolicy",
    "FilterPolicy",
    "FilterPolicyScope",
    "RawMessageDelivery",
    "RedrivePolicy",
    "SubscriptionRoleArn",
];
/// The id of the default policy, which a topic has if none was set.
const DEFAULT_POLICY: &str = "__default_policy_ID";

/// Parameters of one call.
pub(super) fn parameters(of: &[(&str, &str)]) -> Vec<(String, String)> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    of.iter().map(owned).collect()
}

/// Reads everything. Services that the server lacks, or that the keys do not permit, become notes.
pub(super) async fn read_definitions(server: &Client) -> Result<Definitions, Error> {
    let mut found = Definitions::default();
    let queues = queues(server, &mut found.notes).await;
    found.queues = if_served(queues, "queues", server, &mut found.notes)?;
    let topics = topics(server).await;
    found.topics = if_served(topics, "topics", server, &mut found.notes)?;
    let streams = streams(server).await;
    found.streams = if_served(streams, "streams", server, &mut found.notes)?;
    Ok(found)
}

fn if_served<T>(
    found: Result<Vec<T>, Error>,
    what: &str,
    server: &Client,
    notes: &mut Vec<String>,
) -> Result<Vec<T>, Error> {
    match found {
        Err(error) if error.is_unsupported() => {
            notes.push(format!("{} does not support {what}", server.endpoint()));
            Ok(Vec::new())
        }
        Err(error) if error.is_denied() => {
            notes.push(format!("{what} were not imported: {error}"));
            Ok(Vec::new())
        }
        found => found,
    }
}

/// All pages of a list of the Query protocol.
async fn pages(
    server: &Client,
    service: QueryService,
    action: &str,
    more: &[(&str, &str)],
) -> Result<Vec<Element>, Error> {
    let mut pages = Vec::new();
    let mut token = None;
    for _ in 0..PAGES_MAX {
        let mut params = parameters(more);
        params.extend(token.map(|token| ("NextToken".to_owned(), token)));
        let page = server.query(service, action, &params).await?;
        token = page.text("NextToken");
        pages.push(page);
        if token.is_none() {
            break;
        }
    }
    Ok(pages)
}

async fn queues(server: &Client, notes: &mut Vec<String>) -> Result<Vec<Queue>, Error> {
    let most = [("MaxResults", QUEUES_PER_PAGE)];
    let mut queues = Vec::new();
    for page in pages(server, QueryService::Sqs, "ListQueues", &most).await? {
        for url in page.texts("QueueUrl") {
            match queue(server, &url).await {
                Ok(queue) => queues.push(queue),
                // The queue was deleted meanwhile.
                Err(error) if error.is_missing() => notes.push(format!(
                    "skipped {url}: the queue was deleted during the import"
                )),
                Err(error) => return Err(error),
            }
        }
    }
    Ok(queues)
}

/// The URL of a queue, if there is one of that name.
pub(super) async fn queue_url(server: &Client, name: &str) -> Result<Option<String>, Error> {
    let params = parameters(&[("QueueName", name)]);
    match server
        .query(QueryService::Sqs, "GetQueueUrl", &params)
        .await
    {
        Ok(response) => Ok(response.text("QueueUrl")),
        Err(error) if error.is_missing() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) async fn queue(server: &Client, url: &str) -> Result<Queue, Error> {
    let params = parameters(&[("QueueUrl", url), ("AttributeName.1", "All")]);
    let response = server
        .query(QueryService::Sqs, "GetQueueAttributes", &params)
        .await?;
    let mut attributes = response.pairs("Attribute", "Name", "Value");
    let arn = attributes.remove("QueueArn").unwrap_or_default();
    attributes.retain(|name, value| QUEUE_ATTRIBUTES.contains(&name.as_str()) && !value.is_empty());
    let params = parameters(&[("QueueUrl", url)]);
    let tags = match server
        .query(QueryService::Sqs, "ListQueueTags", &params)
        .await
    {
        Ok(response) => response.pairs("Tag", "Key", "Value"),
        Err(error) if error.is_unsupported() || error.is_denied() => StringMap::new(),
        Err(error) => return Err(error),
    };
    Ok(Queue {
        name: url.rsplit('/').next().unwrap_or_default().to_owned(),
        arn_scope: ArnScope::of(&arn),
        attributes,
        tags,
    })
}

async fn topics(server: &Client) -> Result<Vec<Topic>, Error> {
    let mut topics = Vec::new();
    for arn in topic_arns(server).await? {
        topics.push(topic(server, &arn).await?);
    }
    Ok(topics)
}

/// The ARNs of all topics.
pub(super) async fn topic_arns(server: &Client) -> Result<Vec<String>, Error> {
    let pages = pages(server, QueryService::Sns, "ListTopics", &[]).await?;
    Ok(pages
        .iter()
        .flat_map(|page| page.texts("TopicArn"))
        .collect())
}

pub(super) async fn topic(server: &Client, arn: &str) -> Result<Topic, Error> {
    let params = [("TopicArn", arn)];
    let response = server
        .query(
            QueryService::Sns,
            "GetTopicAttributes",
            &parameters(&params),
        )
        .await?;
    let mut attributes = response.pairs("entry", "key", "value");
    attributes.retain(|name, value| {
        let is_set = TOPIC_ATTRIBUTES.contains(&name.as_str()) || name.contains("Feedback");
        is_set && !value.is_empty() && !value.contains(DEFAULT_POLICY)
    });
    let named = parameters(&[("ResourceArn", arn)]);
    let tags = match server
        .query(QueryService::Sns, "ListTagsForResource", &named)
        .await
    {
        Ok(response) => response.pairs("member", "Key", "Value"),
        Err(error) if error.is_unsupported() || error.is_denied() => StringMap::new(),
        Err(error) => return Err(error),
    };
    let mut subscriptions = Vec::new();
    for page in pages(
        server,
        QueryService::Sns,
        "ListSubscriptionsByTopic",
        &params,
    )
    .await?
    {
        for member in page.all("member") {
            subscriptions.push(subscription(server, member).await?);
        }
    }
    Ok(Topic {
        name: arn.rsplit(':').next().unwrap_or_default().to_owned(),
        arn_scope: ArnScope::of(arn),
        attributes,
        tags,
        subscriptions,
    })
}

async fn subscription(server: &Client, listed: &Element) -> Result<Subscription, Error> {
    // An unconfirmed subscription has a word instead of an ARN.
    let arn = listed
        .text("SubscriptionArn")
        .filter(|arn| arn.starts_with("arn:"));
    let mut attributes = StringMap::new();
    if let Some(arn) = &arn {
        let params = parameters(&[("SubscriptionArn", arn)]);
        let response = server
            .query(QueryService::Sns, "GetSubscriptionAttributes", &params)
            .await?;
        attributes = response.pairs("entry", "key", "value");
        let has_filter = attributes
            .get("FilterPolicy")
            .is_some_and(|filter| !filter.is_empty());
        attributes.retain(|name, value| {
            SUBSCRIPTION_ATTRIBUTES.contains(&name.as_str())
                && !value.is_empty()
                && (has_filter || name != "FilterPolicyScope")
        });
    }
    Ok(Subscription {
        arn,
        protocol: listed.text("Protocol").unwrap_or_default(),
        endpoint: listed.text("Endpoint").unwrap_or_default(),
        attributes,
    })
}

async fn streams(server: &Client) -> Result<Vec<Stream>, Error> {
    let mut streams = Vec::new();
    let mut params = json!({});
    for _ in 0..PAGES_MAX {
        let page = server
            .json(JsonService::Kinesis, "ListStreams", &params)
            .await?;
        let names: Vec<&str> = list(&page["StreamNames"])
            .filter_map(Value::as_str)
            .collect();
        for name in &names {
            streams.extend(stream(server, name).await?.map(|(stream, _)| stream));
        }
        match names.last() {
            Some(last) if page["HasMoreStreams"] == true => {
                params = json!({ "ExclusiveStartStreamName": last });
            }
            _ => break,
        }
    }
    Ok(streams)
}

/// A stream, if there is one of that name, and whether it is ready for changes.
pub(super) async fn stream(server: &Client, name: &str) -> Result<Option<(Stream, bool)>, Error> {
    let params = json!({ "StreamName": name });
    let response = match server
        .json(JsonService::Kinesis, "DescribeStreamSummary", &params)
        .await
    {
        Err(error) if error.is_missing() => return Ok(None),
        response => response?,
    };
    let summary = &response["StreamDescriptionSummary"];
    let tags = server
        .json(JsonService::Kinesis, "ListTagsForStream", &params)
        .await?;
    let tag = |tag: &Value| {
        let text = |key: &str| tag[key].as_str().map(str::to_owned);
        Some((text("Key")?, text("Value").unwrap_or_default()))
    };
    let number = |key: &str| summary[key].as_u64().unwrap_or_default();
    let stream = Stream {
        name: name.to_owned(),
        arn: summary["StreamARN"].as_str().unwrap_or_default().to_owned(),
        is_on_demand: summary["StreamModeDetails"]["StreamMode"] == "ON_DEMAND",
        shards: number("OpenShardCount"),
        retention_hours: number("RetentionPeriodHours"),
        tags: list(&tags["Tags"]).filter_map(tag).collect(),
    };
    Ok(Some((stream, summary["StreamStatus"] == "ACTIVE")))
}
