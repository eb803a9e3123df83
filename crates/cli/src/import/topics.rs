//! Creates topics with their subscriptions, and streams.

use std::time::Duration;

use levada_client::{Error, JsonService, QueryService};
use serde_json::json;
use tokio::time::sleep;

use super::definitions::{Stream, StringMap, Subscription, Topic};
use super::importer::{Importer, numbered, plain, split, tags_differ};
use super::outcome::{Difference, Outcome, differences};
use super::server_reader::{self, parameters};

/// The pause between two checks whether a stream is ready.
const READY_POLL: Duration = Duration::from_millis(200);
/// The most checks: a minute in all.
const READY_POLLS_MAX: u32 = 300;
/// Default values of topics' and subscriptions' attributes, which servers may leave out.
const DEFAULTS: [&str; 5] = ["false", "PassThrough", "1", "Topic", "MessageAttributes"];

type Done = Result<(Outcome, Vec<Difference>), Error>;

fn is_default(_: &str, value: &str) -> bool {
    DEFAULTS.contains(&value)
}

impl Importer<'_> {
    pub(super) async fn topics(&mut self, topics: &[Topic]) -> Result<(), Error> {
        let arns = match server_reader::topic_arns(self.server).await {
            Err(error) if error.status().is_none() => return Err(error),
            Err(error) => {
                for topic in topics {
                    let rejected = (Outcome::Rejected(error.to_string()), Vec::new());
                    self.record_outcome("topic", &topic.name, Ok(rejected))?;
                }
                return Ok(());
            }
            Ok(arns) => arns,
        };
        for desired in topics {
            let end = format!(":{}", desired.name);
            let arn = arns.iter().find(|arn| arn.ends_with(&end)).cloned();
            let is_new = arn.is_none();
            let there = match arn {
                Some(arn) => server_reader::topic(self.server, &arn)
                    .await
                    .map(|topic| Some((arn, topic))),
                None if self.is_dry_run => Ok(None),
                None => self.new_topic(desired).await.map(Some),
            };
            let there = match there {
                Err(error) => {
                    self.record_outcome("topic", &desired.name, Err(error))?;
                    continue;
                }
                Ok(there) => there,
            };
            let done = match &there {
                Some((arn, topic)) => self.topic(desired, arn, topic, is_new).await,
                None => Ok((Outcome::Created, Vec::new())),
            };
            self.record_outcome("topic", &desired.name, done)?;
            for subscription in &desired.subscriptions {
                let done = self
                    .subscription(desired, subscription, there.as_ref())
                    .await;
                let (protocol, endpoint) = (&subscription.protocol, &subscription.endpoint);
                let name = format!("{} -> {protocol} {endpoint}", desired.name);
                self.record_outcome("subscription", &name, done)?;
            }
        }
        Ok(())
    }

    async fn new_topic(&self, desired: &Topic) -> Result<(String, Topic), Error> {
        let mut params = parameters(&[("Name", &desired.name)]);
        params.extend(numbered(
            "Attributes.entry",
            ["key", "value"],
            &plain(&desired.attributes),
        ));
        params.extend(numbered("Tags.member", ["Key", "Value"], &desired.tags));
        let response = self
            .server
            .query(QueryService::Sns, "CreateTopic", &params)
            .await?;
        let arn = response.text("TopicArn").unwrap_or_default();
        let topic = server_reader::topic(self.server, &arn).await?;
        Ok((arn, topic))
    }

    async fn topic(&self, desired: &Topic, arn: &str, there: &Topic, is_new: bool) -> Done {
        let attributes = desired
            .arn_scope
            .all_moved(&desired.attributes, &there.arn_scope);
        let mut found = differences(&attributes, &there.attributes, is_default);
        found.extend(tags_differ(&desired.tags, &there.tags));
        if (is_new || self.is_update) && !self.is_dry_run {
            let (attributes, tags) = split(&found);
            for (name, value) in &attributes {
                let params = [
                    ("TopicArn", arn),
                    ("AttributeName", name),
                    ("AttributeValue", value),
                ];
                self.server
                    .query(
                        QueryService::Sns,
                        "SetTopicAttributes",
                        &parameters(&params),
                    )
                    .await?;
            }
            if !tags.is_empty() {
                let mut params = parameters(&[("ResourceArn", arn)]);
                params.extend(numbered("Tags.member", ["Key", "Value"], &tags));
                self.server
                    .query(QueryService::Sns, "TagResource", &params)
                    .await?;
            }
        }
        if is_new {
            return Ok((Outcome::Created, Vec::new()));
        }
        Ok((self.outcome_of(&found), found))
    }

    /// Creates a subscription, or compares the existing one. In a dry run that would create the topic, `there` is none.
    async fn subscription(
        &self,
        topic: &Topic,
        desired: &Subscription,
        there: Option<&(String, Topic)>,
    ) -> Done {
        let confirms =
            ["http", "https", "email", "email-json"].contains(&desired.protocol.as_str());
        let made = if confirms {
            Outcome::CreatedUnconfirmed
        } else {
            Outcome::Created
        };
        let Some((topic_arn, at)) = there else {
            return Ok((made, Vec::new()));
        };
        let endpoint = topic.arn_scope.moved(&desired.endpoint, &at.arn_scope);
        let attributes = topic
            .arn_scope
            .all_moved(&desired.attributes, &at.arn_scope);
        let is_it = |other: &&Subscription| {
            other.protocol == desired.protocol && other.endpoint == endpoint
        };
        let Some(existing) = at.subscriptions.iter().find(is_it) else {
            if !self.is_dry_run {
                let mut params = parameters(&[
                    ("TopicArn", topic_arn),
                    ("Protocol", &desired.protocol),
                    ("Endpoint", &endpoint),
                ]);
                params.extend(numbered("Attributes.entry", ["key", "value"], &attributes));
                self.server
                    .query(QueryService::Sns, "Subscribe", &params)
                    .await?;
            }
            return Ok((made, Vec::new()));
        };
        let Some(arn) = &existing.arn else {
            // The attributes of an unconfirmed subscription can't be read.
            return Ok((Outcome::Same, Vec::new()));
        };
        let found = differences(&attributes, &existing.attributes, is_default);
        if self.is_update && !self.is_dry_run {
            for Difference { what, desired, .. } in &found {
                let params = [
                    ("SubscriptionArn", arn.as_str()),
                    ("AttributeName", what),
                    ("AttributeValue", desired),
                ];
                self.server
                    .query(
                        QueryService::Sns,
                        "SetSubscriptionAttributes",
                        &parameters(&params),
                    )
                    .await?;
            }
        }
        Ok((self.outcome_of(&found), found))
    }

    pub(super) async fn stream(&self, desired: &Stream) -> Done {
        let there = server_reader::stream(self.server, &desired.name).await?;
        let is_new = there.is_none();
        let there = match there {
            Some((there, _)) => there,
            None if self.is_dry_run => return Ok((Outcome::Created, Vec::new())),
            None => {
                let mut params = json!({ "StreamName": desired.name });
                if desired.is_on_demand {
                    params["StreamModeDetails"] = json!({ "StreamMode": "ON_DEMAND" });
                } else {
                    params["ShardCount"] = json!(desired.shards);
                }
                self.server
                    .json(JsonService::Kinesis, "CreateStream", &params)
                    .await?;
                self.wait_until_ready(&desired.name).await?
            }
        };
        let found = stream_differs(desired, &there);
        if (is_new || self.is_update) && !self.is_dry_run {
            for difference in &found {
                self.change_stream(&there, difference, desired).await?;
                self.wait_until_ready(&desired.name).await?;
            }
        }
        if is_new {
            return Ok((Outcome::Created, Vec::new()));
        }
        Ok((self.outcome_of(&found), found))
    }

    async fn change_stream(
        &self,
        there: &Stream,
        difference: &Difference,
        desired: &Stream,
    ) -> Result<(), Error> {
        let mut params = json!({ "StreamName": desired.name });
        let action = match difference.what.as_str() {
            "mode" => {
                params = json!({ "StreamARN": there.arn, "StreamModeDetails": { "StreamMode": difference.desired } });
                "UpdateStreamMode"
            }
            "shards" => {
                params["TargetShardCount"] = json!(desired.shards);
                params["ScalingType"] = json!("UNIFORM_SCALING");
                "UpdateShardCount"
            }
            "retention in hours" => {
                params["RetentionPeriodHours"] = json!(desired.retention_hours);
                if desired.retention_hours > there.retention_hours {
                    "IncreaseStreamRetentionPeriod"
                } else {
                    "DecreaseStreamRetentionPeriod"
                }
            }
            _ => {
                let (_, tags) = split(std::slice::from_ref(difference));
                params["Tags"] = json!(tags);
                "AddTagsToStream"
            }
        };
        self.server
            .json(JsonService::Kinesis, action, &params)
            .await
            .map(drop)
    }

    /// Waits until a stream accepts changes, and returns it.
    async fn wait_until_ready(&self, name: &str) -> Result<Stream, Error> {
        let mut last = None;
        for _ in 0..READY_POLLS_MAX {
            last = server_reader::stream(self.server, name).await?;
            if let Some((stream, true)) = last {
                return Ok(stream);
            }
            sleep(READY_POLL).await;
        }
        Err(Error::Transport {
            endpoint: self.server.endpoint().to_string(),
            cause: format!(
                "stream {name} did not become active within a minute (last status: {last:?})"
            ),
        })
    }
}

fn stream_differs(desired: &Stream, there: &Stream) -> Vec<Difference> {
    let mode = |stream: &Stream| {
        if stream.is_on_demand {
            "ON_DEMAND"
        } else {
            "PROVISIONED"
        }
    };
    let texts = |stream: &Stream| -> StringMap {
        let mut texts = StringMap::from([
            ("mode".to_owned(), mode(stream).to_owned()),
            (
                "retention in hours".to_owned(),
                stream.retention_hours.to_string(),
            ),
        ]);
        if !desired.is_on_demand {
            texts.insert("shards".to_owned(), stream.shards.to_string());
        }
        texts
    };
    let mut found = differences(&texts(desired), &texts(there), |_, _| false);
    found.extend(tags_differ(&desired.tags, &there.tags));
    found
}
