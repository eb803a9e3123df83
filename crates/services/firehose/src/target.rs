//! Delivery streams as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    DeliveryResult, ErrorKind, Record, Route, Target, TargetInfo, TargetKind, Write,
};

use crate::ingest::{self, PutError};
use crate::model::{StreamHeader, StreamKey};
use crate::service::Firehose;

impl Target for Firehose {
    fn classify(&self, arn: &Arn<'_>) -> Option<TargetKind> {
        arn.name("deliverystream/").and(Some(TargetKind::Plain))
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let key = StreamKey::from_arn(route.target)?;
        let resource = StreamHeader::find(host.broker(), &key).map(|row| Resource {
            policy: None,
            tags: row.tags,
        });
        Some(TargetInfo {
            needs_role: true,
            ..TargetInfo::new(
                "firehose:PutRecordBatch",
                &Arn::parse(&key.arn())?,
                resource,
            )
        })
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let (quotas, owner) = (&write.host.quotas, write.target.owner);
            quotas
                .admit_write("firehose", write.caller, owner, record.body.len())
                .await?;
            let result = match StreamKey::from_arn(&write.target.arn) {
                Some(key) => ingest::put(write.host, write.caller, &key, vec![record.body]).await,
                None => Err(PutError::NotFound),
            };
            match result {
                Ok(ingested) if ingested.record_ids.contains(&None) => {
                    Err(ErrorKind::Unavailable
                        .error("the delivery stream did not store the record"))
                }
                Ok(_) => Ok(None),
                Err(error @ PutError::NotFound) => {
                    Err(ErrorKind::NotFound.error(error.to_string()))
                }
                Err(error @ PutError::HasSource) => Err(ErrorKind::Failed.error(error.to_string())),
                Err(PutError::Route(error)) => Err(error.into()),
            }
        })
    }
}
