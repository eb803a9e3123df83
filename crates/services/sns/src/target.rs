//! Topics as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    DeliveryError, DeliveryResult, Record, Route, Target, TargetInfo, TargetKind, Write,
};

use crate::actions;
use crate::codec::{PublishRequest, SnsError, TopicArn};
use crate::service::Sns;
use crate::topic::attributes_for_publishing;

impl Target for Sns {
    fn classify(&self, _: &Arn<'_>) -> Option<TargetKind> {
        Some(TargetKind::Topic)
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let arn = TopicArn::parse(route.target, "TopicArn").ok()?;
        let topic = host
            .broker()
            .topics()
            .find_local(arn.account, &arn.region, arn.name.as_str());
        let resource = topic.as_ref().map(|topic| Resource {
            policy: topic.row.attributes.get("Policy").cloned(),
            tags: topic.row.tags.clone(),
        });
        let mut target = TargetInfo::new("SNS:Publish", &Arn::parse(&arn.to_string())?, resource);
        if let Some(topic) = topic {
            target.has_default_policy = target.resource.policy.is_none();
            target.record_bytes_max = attributes_for_publishing(&topic.row)
                .properties()
                .maximum_message_size_bytes as usize;
        }
        Some(target)
    }

    fn not_found(&self, _: &Route<'_>) -> DeliveryError {
        SnsError::topic_does_not_exist().into()
    }

    fn write<'a>(&'a self, write: Write<'a>, mut record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let parameters = record.take_parameters();
            let is_fifo = write.target.arn.ends_with(".fifo");
            let default_id = record.deduplication_id.take_if(|_| is_fifo);
            let default_id = default_id.filter(|_| !deduplicates_by_content(write));
            let request = PublishRequest {
                topic_arn: Some(write.target.arn.clone()),
                message: record.take_text()?,
                subject: record.subject,
                message_group_id: parameters.group_id,
                message_deduplication_id: parameters.deduplication_id.or(default_id),
                message_structure: parameters.message_structure,
                message_attributes: record.attributes,
                ..PublishRequest::default()
            };
            let sent = actions::publish_delivery(
                &self.state,
                write,
                request,
                record.deduplication_id.is_some(),
            )
            .await?;
            Ok(Some(sent.message_id))
        })
    }
}

fn deduplicates_by_content(Write { host, target, .. }: Write<'_>) -> bool {
    let name = target.arn.rsplit(':').next().unwrap_or_default();
    let topic = host
        .broker()
        .topics()
        .find_local(target.owner, &target.region, name);
    topic.is_some_and(|topic| {
        attributes_for_publishing(&topic.row)
            .properties()
            .content_based_deduplication
    })
}
