//! A case for every admin operation.

use serde_json::{Value, json};

use super::world::World;
use crate::harness::Client;

/// What an operation is to the read-only user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// Allowed.
    Read,
    /// Denied, although it changes nothing.
    Privileged,
    /// Denied, and audited.
    Change,
}

use Access::{Change, Privileged, Read};

pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) access: Access,
    input: Value,
    /// The resources to deny, in the form of [`World::arn`] and separated by spaces.
    pub(super) resource: &'static str,
    /// The equivalent AWS action.
    pub(super) action: Option<&'static str>,
    /// A text in the results. If it is set, the operation may omit the text instead of failing.
    pub(super) shown: Option<&'static str>,
    /// Whether it is authorized in the default region.
    pub(super) is_global: bool,
    /// Whether the request selects an account and a region.
    is_scoped: bool,
}

/// An operation on the resource named `payroll`.
fn named(name: &'static str, access: Access, resource: &'static str, action: &'static str) -> Case {
    Case {
        name,
        access,
        input: json!({"name": "payroll"}),
        resource,
        action: Some(action).filter(|action| !action.is_empty()),
        shown: None,
        is_global: false,
        is_scoped: true,
    }
}

/// An operation whose results contain `payroll`.
fn list(name: &'static str, resource: &'static str, action: &'static str) -> Case {
    named(name, Read, resource, action)
        .with(json!({}))
        .showing("payroll")
}

/// An operation on the cluster. Its request is invalid, so that the control does not reconfigure the node.
fn cluster(name: &'static str, access: Access) -> Case {
    let case = named(name, access, "*", "").with(json!({"invalid": true}));
    Case {
        is_global: true,
        ..case.unscoped()
    }
}

impl Case {
    fn with(self, input: Value) -> Self {
        Self { input, ..self }
    }

    fn showing(self, text: &'static str) -> Self {
        Self {
            shown: Some(text),
            ..self
        }
    }

    fn on(self, resource: &'static str) -> Self {
        Self { resource, ..self }
    }

    fn unscoped(self) -> Self {
        Self {
            is_scoped: false,
            ..self
        }
    }

    /// Returns the status and the body of the response.
    pub(super) async fn call(&self, client: &Client, world: &World) -> (u16, String) {
        let response = match (self.name, self.is_scoped) {
            // Local requests for this page need no credentials.
            ("/metrics", _) => {
                let request = http::Request::get(self.name).header("x-forwarded-for", "192.0.2.1");
                client.call("levada", request, String::new())
            }
            (name, true) => client.admin(name, world.scoped(&self.input)),
            (name, false) => client.admin(name, world.filled(&self.input)),
        };
        match response.await {
            Ok(document) => (200, document.to_string()),
            Err(error) => (error.status, error.body),
        }
    }

    pub(super) fn is_denied(&self, world: &World, (status, body): &(u16, String)) -> bool {
        *status == 403
            || (*status == 200
                && self
                    .shown
                    .is_some_and(|text| !body.contains(&world.fill(text))))
    }

    pub(super) fn is_served(&self, world: &World, response: &(u16, String)) -> bool {
        (self.is_global || response.0 == 200) && !self.is_denied(world, response)
    }
}

pub(super) fn cases() -> Vec<Case> {
    [of_cluster(), of_resources(), of_collections()]
        .into_iter()
        .flatten()
        .collect()
}

#[rustfmt::skip]
fn of_cluster() -> Vec<Case> {
    let of_account = |name| cluster(name, Change).on("iam:root").with(json!({"account": "<account>"}));
    vec![
        cluster("/metrics", Privileged),
        cluster("auth/issuer", Change),
        cluster("auth/mode", Change),
        of_account("auth/revoke-root-keys"),
        of_account("auth/root-key"),
        cluster("backup/complete", Change),
        cluster("backup/fetch", Privileged),
        cluster("backup/forget", Change),
        cluster("backup/start", Change),
        cluster("cluster/add", Change),
        cluster("cluster/cancel", Change),
        cluster("cluster/drain", Change),
        cluster("cluster/partitions", Change),
        cluster("cluster/rebalance", Change),
        cluster("cluster/remove", Change),
        cluster("cluster/replace", Change),
        cluster("cluster/step-down", Change),
        cluster("cluster/transfer", Change),
        cluster("cluster/undrain", Change),
        cluster("doctor", Read),
        cluster("quotas/list", Read),
        of_account("quotas/set"),
        cluster("report", Read),
        cluster("reset", Change),
        cluster("scrub/start", Change),
        cluster("scrub/status", Privileged),
        cluster("status", Read),
        cluster("tiering/adopt", Change),
        cluster("tiering/status", Privileged),
        cluster("upgrade/finalize", Change),
        cluster("upgrade/hold", Change),
        cluster("upgrade/status", Privileged),
    ]
}

#[rustfmt::skip]
fn of_resources() -> Vec<Case> {
    let (function, stream) = ("lambda:function:payroll", "kinesis:stream/payroll");
    let (firehose, update) = ("firehose:deliverystream/payroll", "lambda:UpdateEventSourceMapping");
    let (search, sample) = (json!({"name": "payroll", "text": "salary"}), json!({"name": "payroll", "record": "{}"}));
    vec![
        named("alarms/ready", Change, "cloudwatch:alarm:jobs-waits", "cloudwatch:PutMetricAlarm").with(json!({"name": "jobs", "to": "arn:aws:sns:<scope>:payroll"})),
        named("alarms/show", Read, "cloudwatch:alarm:payroll", "cloudwatch:DescribeAlarms"),
        named("api-destinations/show", Read, "events:api-destination/payroll", "events:DescribeApiDestination"),
        named("applications/show", Read, "kinesisanalytics:application/payroll", "kinesisanalytics:DescribeApplication"),
        named("firehose/flush", Change, firehose, "firehose:UpdateDestination"),
        named("firehose/preview", Privileged, firehose, "firehose:DescribeDeliveryStream").with(sample.clone()),
        named("firehose/show", Read, firehose, "firehose:DescribeDeliveryStream"),
        named("functions/logs", Read, "logs:log-group:/aws/lambda/payroll:*", "logs:GetLogEvents"),
        named("functions/pause", Change, "lambda:event-source-mapping:*", update),
        named("functions/resume", Change, function, update),
        named("functions/rewind", Change, stream, "").with(json!({"name": "payroll", "to": "latest"})),
        named("functions/show", Read, function, "lambda:GetFunction"),
        named("functions/try", Read, function, "lambda:GetFunction").with(sample.clone()),
        named("iam/explain", Privileged, "iam:user/payroll", "iam:SimulatePrincipalPolicy").unscoped()
            .with(json!({"who": "arn:aws:iam::<account>:user/PAYROLL", "action": "sqs:SendMessage", "resource": "arn:aws:sqs:<scope>:payroll"})),
        named("outbox/show", Read, "sns:payroll", "sns:GetTopicAttributes").unscoped().with(json!({"id": "<email>"})),
        named("pipes/show", Read, "pipes:pipe/payroll", "pipes:DescribePipe"),
        named("queues/delete-messages", Change, "sqs:letters", "sqs:DeleteMessage").with(json!({"name": "letters", "messages": ["<letter-0>"]})),
        named("queues/peek", Read, "sqs:payroll", "sqs:ReceiveMessage"),
        named("queues/redrive-messages", Change, "sqs:jobs", "sqs:SendMessage").with(json!({"name": "letters", "messages": ["<letter-1>"], "to": "jobs"})),
        named("queues/release-messages", Change, "sqs:held.fifo", "sqs:ChangeMessageVisibility").with(json!({"name": "held.fifo", "group": "a"})),
        named("queues/search", Read, "sqs:payroll", "sqs:ReceiveMessage").with(search.clone()),
        named("queues/show", Read, "sqs:payroll", "sqs:GetQueueAttributes"),
        named("quotas/show", Read, "*", "").with(json!({})),
        named("remotes/show", Read, "*", ""),
        named("rules/try", Read, "events:event-bus/default", "events:ListRules").with(json!({"name": "default", "record": "{}"})),
        named("schedules/show", Read, "scheduler:schedule/default/payroll", "scheduler:GetSchedule"),
        named("streams/consumers", Read, stream, "kinesis:DescribeStreamSummary"),
        named("streams/leases", Read, "dynamodb:table/payroll", "dynamodb:Scan"),
        named("streams/search", Read, stream, "kinesis:GetRecords").with(search),
        named("streams/show", Read, stream, "kinesis:DescribeStreamSummary"),
        named("tables/show", Read, "dynamodb:table/payroll", "dynamodb:DescribeTable"),
        named("topics/show", Read, "sns:payroll", "sns:GetTopicAttributes"),
        named("topics/try", Read, "sns:payroll", "sns:ListSubscriptionsByTopic").with(sample),
        named("trace/set", Change, "sqs:payroll", "").with(json!({"resource": "arn:aws:sqs:<scope>:payroll", "percent": 100})),
        named("video/show", Read, "kinesisvideo:stream/payroll/*", "kinesisvideo:DescribeStream"),
    ]
}

#[rustfmt::skip]
fn of_collections() -> Vec<Case> {
    let (queue, describe) = ("arn:aws:sqs:<scope>:payroll", "sqs:GetQueueAttributes");
    vec![
        list("alarms/list", "cloudwatch:alarm:payroll", "cloudwatch:DescribeAlarms"),
        list("api-destinations/list", "events:api-destination/payroll/*", "events:*"),
        list("applications/list", "kinesisanalytics:application/payroll", "kinesisanalytics:DescribeApplication"),
        list("firehose/list", "firehose:deliverystream/payroll", "firehose:DescribeDeliveryStream"),
        list("functions/list", "lambda:function:payroll", "lambda:GetFunction"),
        list("metrics/list", "*", "cloudwatch:ListMetrics"),
        list("outbox/list", "sns:payroll", "sns:GetTopicAttributes").unscoped().showing("arn:aws:sns:<scope>:payroll"),
        list("pipes/list", "pipes:pipe/payroll", "pipes:*").showing("pipe/payroll"),
        list("queues/list", "sqs:payroll", describe),
        list("remotes/list", "*", ""),
        list("schedules/list", "scheduler:schedule/default/payroll", "scheduler:*"),
        list("schedules/search", "scheduler:schedule/default/payroll", "scheduler:*").with(json!({"text": "pay"})),
        list("streams/list", "kinesis:stream/payroll", "kinesis:DescribeStreamSummary"),
        list("tables/list", "dynamodb:table/payroll", "dynamodb:*"),
        list("topics/failing", "sns:payroll", "sns:GetTopicAttributes"),
        list("topics/list", "sns:payroll", "sns:GetTopicAttributes"),
        list("topology/checks", "sqs:letters", describe).showing("arn:aws:sqs:<scope>:letters"),
        list("topology/graph", "dynamodb:table/payroll", "dynamodb:DescribeTable").showing("table/payroll"),
        list("topology/queues", "sqs:payroll", describe),
        list("topology/regions", "*:* s3:*", "").showing("eu-west-1"),
        list("topology/routes", "pipes:pipe/payroll", "pipes:DescribePipe").showing("pipe/payroll")
            .with(json!({"resources": ["arn:aws:dynamodb:<scope>:table/payroll"], "with_routes": true})),
        list("topology/search", "s3:<bucket>", "s3:*").with(json!({"focus": "pay"})).showing("\"<bucket>\""),
        list("trace/list", "sqs:payroll", "").showing(queue),
        // A trace spans regions, so these requests are made in one that is not denied.
        list("trace/recent", "sqs:payroll", describe).with(json!({"region": "us-east-1", "resource": "payroll"})).showing(queue),
        list("trace/show", "sqs:payroll", describe).with(json!({"region": "us-east-1", "id": "<traced>"})).showing(queue),
        list("video/list", "kinesisvideo:stream/payroll/*", "kinesisvideo:DescribeStream"),
    ]
}
