//! Event buses and API destinations as delivery targets.

use futures::future::BoxFuture;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    BusEvent, DeliveryResult, ErrorKind, Record, Route, Target, TargetInfo, TargetKind, Write,
};
use levada_host::expressions::JsonPath;
use levada_host::{Host, random};

use crate::api_destinations;
use crate::event::{Event, NewEvent};
use crate::limits::EVENT_BYTES_MAX;
use crate::model::{BusKey, PUT_EVENTS, SERVICE};
use crate::service::EventBridge;

/// An allowance for the fields around the `detail`.
const ENVELOPE_BYTES_MAX: usize = 1_024;

impl Target for EventBridge {
    fn classify(&self, arn: &Arn<'_>) -> Option<TargetKind> {
        let api = arn.name("api-destination/").and(Some(TargetKind::Api));
        api.or(arn.name("event-bus/").and(Some(TargetKind::Bus)))
    }

    fn resolve(
        &self,
        host: &Host,
        route: &Route<'_>,
        record: Option<&Record>,
    ) -> Option<TargetInfo> {
        if api_destinations::is_destination(route.target) {
            return api_destinations::resolve(host, route);
        }
        let key = BusKey::from_arn(route.target)?;
        let resource = key.find(host.broker()).map(|bus| Resource {
            policy: bus.policy,
            tags: bus.tags,
        });
        let has_conditions =
            route.role.is_some() || resource.as_ref().is_some_and(|bus| bus.policy.is_some());
        Some(TargetInfo {
            keys: record
                .filter(|_| has_conditions)
                .map(condition_keys)
                .unwrap_or_default(),
            needs_role: route.sender.service == SERVICE,
            record_bytes_max: EVENT_BYTES_MAX - ENVELOPE_BYTES_MAX,
            ..TargetInfo::new(PUT_EVENTS, &Arn::parse(&key.arn())?, resource)
        })
    }

    fn stores(&self, _: &Record) -> bool {
        false
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        if api_destinations::is_destination(write.route.target) {
            return Box::pin(self.invoker.invoke(write, record));
        }
        Box::pin(async move {
            let (host, dispatcher) = (write.host, &self.dispatcher);
            let is_reserved = matches!(
                record.event,
                Some(BusEvent::Forwarded {
                    is_reserved: true,
                    ..
                })
            );
            let (key, mut event) = BusKey::from_arn(&write.target.arn)
                .zip(event(write, record).filter(|event| event.json.len() <= EVENT_BYTES_MAX))
                .ok_or_else(|| ErrorKind::Invalid.error("The record is not a valid event. Its detail must be a JSON object below 1 MiB."))?;
            dispatcher.rules.confirm(host.broker()).await?;
            let rules = dispatcher
                .rules_for(host, &key, &event)
                .await?
                .ok_or_else(|| ErrorKind::NotFound.error(key.not_found().message))?;
            let _reservation = if is_reserved || rules.is_empty() {
                None
            } else {
                host.quotas
                    .admit_write(SERVICE, write.caller, key.account, event.json.len())
                    .await?;
                dispatcher
                    .reserve(host, key.account, &rules, &event)
                    .await?
            };
            dispatcher
                .record_matches(host, write.caller, &key, &rules, &mut event)
                .await;
            dispatcher.trigger(host, &rules, event).await?;
            Ok(None)
        })
    }
}

fn condition_keys(record: &Record) -> Vec<(&'static str, String)> {
    let field = |path| JsonPath::parse(path)?.select_text(str::from_utf8(&record.body).ok()?);
    let (source, detail_type, is_forwarded) = match &record.event {
        Some(BusEvent::New {
            source,
            detail_type,
            ..
        }) => (source.to_string(), detail_type.to_string(), false),
        _ => (
            field("$.source").unwrap_or_default(),
            field("$.detail-type").unwrap_or_default(),
            true,
        ),
    };
    vec![
        ("events:source", source),
        ("events:detail-type", detail_type),
        ("events:eventBusInvocation", is_forwarded.to_string()),
    ]
}

fn event(write: Write<'_>, mut record: Record) -> Option<Event> {
    let (json, now_ms) = (record.take_text().ok()?, write.host.now_ms());
    let (time_ms, trace_header) = (
        record.time_ms.unwrap_or(now_ms),
        Some(record.trace).filter(|trace| !trace.is_empty()),
    );
    Some(match record.event? {
        BusEvent::Forwarded {
            id, ingested_ms, ..
        } => Event {
            id,
            json,
            time_ms,
            ingested_ms,
            trace_header,
            is_forwarded: true,
            span: Vec::new(),
        },
        BusEvent::New {
            source,
            detail_type,
            resources,
        } => {
            let new = NewEvent {
                account: write.route.account,
                region: &write.target.region,
                source: &source,
                detail_type: &detail_type,
                resources: &resources,
                time_ms,
                detail: &json,
            };
            Event {
                trace_header,
                ..new.build(random::uuid(), now_ms)?
            }
        }
    })
}
