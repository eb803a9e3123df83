//! Log groups as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{DeliveryResult, Record, Route, Target, TargetInfo, TargetKind, Write};
use levada_host::ports::{LogEvent, LogWrite};

use crate::actions;
use crate::model::Group;
use crate::service::Logs;

/// The group name in a target ARN. A name that is itself an ARN is rejected, because it would resolve to a group that
/// was not authorized.
fn group_name(arn: &str) -> Option<&str> {
    let name = Arn::parse(arn)?.resource.strip_prefix("log-group:")?;
    Some(name.strip_suffix(":*").unwrap_or(name)).filter(|name| !name.contains([':', '*']))
}

impl Target for Logs {
    fn classify(&self, arn: &Arn<'_>) -> Option<TargetKind> {
        group_name(arn.text)
            .filter(|name| !name.is_empty())
            .and(Some(TargetKind::LogGroup))
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let arn = Arn::parse(route.target)?;
        let name = group_name(route.target)?;
        let group = Group::find(host.broker(), arn.account, &arn.region, name)
            .ok()
            .flatten();
        let exists = group.is_some();
        // The account's policies also apply to groups that do not exist yet.
        let resource = Resource {
            policy: actions::combined_policy(host.broker(), arn.account, &arn.region),
            tags: group.map(|group| group.settings.tags).unwrap_or_default(),
        };
        let streams = Arn {
            resource: &format!("log-group:{name}:log-stream:*"),
            ..arn
        };
        Some(TargetInfo {
            exists,
            ..TargetInfo::new("logs:PutLogEvents", &streams, Some(resource))
        })
    }

    fn write<'a>(&'a self, write: Write<'a>, mut record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let event = LogEvent {
                timestamp_ms: record.time_ms.unwrap_or_else(|| write.host.now_ms()),
                message: record.take_text()?,
            };
            let events = LogWrite {
                group: group_name(write.route.target)
                    .unwrap_or_default()
                    .to_owned(),
                stream: record.key.unwrap_or_default(),
                events: vec![event],
                ..LogWrite::default()
            };
            actions::put_for_service(write.host, write.caller, events).await?;
            Ok(None)
        })
    }
}
