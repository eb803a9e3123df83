//! The requests that create, feed and update each flow.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::AccountId;
use serde_json::{Value, json};

use super::client::{Client, Request, firehose, kinesis, lambda, sns, sqs, text};
use super::destinations::{Destinations, URL};
use super::ledger::{Flow, GROUPS, RECORD_PREFIX};
use super::{events, logs, notifications, pipes};

pub(super) const FUNCTIONS: &str = "/2015-03-31/functions";
pub(super) const MAPPINGS: &str = "/2015-03-31/event-source-mappings";
pub(super) const ROLE: &str = "arn:aws:iam::000000000000:role/worker";

pub(super) fn arn(service: &str, resource: &str) -> String {
    format!(
        "arn:aws:{service}:us-east-1:{}:{resource}",
        AccountId::DEFAULT
    )
}

pub(super) fn queue_url(name: &str) -> String {
    format!("{URL}/{}/{name}", AccountId::DEFAULT)
}

/// The requests that send a record to a flow's source.
pub(super) fn put(flow: Flow, record: u64, now_ms: u64) -> Vec<Request> {
    let (name, text) = (flow.name(), format!("{RECORD_PREFIX}{record}"));
    let data = BASE64_STANDARD.encode(&text);
    let (resource, function) = (
        format!("{name}-{record}"),
        arn("lambda", &format!("function:{}", flow.new_target())),
    );
    let request = match flow {
        Flow::Schedule => return notifications::schedule(&resource, &text, &function),
        Flow::Alarm => return notifications::raise_alarm(&resource, &text, &function),
        Flow::BucketNotification => notifications::put_object(&name, &text),
        Flow::OneTimeTimer => {
            pipes::schedule_once(&resource, &text, &function, now_ms + record % 5 * 1_000)
        }
        Flow::TablePipe | Flow::TableMapping => pipes::put_item(&name, record % GROUPS, &text),
        Flow::FifoMapping | Flow::Forwarding => sqs(
            "SendMessage",
            json!({
                "QueueUrl": queue_url(&format!("{name}.fifo")), "MessageBody": text,
                "MessageGroupId": (record % GROUPS).to_string(), "MessageDeduplicationId": text,
            }),
        ),
        Flow::DirectToBucket | Flow::DirectToEndpoint => firehose(
            "PutRecord",
            json!({ "DeliveryStreamName": name, "Record": { "Data": data } }),
        ),
        Flow::StreamToBucket | Flow::StreamMapping => kinesis(
            "PutRecord",
            json!({ "StreamName": name, "PartitionKey": record.to_string(), "Data": data }),
        ),
        Flow::QueueMapping => sqs(
            "SendMessage",
            json!({ "QueueUrl": queue_url(&name), "MessageBody": text }),
        ),
        Flow::AsyncInvocation => lambda(
            "POST",
            &format!("{FUNCTIONS}/{name}/invocations"),
            text.into(),
        ),
        Flow::LogSubscription => logs::put(&name, record, &text, now_ms),
        Flow::EventRule | Flow::ApiDestination => events::put(&name, &text),
        Flow::TopicPush => sns(
            "Publish",
            &[("TopicArn", &arn("sns", &name)), ("Message", &text)],
        ),
    };
    vec![request]
}

pub(super) fn create_function(name: &str) -> Request {
    let input = json!({
        "FunctionName": name, "Role": ROLE, "Timeout": 1,
        "PackageType": "Image", "Code": { "ImageUri": "function" },
    });
    lambda("POST", FUNCTIONS, input)
}

/// Adds a Firehose destination to a request. `suffix` is `Configuration` or `Update`.
fn with_destination(mut input: Value, flow: Flow, target: &str, suffix: &str) -> Value {
    let hints = json!({ "IntervalInSeconds": 0, "SizeInMBs": 1 });
    let bucket = format!("arn:aws:s3:::{target}");
    let bucket = json!({ "RoleARN": ROLE, "BucketARN": bucket, "BufferingHints": hints });
    if flow == Flow::DirectToEndpoint {
        input[format!("HttpEndpointDestination{suffix}")] = json!({
            "EndpointConfiguration": { "Url": format!("{URL}/{target}") },
            "BufferingHints": hints,
            "RetryOptions": { "DurationInSeconds": 2 },
            format!("S3{suffix}"): bucket,
        });
    } else {
        input[format!("ExtendedS3Destination{suffix}")] = bucket;
    }
    input
}

impl Client {
    /// Creates a flow's resources. Returns the id of its mapping or subscription, if it has one.
    pub(super) async fn create(&mut self, flow: Flow, destinations: &Destinations) -> String {
        let (name, old) = (flow.name(), flow.old_target());
        let stream = arn("kinesis", &format!("stream/{name}"));
        if flow.has_failure_queue() {
            self.create_queue(&old).await;
            self.create_queue(&flow.new_target()).await;
        }
        if flow.reads_stream() {
            self.call(kinesis(
                "CreateStream",
                json!({ "StreamName": name, "ShardCount": 1 }),
            ))
            .await;
            while self.open_shards(flow).await.is_none() {}
        }
        let id = match flow {
            Flow::DirectToBucket | Flow::StreamToBucket | Flow::DirectToEndpoint => {
                let mut input = json!({ "DeliveryStreamName": name });
                if flow.reads_stream() {
                    input["DeliveryStreamType"] = json!("KinesisStreamAsSource");
                    input["KinesisStreamSourceConfiguration"] =
                        json!({ "KinesisStreamARN": stream, "RoleARN": ROLE });
                }
                let input = with_destination(input, flow, &old, "Configuration");
                self.call(firehose("CreateDeliveryStream", input)).await;
                return String::new();
            }
            Flow::Schedule | Flow::Alarm | Flow::OneTimeTimer => String::new(),
            Flow::TableMapping => {
                let input = json!({ "EventSourceArn": self.create_table(&name).await, "StartingPosition": "TRIM_HORIZON" });
                self.call(create_function(&flow.new_target())).await;
                self.create_mapping(&old, input).await
            }
            Flow::TablePipe | Flow::Forwarding => {
                self.create_pipe(flow).await;
                String::new()
            }
            Flow::ApiDestination => {
                let arn = self.create_api_destination(&name).await;
                self.call(events::create_rule(&name)).await;
                self.call(events::set_api_target(&name, &arn)).await;
                String::new()
            }
            Flow::BucketNotification => {
                self.create_bucket(&name).await;
                self.call(notifications::set_queue_policy(&old, "Deny"))
                    .await;
                String::new()
            }
            Flow::QueueMapping | Flow::FifoMapping => {
                let name = name
                    + if flow == Flow::FifoMapping {
                        ".fifo"
                    } else {
                        ""
                    };
                self.create_queue(&name).await;
                self.call(create_function(&flow.new_target())).await;
                self.create_mapping(&old, json!({ "EventSourceArn": arn("sqs", &name) }))
                    .await
            }
            Flow::StreamMapping => {
                let input = json!({ "EventSourceArn": stream, "StartingPosition": "TRIM_HORIZON" });
                self.create_mapping(&name, input).await
            }
            Flow::AsyncInvocation => {
                self.call(create_function(&name)).await;
                String::new()
            }
            Flow::LogSubscription => {
                self.create_log_group(&name).await;
                String::new()
            }
            Flow::EventRule => {
                self.call(events::create_rule(&name)).await;
                String::new()
            }
            Flow::TopicPush => self.subscribe(&name, destinations).await,
        };
        self.update(flow, &id, &old).await;
        id
    }

    /// Points a flow at `target`, and draws its other settings anew.
    pub(super) async fn update(&mut self, flow: Flow, id: &str, target: &str) {
        let (name, queue, random) = (flow.name(), arn("sqs", target), &mut self.random);
        let on_failure = json!({ "OnFailure": { "Destination": queue } });
        let mut mapping = json!({
            "BatchSize": random.within(2..=10),
            "MaximumBatchingWindowInSeconds": random.within(0..=1),
        });
        let request = match flow {
            Flow::DirectToBucket | Flow::StreamToBucket | Flow::DirectToEndpoint => {
                return self.update_destination(flow, target).await;
            }
            Flow::Schedule | Flow::Alarm | Flow::OneTimeTimer => return,
            Flow::TablePipe | Flow::Forwarding => pipes::put_pipe("PUT", flow, target, json!({})),
            Flow::ApiDestination => events::events(
                "UpdateApiDestination",
                json!({ "Name": name, "InvocationEndpoint": format!("{URL}/{target}") }),
            ),
            Flow::BucketNotification => {
                if target == flow.new_target() {
                    self.call(notifications::set_queue_policy(&flow.old_target(), "Allow"))
                        .await;
                }
                notifications::notify_queue(&name, &queue)
            }
            Flow::FifoMapping => lambda(
                "PUT",
                &format!("{MAPPINGS}/{id}"),
                json!({ "FunctionName": target }),
            ),
            Flow::QueueMapping | Flow::TableMapping => {
                mapping["FunctionName"] = json!(target);
                lambda("PUT", &format!("{MAPPINGS}/{id}"), mapping)
            }
            Flow::StreamMapping => {
                mapping["DestinationConfig"] = on_failure;
                mapping["MaximumRetryAttempts"] = json!(random.within(0..=2));
                mapping["BisectBatchOnFunctionError"] = json!(random.per_mille(500));
                let parallelization = random.within(1..=3);
                mapping["ParallelizationFactor"] = json!(parallelization);
                mapping["TumblingWindowInSeconds"] = json!(if parallelization == 1 {
                    random.within(0..=2)
                } else {
                    0
                });
                lambda("PUT", &format!("{MAPPINGS}/{id}"), mapping)
            }
            Flow::AsyncInvocation => {
                // A retry waits for a minute, so few seeds have one.
                let retries = u8::from(random.per_mille(50));
                let input =
                    json!({ "MaximumRetryAttempts": retries, "DestinationConfig": on_failure });
                lambda(
                    "PUT",
                    &format!("/2019-09-25/functions/{name}/event-invoke-config"),
                    input,
                )
            }
            Flow::LogSubscription => {
                logs::subscribe(&name, &arn("lambda", &format!("function:{target}")))
            }
            Flow::EventRule => events::set_target(&name, &queue),
            Flow::TopicPush => set_attribute(
                id,
                "RedrivePolicy",
                &json!({ "deadLetterTargetArn": queue }),
            ),
        };
        self.call(request).await;
    }

    async fn update_destination(&mut self, flow: Flow, target: &str) {
        loop {
            let mut input = json!({ "DeliveryStreamName": flow.name() });
            let response = self
                .call(firehose("DescribeDeliveryStream", input.clone()))
                .await;
            let stream = &response["DeliveryStreamDescription"];
            input["CurrentDeliveryStreamVersionId"] = stream["VersionId"].clone();
            input["DestinationId"] = stream["Destinations"][0]["DestinationId"].clone();
            let update = firehose(
                "UpdateDestination",
                with_destination(input, flow, target, "Update"),
            );
            if self.try_call(update).await.is_some() {
                return;
            }
            self.sleep(50..=200).await;
        }
    }

    /// Splits the only shard of a flow's stream.
    pub(super) async fn split(&mut self, flow: Flow) {
        let input = json!({
            "StreamName": flow.name(),
            "ShardToSplit": "shardId-000000000000",
            "NewStartingHashKey": (u128::MAX / 2).to_string(),
        });
        while self.open_shards(flow).await != Some(2) {
            self.try_call(kinesis("SplitShard", input.clone())).await;
        }
    }

    /// Polls a stream. `None` unless it is active.
    async fn open_shards(&mut self, flow: Flow) -> Option<u64> {
        self.sleep(100..=300).await;
        let response = self
            .call(kinesis(
                "DescribeStreamSummary",
                json!({ "StreamName": flow.name() }),
            ))
            .await;
        let summary = &response["StreamDescriptionSummary"];
        summary["OpenShardCount"]
            .as_u64()
            .filter(|_| summary["StreamStatus"] == "ACTIVE")
    }

    pub(super) async fn create_queue(&mut self, name: &str) {
        let mut input = json!({ "QueueName": name, "Attributes": { "VisibilityTimeout": "3" } });
        if name.ends_with(".fifo") {
            input["Attributes"]["FifoQueue"] = json!("true");
        }
        self.call(sqs("CreateQueue", input)).await;
    }

    async fn create_mapping(&mut self, function: &str, mut input: Value) -> String {
        self.call(create_function(function)).await;
        input["FunctionName"] = json!(function);
        input["FunctionResponseTypes"] = json!(["ReportBatchItemFailures"]);
        text(&self.call(lambda("POST", MAPPINGS, input)).await["UUID"])
    }

    async fn subscribe(&mut self, name: &str, destinations: &Destinations) -> String {
        let (topic, endpoint) = (arn("sns", name), format!("{URL}/{name}"));
        self.call(sns("CreateTopic", &[("Name", name)])).await;
        let input = [
            ("TopicArn", &*topic),
            ("Protocol", "https"),
            ("Endpoint", &endpoint),
        ];
        self.call(sns("Subscribe", &input)).await;
        let token = loop {
            self.sleep(100..=100).await;
            if let Some(token) = destinations.lock().token.take() {
                break token;
            }
        };
        let confirm = sns(
            "ConfirmSubscription",
            &[("TopicArn", &topic), ("Token", &token)],
        );
        let xml = text(&self.call(confirm).await);
        let id = xml.split(['<', '>']).find(|text| text.starts_with(&topic));
        let id = id.expect("the response has the subscription's ARN");
        let retries = json!({ "minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": 2 });
        self.call(set_attribute(
            id,
            "DeliveryPolicy",
            &json!({ "healthyRetryPolicy": retries }),
        ))
        .await;
        id.to_owned()
    }
}

fn set_attribute(subscription: &str, name: &str, value: &Value) -> Request {
    let value = value.to_string();
    sns(
        "SetSubscriptionAttributes",
        &[
            ("SubscriptionArn", subscription),
            ("AttributeName", name),
            ("AttributeValue", &value),
        ],
    )
}
