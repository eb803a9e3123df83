//! A case for every console form. The controls run in this order, so a form can use what an earlier one has created.

use super::browser::Browser;
use super::world::{REGION, World};

pub(super) struct Case {
    pub(super) url: &'static str,
    fields: &'static str,
    /// The resources to deny, in the form of [`World::arn`] and separated by spaces.
    pub(super) resource: &'static str,
    pub(super) denied_action: &'static str,
    /// False for a form that only explains how to make its change.
    pub(super) is_change: bool,
}

const fn form(url: &'static str, resource: &'static str, fields: &'static str) -> Case {
    Case {
        url,
        fields,
        resource,
        denied_action: "*",
        is_change: true,
    }
}

impl Case {
    const fn denying(self, denied_action: &'static str) -> Self {
        Self {
            denied_action,
            ..self
        }
    }

    fn action(&self) -> &'static str {
        let (_, rest) = self.url.split_once("?do=").unwrap();
        rest.split('&').next().unwrap()
    }

    /// The path and the action, as the console declares them.
    pub(super) fn form(&self) -> (String, &'static str) {
        let segments = self.url.split('?').next().unwrap().split('/').enumerate();
        let pattern = segments.map(|(index, segment)| if index % 2 == 0 { segment } else { "*" });
        (Vec::from_iter(pattern).join("/"), self.action())
    }

    pub(super) async fn submit(&self, browser: &Browser, world: &World) -> (u16, String) {
        let url = world.fill(&format!("{}&region={REGION}&account=<account>", self.url));
        let fields = world.fill(&format!("do={}&{}", self.action(), self.fields));
        browser.post(&url, &fields).await
    }
}

pub(super) fn cases() -> Vec<Case> {
    [of_messages(), of_routes(), of_identities(), of_deletions()]
        .into_iter()
        .flatten()
        .collect()
}

#[rustfmt::skip]
fn of_messages() -> Vec<Case> {
    let (queue, topic, stream, letters) = ("sqs:payroll", "sns:payroll", "kinesis:stream/payroll", "sqs:letters");
    vec![
        form("dead-letters/parked?do=cancel", "sqs:parked", "task=<task>"),
        form("queues?do=create", "sqs:new", "name=new&ordering=standard&VisibilityTimeout=30&MessageRetentionPeriod=60&maxReceiveCount=10&DelaySeconds=0&ReceiveMessageWaitTimeSeconds=0&MaximumMessageSize=1024"),
        form("queues/payroll?do=edit", queue, "VisibilityTimeout=1"),
        form("queues/payroll?do=tags", queue, "tag.0.name=team&tag.0.value=a"),
        form("queues/payroll?do=send", queue, "body=a"),
        form("queues/held.fifo?do=release&item=<held-b>", "sqs:held.fifo", ""),
        form("queues/held.fifo?do=release-group&item=c", "sqs:held.fifo", ""),
        form("queues/letters/messages/<at-2>?do=send", letters, "id=<letter-2>&to=jobs"),
        form("queues/letters/messages/<at-3>?do=edited", letters, "id=<letter-3>&to=jobs&body=edited"),
        form("queues/letters/messages/<at-4>?do=delete", letters, "id=<letter-4>"),
        form("dead-letters/letters?do=some", letters, "id=<letter-5>&to=jobs"),
        form("dead-letters/letters?do=delete", letters, "id=<letter-6>"),
        form("dead-letters/letters?do=all", letters, "to=jobs"),
        form("traces?do=sample", "iam:root", "percent=50"),
        form("topics?do=create", "sns:new", "name=new&ordering=standard&SignatureVersion=1"),
        form("topics/payroll?do=edit", topic, "DisplayName=Payroll"),
        form("topics/payroll?do=tags", topic, "tag.0.name=team&tag.0.value=a"),
        form("topics/payroll?do=publish", topic, "body=a"),
        form("topics/payroll?do=subscribe", topic, "protocol=sqs&queue=jobs&FilterPolicyScope=MessageAttributes"),
        form("topics/payroll?do=confirm", topic, "link=<token>"),
        form("topics/payroll?do=edit-subscription&item=<subscription>", topic, "RawMessageDelivery=true"),
        form("topics/payroll?do=unsubscribe&item=<subscription>", topic, ""),
        form("streams?do=create", "kinesis:stream/new", "StreamName=new&StreamMode=PROVISIONED&ShardCount=1"),
        form("streams/payroll?do=put", stream, "PartitionKey=a&data=a&encoding=text"),
        form("streams/payroll?do=tags", stream, "tag.0.name=team&tag.0.value=a"),
        form("streams/payroll?do=edit", stream, "RetentionPeriod=25"),
        form("delivery/payroll?do=flush", "firehose:deliverystream/payroll", ""),
        form("buckets?do=create", "s3:new-<account>", "name=new-<account>"),
        form("buckets/<bucket>?do=upload", "s3:<bucket>/a", "key=a&file=data:text/plain;base64,YWFh"),
        form("buckets/<bucket>?do=edit", "s3:<bucket>", "original.policy={}"),
        form("buckets/<bucket>?do=delete-object&item=a", "s3:<bucket>/a", ""),
        form("logs?do=create", "logs:log-group:new*", "name=new"),
        form("logs/payroll?do=edit", "logs:log-group:payroll*", "retention=1"),
    ]
}

#[rustfmt::skip]
fn of_routes() -> Vec<Case> {
    let (function, rule) = ("lambda:function:payroll", "events:rule/payroll");
    let (schedule, pipe) = ("scheduler:schedule/default/payroll", "pipes:pipe/payroll");
    let (table, destination) = ("dynamodb:table/payroll", "events:api-destination/payroll");
    vec![
        form("functions/payroll?do=invoke", function, "payload={}&InvocationType=Event"),
        form("functions/payroll?do=edit", function, "Timeout=1"),
        form("functions/payroll?do=pause", function, ""),
        form("functions/payroll?do=resume", "lambda:event-source-mapping:*", ""),
        form("rules?do=create", "events:rule/new", "name=new&ScheduleExpression=rate(1 day)&State=DISABLED"),
        form("rules?do=send", "events:event-bus/default", "Source=a&DetailType=b&Detail={}"),
        form("rules/payroll?do=edit", rule, "Description=a"),
        form("rules/payroll?do=add-target", rule, "target-type=sqs&target=jobs"),
        form("rules/payroll?do=remove-target&item=jobs", rule, ""),
        form("schedules?do=create", "scheduler:schedule/default/new", "name=new&ScheduleExpression=rate(1 day)&target-type=sqs&target=jobs&RoleArn=app"),
        form("schedules/payroll?do=pause", schedule, ""),
        form("schedules/payroll?do=resume", schedule, ""),
        form("pipes?do=create", "pipes:pipe/new", "name=new&source-type=sqs&source=outgoing&target-type=sqs&target=jobs&RoleArn=app"),
        form("pipes/payroll?do=pause", pipe, ""),
        form("pipes/payroll?do=resume", pipe, ""),
        form("tables/payroll?do=pause", table, ""),
        form("tables/payroll?do=resume", table, ""),
        form("api-destinations/payroll?do=pause", destination, ""),
        form("api-destinations/payroll?do=resume", destination, ""),
        // A remote has no ARN.
        form("remotes/payroll?do=pause", "pipes:pipe/forward", "").denying("pipes:StopPipe"),
        form("remotes/payroll?do=resume", "pipes:pipe/forward-stopped", "").denying("pipes:StartPipe"),
        Case { is_change: false, ..form("remotes/payroll?do=delete", "*", "").denying("levada:remotes/show") },
    ]
}

#[rustfmt::skip]
fn of_identities() -> Vec<Case> {
    let (user, group, role) = ("iam:user/payroll", "iam:group/payroll", "iam:role/payroll");
    let (inline, console) = ("name=inline&document=<document>", "name=console&document=<document>");
    vec![
        form("users?do=create", "iam:user/new", "name=new"),
        form("groups?do=create", "iam:group/new", "name=new"),
        form("roles?do=create", "iam:role/new", "name=new&policy=<trust>"),
        form("policies?do=create", "iam:policy/new", "name=new&document=<document>"),
        form("policies/payroll?do=edit", "iam:policy/payroll", "document=<document>"),
        form("roles/payroll?do=trust", role, "policy=<trust>"),
        form("users/payroll?do=create-key", user, ""),
        form("users/payroll?do=deactivate-key&item=<key>", user, ""),
        form("users/payroll?do=activate-key&item=<key>", user, ""),
        form("users/payroll?do=delete-key&item=<key>", user, ""),
        form("users/payroll?do=join", group, "group=payroll"),
        form("users/payroll?do=leave&item=payroll", group, ""),
        form("users/payroll?do=attach", user, "policy=payroll"),
        form("users/payroll?do=detach&item=arn:aws:iam::<account>:policy/payroll", user, ""),
        form("users/payroll?do=add-policy", user, inline),
        form("users/payroll?do=grant-console", user, console),
        form("users/payroll?do=edit-policy&item=inline", user, inline),
        form("users/payroll?do=delete-policy&item=inline", user, ""),
        form("groups/payroll?do=attach", group, "policy=payroll"),
        form("groups/payroll?do=detach&item=arn:aws:iam::<account>:policy/payroll", group, ""),
        form("groups/payroll?do=add-policy", group, inline),
        form("groups/payroll?do=grant-console", group, console),
        form("groups/payroll?do=edit-policy&item=inline", group, inline),
        form("groups/payroll?do=delete-policy&item=inline", group, ""),
        form("roles/payroll?do=attach", role, "policy=payroll"),
        form("roles/payroll?do=detach&item=arn:aws:iam::<account>:policy/payroll", role, ""),
        form("roles/payroll?do=add-policy", role, inline),
        form("roles/payroll?do=grant-console", role, console),
        form("roles/payroll?do=edit-policy&item=inline", role, inline),
        form("roles/payroll?do=delete-policy&item=inline", role, ""),
    ]
}

#[rustfmt::skip]
fn of_deletions() -> Vec<Case> {
    let (payroll, unused) = ("name=payroll", "name=unused");
    vec![
        form("api-destinations/spare?do=delete", "events:api-destination/spare", "name=spare").denying("events:Delete*"),
        form("buckets/<bucket>-empty?do=delete", "s3:<bucket>-empty", "name=<bucket>-empty"),
        form("functions/payroll?do=delete", "lambda:function:payroll", payroll),
        form("groups/unused?do=delete", "iam:group/unused", unused),
        form("logs/payroll?do=delete", "logs:log-group:payroll*", payroll),
        form("pipes/payroll?do=delete", "pipes:pipe/payroll", payroll),
        form("policies/unused?do=delete", "iam:policy/unused", unused),
        form("queues/payroll?do=purge", "sqs:payroll", payroll),
        form("queues/payroll?do=delete", "sqs:payroll", payroll),
        form("roles/unused?do=delete", "iam:role/unused", unused),
        form("rules/unused?do=delete", "events:rule/unused", unused),
        form("schedules/payroll?do=delete", "scheduler:schedule/default/payroll", payroll),
        form("stacks/stack?do=delete", "cloudformation:stack/stack/*", "name=stack"),
        form("streams/payroll?do=delete", "kinesis:stream/payroll", payroll),
        form("tables/ledger?do=delete", "dynamodb:table/ledger", "name=ledger").denying("dynamodb:Delete*"),
        form("topics/payroll?do=delete", "sns:payroll", payroll),
        form("users/unused?do=delete", "iam:user/unused", unused),
    ]
}
