//! HTTP endpoints as delivery targets. An endpoint has no policy; the outbound client checks its address.

use futures::future::BoxFuture;
use http::HeaderValue;
use levada_outbound::on_behalf_of;

use super::error::{DeliveryError, DeliveryResult, ErrorKind};
use super::record::Record;
use super::route::{Route, TargetInfo};
use super::target::{Target, Write};
use crate::auth::resource::{Arn, Resource};
use crate::host::Host;

pub(super) struct HttpTarget;

impl Target for HttpTarget {
    fn resolve(&self, _: &Host, route: &Route<'_>, record: Option<&Record>) -> Option<TargetInfo> {
        // Only a sender that supplies a request can use a URL as a target. The endpoint belongs to the source's account.
        record?.http.as_ref()?;
        Some(TargetInfo::new(
            "POST",
            &Arn::parse(route.source)?,
            Some(Resource::default()),
        ))
    }

    fn stores(&self, _: &Record) -> bool {
        false
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let mut request = record
                .http
                .ok_or_else(|| ErrorKind::Invalid.error("The record has no HTTP request."))?;
            if let Ok(trace) = HeaderValue::from_bytes(write.caller.trace())
                && !trace.is_empty()
            {
                request.headers.insert("x-amzn-trace-id", trace);
            }
            let send = request.send(&write.host.outbound.client, record.body);
            let report = on_behalf_of(write.route.account, send).await;
            DeliveryError::from_report(&report).map_or(Ok(None), Err)
        })
    }
}
