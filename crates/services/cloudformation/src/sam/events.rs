//! A function's `Events`. The main resource of an event has the logical ID `FunctionEvent`.

use serde_json::{Value, json};

use super::expansion::{Expansion, Source};
use super::fields::{
    Fields, allow, arn_of, invoke_permission, is_true, no_value, policy_document, reference,
    service_policy,
};
use super::role::Role;
use crate::template::scalar::Dialect;

/// With the suffix `LambdaTarget`, a target's ID has at most 64 characters.
const TARGET_ID_PREFIX_LEN_MAX: usize = 52;

/// The function or alias that events invoke.
pub(super) struct InvocationTarget<'a> {
    pub(super) source: &'a Source,
    pub(super) name: Value,
    pub(super) arn: Value,
}

pub(super) fn expand(
    out: &mut Expansion<'_>,
    invoked: &InvocationTarget<'_>,
    role: &mut Role,
    events: Value,
) -> Result<(), String> {
    for (name, definition) in Fields::new(events, "Events")?.0 {
        if out.is_full() {
            break;
        }
        let id = format!("{}{name}", invoked.source.id);
        let result = Event {
            out,
            invoked,
            role,
            id,
        }
        .expand(definition);
        out.report(
            &invoked.source.id,
            result.map_err(|error| format!("event {name}: {error}")),
        );
    }
    Ok(())
}

struct Event<'a, 'b> {
    out: &'a mut Expansion<'b>,
    invoked: &'a InvocationTarget<'a>,
    role: &'a mut Role,
    id: String,
}

impl Event<'_, '_> {
    fn expand(&mut self, definition: Value) -> Result<(), String> {
        let mut definition = Fields::new(definition, "the event")?;
        let (kind, properties) = (
            definition.required("Type")?,
            definition.object("Properties")?,
        );
        // Published templates use both `SQS` and `sqs`.
        match kind
            .as_str()
            .unwrap_or_default()
            .to_ascii_lowercase()
            .as_str()
        {
            "sqs" => self.queue("", properties),
            "kinesis" => self.stream("AWSLambdaKinesisExecutionRole", properties),
            "dynamodb" => self.stream("AWSLambdaDynamoDBExecutionRole", properties),
            "sns" => self.topic(properties),
            "s3" => self.bucket(properties),
            "eventbridgerule" | "cloudwatchevent" | "schedule" => self.rule(properties),
            "schedulev2" if self.out.dialect == Dialect::Legacy => self.scheduler_rule(properties),
            "schedulev2" => self.schedule(properties),
            "cloudwatchlogs" => self.log_group(properties),
            "api" | "httpapi" => {
                self.out.add_implicit_apis();
                Err(format!("type {kind} is not supported"))
            }
            _ => Err(format!("type {kind} is not supported")),
        }?;
        // AWS also ignores other keys, which usually result from wrong indentation.
        self.out.findings.ignored.extend(
            definition
                .0
                .keys()
                .map(|key| format!("{:.255}: {key}", self.id)),
        );
        Ok(())
    }

    fn add(&mut self, suffix: &str, kind: &str, properties: impl Into<Value>) -> String {
        let id = format!("{}{suffix}", self.id);
        self.out.add(
            &id,
            kind,
            self.invoked.source.inherited_attributes(),
            properties,
        );
        id
    }

    fn add_permission(&mut self, service: &str, source_arn: &Value) -> String {
        let permission = invoke_permission(service, source_arn, &self.invoked.name);
        self.add("Permission", "AWS::Lambda::Permission", permission)
    }

    fn add_mapping(
        &mut self,
        suffix: &str,
        source_property: &str,
        mut properties: Fields,
    ) -> Result<(), String> {
        let arn = properties.required(source_property)?;
        let mapping = properties
            .with("EventSourceArn", arn)
            .with("FunctionName", self.invoked.name.clone());
        self.add(suffix, "AWS::Lambda::EventSourceMapping", mapping);
        Ok(())
    }

    /// Adds a policy that lets a service send to the queue in `settings`, or to a new queue. Returns the queue's ARN.
    fn add_writable_queue(
        &mut self,
        service: &str,
        source_arn: &Value,
        settings: &mut Fields,
    ) -> Result<Value, String> {
        let [queue_id, policy_id] = ["Queue", "QueuePolicy"].map(|suffix| {
            match settings.take(&format!("{suffix}LogicalId")) {
                Value::String(id) if suffix == "Queue" => id,
                Value::String(prefix) => prefix + suffix,
                _ => format!("{}{suffix}", self.id),
            }
        });
        let source = self.invoked.source;
        let (arn, url) = if let Some(arn) = settings.optional("QueueArn") {
            (arn, settings.required("QueueUrl")?)
        } else {
            self.out.add(
                &queue_id,
                "AWS::SQS::Queue",
                source.inherited_attributes(),
                Fields::default(),
            );
            (arn_of(&queue_id), reference(&queue_id))
        };
        let policy = json!({"Queues": [url], "PolicyDocument": service_policy(service, source_arn, "sqs:SendMessage", &arn)});
        self.out.add(
            &policy_id,
            "AWS::SQS::QueuePolicy",
            source.inherited_attributes(),
            policy,
        );
        Ok(arn)
    }

    fn queue(&mut self, suffix: &str, properties: Fields) -> Result<(), String> {
        self.role.attach("AWSLambdaSQSQueueExecutionRole");
        self.add_mapping(suffix, "Queue", properties)
    }

    fn stream(&mut self, policy: &str, mut properties: Fields) -> Result<(), String> {
        self.role.attach(policy);
        let destination = properties
            .0
            .get_mut("DestinationConfig")
            .and_then(|config| config.get_mut("OnFailure"));
        if let Some(Value::Object(destination)) = destination
            && let Some(kind) = destination.remove("Type")
            && let Some(arn) = destination.get("Destination")
        {
            self.role.allow_destination(
                &format!("{}{}Policy", self.id, kind.as_str().unwrap_or_default()),
                &kind,
                arn,
            )?;
        }
        self.add_mapping("", "Stream", properties)
    }

    fn topic(&mut self, mut properties: Fields) -> Result<(), String> {
        let topic = properties.required("Topic")?;
        let (protocol, endpoint) = match properties.take("SqsSubscription") {
            Value::Null | Value::Bool(false) => {
                self.add_permission("sns", &topic);
                ("lambda", self.invoked.arn.clone())
            }
            settings => {
                let mut settings = if is_true(&settings) {
                    Fields::default()
                } else {
                    Fields::new(settings, "SqsSubscription")?
                };
                let arn = self.add_writable_queue("sns", &topic, &mut settings)?;
                self.queue("EventSourceMapping", settings.with("Queue", arn.clone()))?;
                ("sqs", arn)
            }
        };
        self.add(
            "",
            "AWS::SNS::Subscription",
            properties
                .with("TopicArn", topic)
                .with("Protocol", protocol)
                .with("Endpoint", endpoint),
        );
        Ok(())
    }

    fn bucket(&mut self, mut properties: Fields) -> Result<(), String> {
        let bucket = properties.take("Bucket");
        let id = bucket
            .get("Ref")
            .and_then(Value::as_str)
            .filter(|id| self.out.type_of(id) == "AWS::S3::Bucket");
        let id = id.ok_or("Bucket must be a Ref to a bucket in the same template")?;
        let event_names = properties.list("Events");
        if event_names.is_empty() {
            return Err("Events is required".to_owned());
        }
        let mut resource = Fields::new(self.out.resources.remove(id).unwrap_or_default(), id)?;
        let mut bucket = resource.object("Properties")?;
        let mut notifications = bucket.object("NotificationConfiguration")?;
        let condition = self.invoked.source.attributes.0.get("Condition");
        for name in event_names {
            let mut entry = Value::from(
                properties
                    .clone()
                    .with("Function", self.invoked.arn.clone())
                    .with("Event", name),
            );
            if let Some(condition) = condition {
                entry = json!({"Fn::If": [condition, entry, no_value()]});
            }
            if !self.out.reserve(&entry) {
                break;
            }
            notifications.push("LambdaConfigurations", entry);
        }
        // The permission cannot contain the bucket's ARN, because the bucket depends on the permission.
        let permission = self.add_permission("s3", &Value::Null);
        if let Some(condition) = condition {
            // `DependsOn` cannot be conditional, but a reference in a tag can.
            let value = json!({"Fn::If": [condition, reference(&permission), "no dependency"]});
            bucket.push(
                "Tags",
                json!({"Key": format!("sam:ConditionalDependsOn:{permission}"), "Value": value}),
            );
        } else {
            resource.push("DependsOn", permission.into());
        }
        resource.set(
            "Properties",
            bucket.with("NotificationConfiguration", notifications),
        );
        self.out.resources.insert(id.to_owned(), resource.into());
        Ok(())
    }

    fn rule(&mut self, mut properties: Fields) -> Result<(), String> {
        for (from, to) in [
            ("Pattern", "EventPattern"),
            ("Schedule", "ScheduleExpression"),
            ("RuleName", "Name"),
        ] {
            properties.rename(from, to);
        }
        if let Some(enabled) = properties.optional("Enabled") {
            let enabled = self.out.resolve(enabled);
            if enabled.is_object() || properties.0.contains_key("State") {
                return Err(
                    "Enabled must be true or false, and cannot be combined with State".to_owned(),
                );
            }
            properties.set(
                "State",
                if is_true(&enabled) {
                    "ENABLED"
                } else {
                    "DISABLED"
                },
            );
        }
        let rule_arn = arn_of(&self.id);
        let mut target =
            properties.split_off(&["Input", "InputPath", "InputTransformer", "RetryPolicy"]);
        target.set(
            "Id",
            format!("{:.TARGET_ID_PREFIX_LEN_MAX$}LambdaTarget", self.id),
        );
        target.0.extend(properties.object("Target")?.0);
        target.set("Arn", self.invoked.arn.clone());
        let mut dead_letter_config = properties.object("DeadLetterConfig")?;
        if dead_letter_config.get("Type") == "SQS" && dead_letter_config.get("Arn").is_null() {
            let arn = self.add_writable_queue("events", &rule_arn, &mut dead_letter_config)?;
            dead_letter_config.take("Type");
            dead_letter_config.set("Arn", arn);
        }
        if !dead_letter_config.0.is_empty() {
            target.set("DeadLetterConfig", dead_letter_config);
        }
        self.add(
            "",
            "AWS::Events::Rule",
            properties.with("Targets", vec![target]),
        );
        self.add_permission("events", &rule_arn);
        Ok(())
    }

    fn schedule(&mut self, mut properties: Fields) -> Result<(), String> {
        let mut target = properties
            .split_off(&["Input", "RetryPolicy", "RoleArn"])
            .with("Arn", self.invoked.arn.clone());
        let mut statements = vec![allow("lambda", "InvokeFunction", &self.invoked.arn)];
        let mut dead_letter_config = properties.object("DeadLetterConfig")?;
        if dead_letter_config.take("Type") == "SQS" && dead_letter_config.get("Arn").is_null() {
            let id = dead_letter_config
                .take("QueueLogicalId")
                .as_str()
                .map_or_else(|| format!("{}Queue", self.id), str::to_owned);
            self.out.add(
                &id,
                "AWS::SQS::Queue",
                self.invoked.source.inherited_attributes(),
                Fields::default(),
            );
            dead_letter_config.set("Arn", arn_of(&id));
        }
        if !dead_letter_config.0.is_empty() {
            statements.push(allow("sqs", "SendMessage", &dead_letter_config.get("Arn")));
            target.set("DeadLetterConfig", dead_letter_config);
        }
        let role = properties.split_off(&["PermissionsBoundary"]);
        if target.get("RoleArn").is_null() {
            let trust = json!({"Effect": "Allow", "Action": ["sts:AssumeRole"], "Principal": {"Service": ["scheduler.amazonaws.com"]}});
            let policy = json!({"PolicyName": format!("{}LambdaPolicy", self.id), "PolicyDocument": policy_document(&statements)});
            let id = self.add(
                "Role",
                "AWS::IAM::Role",
                role.with("AssumeRolePolicyDocument", policy_document(&[trust]))
                    .with("Policies", vec![policy]),
            );
            target.set("RoleArn", arn_of(&id));
        }
        if !is_true(&properties.take("OmitName")) {
            properties
                .0
                .entry("Name")
                .or_insert_with(|| self.id.as_str().into());
        }
        properties
            .0
            .entry("FlexibleTimeWindow")
            .or_insert_with(|| json!({"Mode": "OFF"}));
        self.add(
            "",
            "AWS::Scheduler::Schedule",
            properties.with("Target", target),
        );
        Ok(())
    }

    /// Expands a Scheduler event into an EventBridge rule. Stacks of earlier releases need this, because a resource
    /// cannot change its type.
    fn scheduler_rule(&mut self, mut properties: Fields) -> Result<(), String> {
        self.out.ignore(
            &self.id,
            &mut properties,
            &[
                "FlexibleTimeWindow",
                "GroupName",
                "OmitName",
                "PermissionsBoundary",
                "RoleArn",
            ],
        );
        if properties
            .optional("ScheduleExpressionTimezone")
            .is_some_and(|zone| self.out.resolve(zone) != "UTC")
        {
            return Err("the only supported ScheduleExpressionTimezone is UTC".to_owned());
        }
        // Unlike a rule, Scheduler accepts `rate(1 minutes)`.
        if let Some(Value::String(text)) = properties.0.get_mut("ScheduleExpression")
            && text.starts_with("rate(1 ")
        {
            *text = text.replace("s)", ")");
        }
        self.rule(properties)
    }

    fn log_group(&mut self, mut properties: Fields) -> Result<(), String> {
        let group = properties.required("LogGroupName")?;
        let arn =
            "arn:${AWS::Partition}:logs:${AWS::Region}:${AWS::AccountId}:log-group:${Group}:*";
        let permission = self.add_permission("logs", &json!({"Fn::Sub": [arn, {"Group": group}]}));
        let filter = properties
            .with("LogGroupName", group)
            .with("DestinationArn", self.invoked.arn.clone());
        self.out.add(
            &self.id,
            "AWS::Logs::SubscriptionFilter",
            self.invoked
                .source
                .inherited_attributes()
                .with("DependsOn", permission),
            filter,
        );
        Ok(())
    }
}
