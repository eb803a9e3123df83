//! What a caller has Levada do later: read a source, write to a target, be a role.
//!
//! Subscriptions, mappings, delivery streams and alarms run with no caller and no role. So whoever sets one up is asked then: he must
//! be allowed to do it himself, or the target's policy must let the service in, as it must at AWS. Nothing here refuses where callers
//! need not prove who they are.

use levada_broker::{Queue, Stream};
use levada_policy::iam::{self, Outcome};
use levada_types::{AccountId, QueueArn};
use levada_wire::AwsError;
use levada_wire::sns::{TopicArn, default_policy};

use crate::auth::access::AccessRequest;
use crate::auth::caller::Caller;
use crate::auth::resource::{Arn, Resource, Target};
use crate::failure::Failure;
use crate::host::Host;

/// The attribute of queues and topics that holds the policy.
const POLICY: &str = "Policy";

/// Asks for one caller.
#[derive(Clone, Copy)]
pub struct OnBehalf<'a> {
    host: &'a Host,
    caller: &'a Caller,
}

/// A service that writes, and the ARN of what it writes for.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    /// As `sns.amazonaws.com`.
    pub service: &'a str,
    /// The ARN of the resource that it writes for.
    pub source: &'a str,
    /// Whose the source is.
    pub account: AccountId,
}

impl Host {
    /// Asks what this caller may have done.
    pub const fn on_behalf_of<'a>(&'a self, caller: &'a Caller) -> OnBehalf<'a> {
        OnBehalf { host: self, caller }
    }
}

impl OnBehalf<'_> {
    /// Refuses a caller who may not hand this role to a service. No role needs nothing.
    pub fn pass_role(self, arn: &str, service: &str) -> Result<(), AwsError> {
        let caller = self.caller;
        if arn.is_empty() || caller.principal().is_none() {
            return Ok(());
        }
        // As for `AssumeRole`, a role is found by its name alone.
        let is_own = arn.split(':').nth(4) == Some(&caller.account.to_string());
        if !is_own && !caller.is_reported() {
            return Err(AwsError::access_denied(
                "Cross-account pass role is not allowed.",
            ));
        }
        let name = arn.rsplit('/').next().filter(|_| is_own);
        let role = name.and_then(|name| {
            self.host
                .identity()
                .read_here(caller.account, self.host.now_ms(), |of| of.role(name).ok())
        });
        let (partition, account) = (caller.region.partition(), caller.account);
        let known = role.as_ref().map(|role| {
            format!(
                "arn:{partition}:iam::{account}:role{}{}",
                role.path, role.name
            )
        });
        let asked = AccessRequest {
            action: "iam:PassRole",
            resource: known.as_deref().unwrap_or(arn),
            owner: account,
            keys: &[("iam:PassedToService", service)],
            tags: role.as_ref().map(|role| &role.tags),
        };
        self.host.access.permit_too(caller, None, asked)
    }

    /// Refuses a caller who may not do each of these to a queue.
    pub fn use_queue(self, queue: &Queue, actions: &[&str]) -> Result<(), AwsError> {
        self.host.options.check_region(&queue.region)?;
        let policy = queue.attributes.get(POLICY).map(String::as_str);
        actions.iter().try_for_each(|action| {
            let asked = AccessRequest {
                action,
                resource: &queue.arn,
                owner: queue.account,
                keys: &[],
                tags: Some(&queue.tags),
            };
            self.host.access.permit_too(self.caller, policy, asked)
        })
    }

    /// Refuses a caller who may not read a stream.
    pub fn read_stream(self, stream: &Stream) -> Result<(), AwsError> {
        let (region, owner, row) = (&stream.region, stream.account, &stream.row);
        self.host.options.check_region(region)?;
        let partition = region.partition();
        let asked = AccessRequest {
            action: "kinesis:GetRecords",
            resource: &format!(
                "arn:{partition}:kinesis:{region}:{owner}:stream/{}",
                row.name
            ),
            owner,
            keys: &[],
            tags: Some(&row.tags),
        };
        let policy = Some(row.policy.as_str()).filter(|policy| !policy.is_empty());
        self.host.access.permit_too(self.caller, policy, asked)
    }

    /// Refuses a caller who may not have a queue, a topic, a function, a stream, a delivery stream or a log group written to. Other ARNs lead nowhere.
    pub async fn write_to(self, arn: &str, writer: Option<Writer<'_>>) -> Result<(), Failure> {
        if let Some(arn) = Arn::parse(arn) {
            self.host.options.check_region(&arn.region)?;
        }
        if arn.is_empty() || self.caller.principal().is_none() {
            return Ok(());
        }
        let broker = self.host.broker();
        broker.catch_up_catalog().await?;
        let Some(target) = Target::find(self.host, arn).await? else {
            return Ok(());
        };
        if writer.is_some_and(|writer| self.lets_in(&target, writer)) {
            return Ok(());
        }
        let asked = AccessRequest {
            action: target.action,
            resource: &target.arn,
            owner: target.owner,
            keys: &[],
            tags: Some(&target.resource.tags),
        };
        Ok(self
            .host
            .access
            .permit_too(self.caller, target.resource.policy.as_deref(), asked)?)
    }

    /// Whether the target's policy allows the service to write.
    pub fn lets_in(self, target: &Target, writer: Writer<'_>) -> bool {
        let policies = &self.host.access.policies;
        let Some(policy) = target
            .resource
            .policy
            .as_deref()
            .and_then(|text| policies.parsed(text))
        else {
            return false;
        };
        let (owner, account) = (target.owner.to_string(), writer.account.to_string());
        let to = (
            owner.as_str(),
            target.arn.split(':').nth(3).unwrap_or_default(),
        );
        let mut context = iam::Context::of_service(
            writer.service,
            to,
            (&account, writer.source),
            self.host.now_ms(),
        )
        .declaring(self.host.access.declared_keys());
        context.insert("aws:SourceOwner", account);
        let request = iam::Request {
            caller: iam::Caller::Service(writer.service),
            action: target.action,
            resource: &target.arn,
            context: &context,
        };
        policy.evaluate(&request).outcome == Outcome::Allow
    }
}

impl Target {
    /// Reads an ARN as those do who write to it.
    pub async fn find(host: &Host, arn: &str) -> Result<Option<Self>, Failure> {
        let broker = host.broker();
        let missing = |action, arn, owner| Self {
            action,
            arn,
            owner,
            resource: Resource::default(),
        };
        if let Ok(arn) = arn.parse::<QueueArn>() {
            let mut target = missing("sqs:SendMessage", arn.to_string(), arn.account);
            if let Some(queue) = broker
                .find_queue(arn.account, &arn.region, &arn.name)
                .await?
            {
                target.resource.policy = queue.attributes.get(POLICY).cloned();
                target.resource.tags.clone_from(&queue.tags);
            }
            return Ok(Some(target));
        }
        let function = || host.ports.functions.as_ref()?.target(host, arn);
        let delivery_stream = || host.ports.delivery_streams.as_ref()?.target(host, arn);
        if let Some(target) = function().or_else(delivery_stream) {
            return Ok(Some(target));
        }
        if let Some(parsed) =
            Arn::parse(arn).filter(|arn| matches!(arn.service, "kinesis" | "logs"))
        {
            // Another partition in the ARN must not bypass a policy that denies the resource.
            let arn = format!(
                "arn:{}:{}:{}:{}:{}",
                parsed.region.partition(),
                parsed.service,
                parsed.region,
                parsed.account,
                parsed.resource
            );
            let mut target = if parsed.service == "kinesis" {
                missing("kinesis:PutRecord", arn, parsed.account)
            } else {
                let streams = format!("{}:log-stream:*", arn.trim_end_matches(":*"));
                missing("logs:PutLogEvents", streams, parsed.account)
            };
            target.resource = host.resource(&parsed).await?.unwrap_or_default();
            return Ok(Some(target));
        }
        let Ok(arn) = TopicArn::parse(arn, "TopicArn") else {
            return Ok(None);
        };
        let mut target = missing("SNS:Publish", arn.to_string(), arn.account);
        if let Some(topic) = broker
            .find_topic(arn.account, &arn.region, arn.name.as_str())
            .await?
        {
            let policy = topic.row.attributes.get(POLICY).cloned();
            target.resource.policy = Some(policy.unwrap_or_else(|| default_policy(&arn)));
            target.resource.tags.clone_from(&topic.row.tags);
        }
        Ok(Some(target))
    }
}
