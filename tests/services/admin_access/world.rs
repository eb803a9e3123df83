//! One resource of each type, in one account. Most are named `payroll`.

use serde_json::{Value, json};

use crate::harness::{Client, Node, Response, TestResult, URL, eventually, sleep_secs};
use crate::resources::{base64, items, merged, policy, text};

pub(super) const OPERATOR: &str = "000000000000";
pub(super) const TENANT: &str = "444455556666";
pub(super) const DEFAULT_REGION: &str = "us-east-1";
/// The region of the resources.
pub(super) const REGION: &str = "eu-west-1";
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
const PACKAGE: &str = "UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAAGAAAAYXBwLnB5UEsBAhQDFAAAAAAAAAAhAAAAAAAAAAAAAAAAAAYAAAAAAAAAAAAAAIABAAAAAGFwcC5weVBLBQYAAAAAAQABADQAAAAkAAAAAAA=";

pub(super) struct World {
    /// The account's root user, in [`REGION`].
    pub(super) root: Client,
    pub(super) account: &'static str,
    /// Generated identifiers, by the name of their placeholder.
    values: Vec<(String, String)>,
}

impl World {
    /// An account without resources.
    pub(super) async fn empty(node: &Node, account: &'static str) -> TestResult<Self> {
        let mut root = node.in_region(REGION);
        if account != OPERATOR {
            let key = node
                .admin("auth/root-key", json!({"account": account}))
                .await?;
            root = root.with_key(
                &text(&key["access_key_id"]),
                &text(&key["secret_access_key"]),
            );
        }
        let mut world = Self {
            root,
            account,
            values: Vec::new(),
        };
        let service = json!({"Principal": {"Service": "lambda.amazonaws.com"}, "Effect": "Allow", "Action": "sts:AssumeRole"});
        world.set("account", account);
        world.set("scope", &format!("{REGION}:{account}"));
        world.set("role", &format!("arn:aws:iam::{account}:role/app"));
        world.set("bucket", &format!("payroll-{account}"));
        world.set("document", &policy("Allow", "sqs:ListQueues", json!({})));
        world.set(
            "trust",
            &json!({"Version": "2012-10-17", "Statement": [service]}).to_string(),
        );
        Ok(world)
    }

    pub(super) async fn create(node: &Node, account: &'static str) -> TestResult<Self> {
        let mut world = Self::empty(node, account).await?;
        world.create_queues().await?;
        world.create_topic(node).await?;
        world.create_streams().await?;
        world.create_routes().await?;
        world.create_others().await?;
        world.create_identities().await?;
        sleep_secs(2.0).await;
        Ok(world)
    }

    fn set(&mut self, name: &str, value: &str) {
        self.values.push((format!("<{name}>"), value.to_owned()));
    }

    /// Replaces placeholders such as `<account>`.
    pub(super) fn fill(&self, text: &str) -> String {
        let replace = |text: String, (name, value): &(String, String)| text.replace(name, value);
        self.values.iter().fold(text.to_owned(), replace)
    }

    /// Expands `SERVICE:RESOURCE` to an ARN, and leaves `*` unchanged.
    pub(super) fn arn(&self, short: &str) -> String {
        self.fill(&match short.split_once(':') {
            None => short.to_owned(),
            Some(("s3", resource)) => format!("arn:aws:s3:::{resource}"),
            Some(("iam", resource)) => format!("arn:aws:iam::<account>:{resource}"),
            Some((service, resource)) => format!("arn:aws:{service}:<scope>:{resource}"),
        })
    }

    /// Adds the account and the region to an admin request, and replaces its placeholders.
    pub(super) fn scoped(&self, input: &Value) -> Value {
        merged(
            json!({"access_key": self.account, "region": REGION}),
            &self.filled(input),
        )
    }

    pub(super) fn filled(&self, input: &Value) -> Value {
        serde_json::from_str(&self.fill(&input.to_string())).unwrap()
    }

    /// Calls an SQS action on a queue.
    pub(super) fn queue(&self, name: &str, action: &str, input: Value) -> Response<'_> {
        let url = format!("http://127.0.0.1:4566/{}/{name}", self.account);
        self.root
            .sqs(action, merged(input, &json!({"QueueUrl": url})))
    }

    pub(super) fn call(&self, service: &'static str, target: &str, input: Value) -> Response<'_> {
        let request = http::Request::post("/")
            .header("x-amz-target", target)
            .header("content-type", "application/x-amz-json-1.1");
        self.root
            .call(service, request, self.filled(&input).to_string())
    }

    fn rest(&self, service: &'static str, route: &str, input: Value) -> Response<'_> {
        self.root.rest(service, route, self.filled(&input))
    }

    async fn create_queues(&mut self) -> TestResult {
        let redrive = |to| json!({"RedrivePolicy": json!({"deadLetterTargetArn": self.arn(to), "maxReceiveCount": 5}).to_string()});
        let fifo = json!({"FifoQueue": "true", "ContentBasedDeduplication": "true", "VisibilityTimeout": "43200"});
        for (name, attributes) in [
            ("letters", json!({})),
            ("parked", json!({})),
            ("payroll", redrive("sqs:letters")),
            ("jobs", redrive("sqs:parked")),
            ("outgoing", json!({})),
            ("held.fifo", fifo),
        ] {
            let input = json!({"QueueName": name, "Attributes": attributes});
            self.root.sqs("CreateQueue", input).await?;
        }
        let traced = json!({"resource": "arn:aws:sqs:<scope>:payroll", "percent": 100});
        self.root.admin("trace/set", self.scoped(&traced)).await?;
        let sent = self
            .queue("payroll", "SendMessage", json!({"MessageBody": "salary"}))
            .await?;
        self.set("traced", &text(&sent["MessageId"]));
        for group in ["a", "b", "c"] {
            let message = json!({"MessageBody": group, "MessageGroupId": group});
            let sent = self.queue("held.fifo", "SendMessage", message).await?;
            self.set(&format!("held-{group}"), &text(&sent["MessageId"]));
        }
        self.queue(
            "held.fifo",
            "ReceiveMessage",
            json!({"MaxNumberOfMessages": 3}),
        )
        .await?;
        let batch = Vec::from_iter(
            (0..10).map(|id| json!({"Id": id.to_string(), "MessageBody": "salary"})),
        );
        for name in ["letters"].into_iter().chain(["parked"; 20]) {
            self.queue(name, "SendMessageBatch", json!({"Entries": batch}))
                .await?;
        }
        let peek = self
            .root
            .admin("queues/peek", self.scoped(&json!({"name": "letters"})))
            .await?;
        for (n, message) in items(&peek["messages"]).iter().enumerate() {
            let (partition, position) =
                (&message["partition"], message["position"].as_u64().unwrap());
            self.set(&format!("at-{n}"), &format!("{partition}:{position}"));
            self.set(
                &format!("letter-{n}"),
                &format!("{partition}:{position}:{}", text(&message["message_id"])),
            );
        }
        let task = json!({"SourceArn": self.arn("sqs:parked"), "DestinationArn": self.arn("sqs:jobs"), "MaxNumberOfMessagesPerSecond": 1});
        let task = self.root.sqs("StartMessageMoveTask", task).await?;
        self.set("task", &text(&task["TaskHandle"]));
        Ok(())
    }

    /// The topic has a failing subscription, and an unconfirmed one whose email is in the outbox.
    async fn create_topic(&mut self, node: &Node) -> TestResult {
        let topic = self.arn("sns:payroll");
        self.root
            .sns("CreateTopic", json!({"Name": "payroll"}))
            .await?;
        let email = json!({"TopicArn": topic, "Protocol": "email", "Endpoint": "ann@example.com"});
        self.root.sns("Subscribe", email).await?;
        let absent =
            json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": self.arn("sqs:absent")});
        let subscription = text(&self.root.sns("Subscribe", absent).await?["SubscriptionArn"]);
        self.set("subscription", subscription.rsplit(':').next().unwrap());
        self.root
            .sns("Publish", json!({"TopicArn": topic, "Message": "salary"}))
            .await?;
        let entry = newest_email(node, &topic).await?;
        self.set("email", &text(&entry["id"]));
        self.set(
            "token",
            text(&entry["confirm_url"]).rsplit('=').next().unwrap(),
        );
        Ok(())
    }

    /// Creates the stream `payroll`, with one record.
    pub(super) async fn create_stream(&self, data: &str) -> TestResult {
        let stream = json!({"StreamName": "payroll"});
        self.root
            .kinesis("CreateStream", merged(json!({"ShardCount": 1}), &stream))
            .await?;
        let record = merged(json!({"PartitionKey": "a", "Data": base64(data)}), &stream);
        eventually(async || Ok(self.root.kinesis("PutRecord", record.clone()).await.is_ok())).await
    }

    async fn create_streams(&self) -> TestResult {
        self.create_stream("salary").await?;
        for bucket in ["<bucket>", "<bucket>-empty"] {
            let request = http::Request::put(self.fill(&format!("/{bucket}")));
            let request = request.header("x-amz-content-sha256", EMPTY_SHA256);
            self.root.call("s3", request, String::new()).await?;
        }
        let destination = json!({"RoleARN": "<role>", "BucketARN": "arn:aws:s3:::<bucket>"});
        let input =
            json!({"DeliveryStreamName": "payroll", "S3DestinationConfiguration": destination});
        self.root
            .firehose("CreateDeliveryStream", self.filled(&input))
            .await?;
        self.rest(
            "kinesisvideo",
            "POST /createStream",
            json!({"StreamName": "payroll"}),
        )
        .await?;
        let input = json!({"ApplicationName": "payroll", "RuntimeEnvironment": "FLINK-1_20", "ServiceExecutionRole": "<role>"});
        self.call(
            "kinesisanalytics",
            "KinesisAnalytics_20180523.CreateApplication",
            input,
        )
        .await?;
        let input = json!({"FunctionName": "payroll", "Runtime": "python3.12", "Handler": "app.handler", "Role": "<role>", "Code": {"ZipFile": PACKAGE}});
        self.rest("lambda", "POST /2015-03-31/functions", input)
            .await?;
        let input = json!({"FunctionName": "payroll", "EventSourceArn": self.arn("kinesis:stream/payroll"), "StartingPosition": "LATEST"});
        self.rest("lambda", "POST /2015-03-31/event-source-mappings", input)
            .await
            .map(drop)
    }

    /// The table, the API destination and the remote each have a running and a stopped pipe.
    async fn create_routes(&self) -> TestResult {
        let mut streams = Vec::new();
        for name in ["ledger", "payroll"] {
            let input = json!({
                "TableName": name, "BillingMode": "PAY_PER_REQUEST",
                "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
            });
            let table = self
                .call("dynamodb", "DynamoDB_20120810.CreateTable", input)
                .await?;
            streams.push(text(&table["TableDescription"]["LatestStreamArn"]));
        }
        let key = json!({"ApiKeyAuthParameters": {"ApiKeyName": "key", "ApiKeyValue": "value"}});
        let input =
            json!({"Name": "shared", "AuthorizationType": "API_KEY", "AuthParameters": key});
        let connection = self.root.events("CreateConnection", input).await?;
        let mut destinations = Vec::new();
        for name in ["spare", "payroll"] {
            let input = json!({"Name": name, "ConnectionArn": connection["ConnectionArn"], "InvocationEndpoint": URL, "HttpMethod": "POST"});
            destinations.push(text(
                &self.root.events("CreateApiDestination", input).await?["ApiDestinationArn"],
            ));
        }
        let changes = json!({"Source": streams[1], "Target": destinations[1], "SourceParameters": {"DynamoDBStreamParameters": {"StartingPosition": "LATEST"}}});
        let forward = json!({"Source": self.arn("sqs:outgoing"), "Target": "arn:aws-remote-payroll:sqs:us-east-1:000000000000:in"});
        for (name, ends, state) in [
            ("payroll", &changes, "RUNNING"),
            ("stopped", &changes, "STOPPED"),
            ("forward", &forward, "RUNNING"),
            ("forward-stopped", &forward, "STOPPED"),
        ] {
            let input = merged(json!({"RoleArn": "<role>", "DesiredState": state}), ends);
            self.rest("pipes", &format!("POST /v1/pipes/{name}"), input)
                .await?;
        }
        Ok(())
    }

    async fn create_others(&self) -> TestResult {
        let (root, jobs) = (&self.root, self.arn("sqs:jobs"));
        let input = json!({"ScheduleExpression": "at(2040-01-01T00:00:00)", "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": {"Arn": jobs, "RoleArn": "<role>"}});
        self.rest("scheduler", "POST /schedules/payroll", input)
            .await?;
        for name in ["payroll", "unused"] {
            root.events(
                "PutRule",
                json!({"Name": name, "EventPattern": r#"{"source": ["a"]}"#}),
            )
            .await?;
        }
        root.events(
            "PutTargets",
            json!({"Rule": "payroll", "Targets": [{"Id": "jobs", "Arn": jobs}]}),
        )
        .await?;
        root.logs("CreateLogGroup", json!({"logGroupName": "payroll"}))
            .await?;
        let alarm = json!({
            "AlarmName": "payroll", "Namespace": "a", "MetricName": "b", "Statistic": "Sum", "Period": 60,
            "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold",
        });
        root.cloudwatch("PutMetricAlarm", alarm).await?;
        let template = json!({"Resources": {"Group": {"Type": "AWS::Logs::LogGroup"}}});
        let stack = json!({"StackName": "stack", "TemplateBody": template.to_string()});
        root.cloudformation("CreateStack", stack).await.map(drop)
    }

    /// The identities named `unused` can be deleted.
    async fn create_identities(&mut self) -> TestResult {
        let (document, trust) = (self.fill("<document>"), self.fill("<trust>"));
        for name in ["payroll", "unused"] {
            let input = json!({"PolicyName": name, "PolicyDocument": document});
            self.root.iam("CreatePolicy", input).await?;
            self.root
                .iam("CreateUser", json!({"UserName": name}))
                .await?;
            self.root
                .iam("CreateGroup", json!({"GroupName": name}))
                .await?;
            let input = json!({"RoleName": name, "AssumeRolePolicyDocument": trust});
            self.root.iam("CreateRole", input).await?;
        }
        let key = self
            .root
            .iam("CreateAccessKey", json!({"UserName": "payroll"}))
            .await?;
        self.set("key", &text(&key["AccessKey"]["AccessKeyId"]));
        Ok(())
    }
}

/// Waits until the newest entry of the outbox is from this topic, and returns it with its text.
pub(super) async fn newest_email(node: &Node, topic: &str) -> TestResult<Value> {
    let newest = || node.admin("outbox/show", json!({}));
    eventually(async || {
        Ok(newest()
            .await
            .is_ok_and(|entry| entry["topic_arn"] == topic))
    })
    .await?;
    newest().await
}
