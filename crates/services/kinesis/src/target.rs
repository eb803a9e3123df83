//! Streams as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{DeliveryResult, Record, Route, Target, TargetInfo, TargetKind, Write};
use levada_wire::Protocol;
use levada_wire::protocol::member::Blob;

use crate::actions;
use crate::codec::{PutRecordRequest, Request};
use crate::service::Kinesis;

impl Target for Kinesis {
    fn classify(&self, arn: &Arn<'_>) -> Option<TargetKind> {
        arn.name("stream/").and(Some(TargetKind::Stream))
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let arn = Arn::parse(route.target)?;
        let stream = host.broker().streams().find_local(
            arn.account,
            &arn.region,
            arn.resource.strip_prefix("stream/")?,
        );
        let resource = stream.map(|stream| Resource {
            policy: Some(stream.row.policy.clone()).filter(|policy| !policy.is_empty()),
            tags: stream.row.tags.clone(),
        });
        Some(TargetInfo {
            needs_role: true,
            ..TargetInfo::new("kinesis:PutRecord", &arn, resource)
        })
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let request = PutRecordRequest {
                stream_arn: Some(write.target.arn.clone()),
                partition_key: record.key,
                explicit_hash_key: record.parameters.and_then(|parameters| parameters.hash_key),
                data: Some(Blob(record.body)),
                ..PutRecordRequest::default()
            };
            actions::call(
                write.host,
                write.caller,
                Request::PutRecord(request),
                Protocol::Json11,
            )
            .await?;
            Ok(None)
        })
    }
}
