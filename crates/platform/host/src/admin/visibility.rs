//! Decides which resources the results of lists, traces and the topology may contain.

use futures::FutureExt as _;
use levada_admin_model::topology::{Kind, Node};
use levada_types::boxed;

use super::decision::ALL_RESOURCES;
use super::{AdminCall, PAGE};

/// The actions that reveal one kind of resource.
struct Actions {
    /// The prefix of its `levada:` actions.
    group: &'static str,
    list: &'static str,
    describe: &'static str,
    /// The action that reads its messages.
    read: Option<&'static str>,
}

#[rustfmt::skip]
const KINDS: &[(Kind, Actions)] = &[
    (Kind::Alarm, Actions::new("alarms", "cloudwatch:DescribeAlarms", "cloudwatch:DescribeAlarms")),
    (Kind::ApiDestination, Actions::new("api-destinations", "events:ListApiDestinations", "events:DescribeApiDestination")),
    (Kind::Bucket, Actions::new("buckets", "s3:ListAllMyBuckets", "s3:GetBucketNotification")),
    (Kind::DeliveryStream, Actions::new("firehose", "firehose:ListDeliveryStreams", "firehose:DescribeDeliveryStream")),
    (Kind::EventBus, Actions::new("rules", "events:ListEventBuses", "events:DescribeEventBus")),
    (Kind::Function, Actions::new("functions", "lambda:ListFunctions", "lambda:GetFunction")),
    (Kind::LogGroup, Actions::new("logs", "logs:DescribeLogGroups", "logs:DescribeLogGroups")),
    (Kind::Pipe, Actions::new("pipes", "pipes:ListPipes", "pipes:DescribePipe")),
    (Kind::Queue, Actions::new("queues", "sqs:listqueues", "sqs:getqueueattributes").read_by("sqs:receivemessage")),
    (Kind::Rule, Actions::new("rules", "events:ListRules", "events:DescribeRule")),
    (Kind::Schedule, Actions::new("schedules", "scheduler:ListSchedules", "scheduler:GetScheduleGroup")),
    (Kind::SingleSchedule, Actions::new("schedules", "scheduler:ListSchedules", "scheduler:GetSchedule")),
    (Kind::Stack, Actions::new("stacks", "cloudformation:ListStacks", "cloudformation:DescribeStacks")),
    (Kind::Stream, Actions::new("streams", "kinesis:ListStreams", "kinesis:DescribeStreamSummary").read_by("kinesis:GetRecords")),
    (Kind::Table, Actions::new("tables", "dynamodb:ListTables", "dynamodb:DescribeTable")),
    (Kind::Topic, Actions::new("topics", "sns:ListTopics", "sns:GetTopicAttributes")),
];

impl Actions {
    const fn new(group: &'static str, list: &'static str, describe: &'static str) -> Self {
        Self {
            group,
            list,
            describe,
            read: None,
        }
    }

    const fn read_by(self, action: &'static str) -> Self {
        Self {
            read: Some(action),
            ..self
        }
    }

    fn of(kind: Kind) -> Option<&'static Self> {
        let found = KINDS.iter().find(|(known, _)| *known == kind);
        found.map(|(_, actions)| actions)
    }
}

impl AdminCall<'_> {
    /// Whether this operation's results may contain a resource of the local catalog: no explicit `Deny` applies to it.
    pub fn may_list(&self, arn: &str) -> bool {
        self.caller.is_none() || matches!(self.reject_denied(&[], arn).now_or_never(), Some(Ok(())))
    }

    /// One page of the rows that [`Self::may_list`] accepts, and the cursor of the next page. `fetch` returns up to
    /// [`PAGE`] rows after a name, and `identify` a row's name and ARN.
    pub fn list_page<T>(
        &self,
        after: Option<&str>,
        fetch: &dyn Fn(Option<&str>) -> Vec<T>,
        identify: &dyn Fn(&T) -> (String, String),
    ) -> (Vec<T>, Option<String>) {
        let (mut page, mut after) = (Vec::new(), after.map(str::to_owned));
        loop {
            let rows = fetch(after.as_deref());
            let is_last = rows.len() < PAGE;
            for row in rows {
                let (name, arn) = identify(&row);
                after = Some(name);
                if self.may_list(&arn) {
                    page.push(row);
                }
                if page.len() == PAGE {
                    return (page, after);
                }
            }
            if is_last {
                return (page, None);
            }
        }
    }

    /// Whether the caller is allowed a service's list action in a region of the selected account. An AWS action applies
    /// only to the caller's own account. In others, the `levada:` action that lists the same resources replaces it.
    pub fn may_list_service(&self, action: &str, region: &str) -> bool {
        let Some(caller) = self.caller else {
            return true;
        };
        let mut subject = self.locate(ALL_RESOURCES);
        if let Ok(region) = region.parse() {
            subject.region = region;
        }
        if let Some(permission) = action.strip_prefix("levada:") {
            return self.check_permission(caller, &subject, permission).is_ok();
        }
        if subject.owner == caller.account {
            return self.check_action(caller, &subject, action).is_ok();
        }
        let found = KINDS.iter().find(|(_, actions)| actions.list == action);
        found.is_some_and(|(_, actions)| {
            let permission = format!("{}/list", actions.group);
            self.check_permission(caller, &subject, &permission).is_ok()
        })
    }

    /// Whether a node of the topology is free of any explicit `Deny` of the actions that list or describe it.
    pub fn may_see(&self, node: &Node) -> bool {
        let (Some(caller), Some(actions)) = (self.caller, Actions::of(node.kind)) else {
            return true;
        };
        let admin = format!("levada:{}/list", actions.group);
        let is_visible = |arn: &str| {
            let subject = match node.is_placeholder {
                true => Some(Ok(self.locate(arn))),
                false => self.load(arn).now_or_never(),
            };
            let actions = [admin.as_str(), actions.list, actions.describe];
            matches!(subject, Some(Ok(subject)) if self.check_denials(caller, &subject, &actions).is_ok())
        };
        // Policies name a log group with or without this suffix.
        is_visible(&node.id)
            && (node.kind != Kind::LogGroup || is_visible(&format!("{}:*", node.id)))
    }

    /// Whether the caller may see what happened to a message in a resource.
    ///
    /// A `Deny` of receiving does not hide it, because policies often deny that to everyone but the consumer.
    #[boxed]
    pub async fn may_trace(&self, arn: &str) -> bool {
        let Some(caller) = self.caller else {
            return true;
        };
        let (Some(actions), Ok(subject)) = (
            Actions::of(Node::placeholder(arn).kind),
            self.load(arn).await,
        ) else {
            return false;
        };
        let show = format!("{}/show", actions.group);
        let admin = format!("levada:{show}");
        let mut alternatives = std::iter::once(actions.describe).chain(actions.read);
        self.check_denials(caller, &subject, &[&admin, actions.describe])
            .is_ok()
            && (self.check_permission(caller, &subject, &show).is_ok()
                || alternatives.any(|action| self.check_action(caller, &subject, action).is_ok()))
    }

    /// Whether the caller is allowed `levada:PERMISSION` or an AWS action on a resource, and is denied neither.
    #[boxed]
    pub async fn has_either(&self, permission: &str, action: &str, arn: &str) -> bool {
        let Some(caller) = self.caller else {
            return true;
        };
        let Ok(subject) = self.load(arn).await else {
            return false;
        };
        let admin = format!("levada:{permission}");
        self.check_denials(caller, &subject, &[&admin, action])
            .is_ok()
            && (self.check_permission(caller, &subject, permission).is_ok()
                || self.check_action(caller, &subject, action).is_ok())
    }
}
