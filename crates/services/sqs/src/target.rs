//! Queues as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::delivery::{
    DeliveryError, DeliveryResult, Record, Route, Target, TargetInfo, TargetKind, Write,
};
use levada_types::QueueArn;
use levada_wire::AwsError;

use crate::actions;
use crate::codec::{Request, Response, SendMessageRequest, SqsError};
use crate::service::Sqs;

impl Target for Sqs {
    fn classify(&self, _: &Arn<'_>) -> Option<TargetKind> {
        Some(TargetKind::Queue)
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let QueueArn {
            account,
            region,
            name,
        } = route.target.parse().ok()?;
        Some(
            match host.broker().queues().find_local(&(account, region, name)) {
                Some(queue) => TargetInfo::of_queue(&queue),
                None => TargetInfo::new("sqs:SendMessage", &Arn::parse(route.target)?, None),
            },
        )
    }

    fn not_found(&self, _: &Route<'_>) -> DeliveryError {
        SqsError::queue_does_not_exist().into()
    }

    fn write<'a>(&'a self, write: Write<'a>, mut record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let Write {
                host,
                target,
                caller,
                ..
            } = write;
            let name = target.arn.rsplit(':').next().unwrap_or_default();
            let needs_id = || {
                Some(
                    !host
                        .broker()
                        .queues()
                        .find_local(&(target.owner, target.region.clone(), name.parse().ok()?))?
                        .settings
                        .content_based_deduplication,
                )
            };
            let parameters = record.take_parameters();
            let request = SendMessageRequest {
                queue_url: format!("/{}/{name}", target.owner),
                message_body: record.take_text()?,
                message_attributes: record.attributes,
                delay_seconds: parameters.delay_secs,
                message_group_id: parameters.group_id.or(record.key),
                message_deduplication_id: parameters.deduplication_id.or(record
                    .deduplication_id
                    .filter(|_| name.ends_with(".fifo") && needs_id() != Some(false))),
                ..SendMessageRequest::default()
            };
            match actions::call(
                host,
                caller,
                Request::SendMessage(request),
                &mut Default::default(),
            )
            .await?
            {
                Response::SendMessage(sent) => Ok(Some(sent.message_id)),
                _ => Err(AwsError::internal_failure().into()),
            }
        })
    }
}
