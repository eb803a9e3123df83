//! Validates a target's settings, and parses them once for all deliveries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::delivery::{AuthorizationCache, Grantee, Route, Sender, TargetKind as Kind};
use levada_host::expressions::JsonPath;
use levada_host::regions::is_internal;
use levada_types::QueueArn;
use levada_types::json::compact;

use crate::event::Event;
use crate::limits::EVENT_AGE_SECS_MAX;
use crate::model::{BusKey, PRINCIPAL, RuleKey, SERVICE, TargetRow};
use crate::rules::template::Template;
use crate::shapes::Target;

pub(crate) const SENDER: Sender = Sender {
    needs_source_condition: true,
    ..Sender::with_principal(SERVICE, PRINCIPAL)
};

/// A target that is ready for deliveries.
#[derive(Debug)]
pub(crate) struct CompiledTarget {
    pub(crate) rule: RuleKey,
    pub(crate) rule_arn: Arc<str>,
    pub(crate) row: TargetRow,
    pub(crate) destination: Destination,
    input: Input,
    authorization: AuthorizationCache,
    /// Until this time, this node stores events without attempting a delivery.
    pub(crate) suspended_until_ms: AtomicU64,
}

impl Target {
    /// The age at which an undelivered event expires.
    pub(crate) fn age_max(&self) -> Duration {
        let policy = self.retry_policy.as_ref();
        let secs = policy.and_then(|policy| policy.maximum_event_age_in_seconds);
        Duration::from_secs(secs.unwrap_or(EVENT_AGE_SECS_MAX).into())
    }
}

impl PartialEq for CompiledTarget {
    fn eq(&self, other: &Self) -> bool {
        self.row == other.row
    }
}

#[derive(Debug)]
pub(crate) enum Destination {
    Queue { group: Option<MessageGroup> },
    Stream { partition_key: Option<JsonPath> },
    Plain,
    LogGroup,
    Bus(BusKey),
    Api,
}

#[derive(Debug)]
pub(crate) enum MessageGroup {
    Constant(String),
    Path(JsonPath),
}

#[derive(Debug)]
enum Input {
    Event,
    Constant,
    Path(JsonPath),
    Template(Template),
}

impl CompiledTarget {
    /// Validates and compiles a target. The error is the message of a `ValidationException`.
    pub(crate) fn new(host: &Host, rule: &RuleKey, row: TargetRow) -> Result<Self, String> {
        let (settings, id) = (&row.settings, &row.settings.id);
        let arn = Arn::parse(&settings.arn).ok_or_else(|| invalid_arn(&settings.arn))?;
        let dead_letter_arn = settings.dead_letter_arn().and_then(Arn::parse);
        for Arn { region, .. } in dead_letter_arn.iter().chain([&arn]) {
            if *region != rule.bus.region && is_internal(region) {
                return Err(format!(
                    "The region {region} of target {id} is reserved for internal resources."
                ));
            }
        }
        let (destination, input) = (
            Destination::parse(host, &arn, settings)?,
            Input::parse(settings, row.has_strict_template)?,
        );
        match (&destination, &input) {
            (Destination::Bus(bus), _) if *bus == rule.bus => {
                return Err("Source EventBus and Target EventBus must not be the same.".to_owned());
            }
            (Destination::Bus(_), Input::Template(_))
            | (Destination::Bus(_) | Destination::LogGroup, Input::Constant | Input::Path(_)) => {
                return Err(format!(
                    "Modifying the input for target {id} is not supported."
                ));
            }
            _ => {}
        }
        if settings.dead_letter_arn().is_some_and(|arn| {
            !arn.parse::<QueueArn>()
                .is_ok_and(|queue| !queue.name.is_fifo())
        }) {
            return Err(format!(
                "DeadLetterConfig for target {id} must specify a standard SQS queue."
            ));
        }
        Ok(Self {
            rule: rule.clone(),
            rule_arn: rule.arn().into(),
            destination,
            input,
            row,
            authorization: AuthorizationCache::default(),
            suspended_until_ms: AtomicU64::default(),
        })
    }

    pub(crate) fn route(&self) -> Route<'_> {
        Route {
            role: self.row.settings.role_arn.as_deref(),
            grantee: Some(Grantee::Creator(&self.row.requester)),
            cache: Some(&self.authorization),
            ..SENDER.route(
                self.rule.bus.account,
                &self.rule_arn,
                &self.row.settings.arn,
            )
        }
    }

    pub(crate) fn dead_letter_route(&self) -> Option<Route<'_>> {
        Some(Route {
            target: self.row.settings.dead_letter_arn()?,
            cache: None,
            ..self.route()
        })
    }

    pub(crate) const fn has_template(&self) -> bool {
        matches!(self.input, Input::Template(_))
    }

    /// The bytes that [`Self::payload`] scans.
    pub(crate) const fn scanned_bytes(&self, event: &Event) -> usize {
        event.json.len()
            * match &self.input {
                Input::Event | Input::Constant => 0,
                Input::Path(_) => 1,
                Input::Template(template) => template.scan_count(),
            }
    }

    /// The text that the target receives for an event.
    pub(crate) fn payload(&self, event: &Event) -> Result<String, &'static str> {
        match &self.input {
            Input::Event => Ok(event.json.clone()),
            Input::Constant => Ok(self.row.settings.input.clone().unwrap_or_default()),
            Input::Path(path) => Ok(path.select(&event.json).unwrap_or("{}".into()).into_owned()),
            Input::Template(template) => template.render(&self.rule, event),
        }
    }
}

impl Destination {
    fn parse(host: &Host, arn: &Arn<'_>, target: &Target) -> Result<Self, String> {
        let (id, kind) = (&target.id, host.classify(arn.text));
        for (member, is_set, its_kind) in [
            (
                "SqsParameters",
                target.sqs_parameters.is_some(),
                Kind::Queue,
            ),
            (
                "KinesisParameters",
                target.kinesis_parameters.is_some(),
                Kind::Stream,
            ),
            (
                "HttpParameters",
                target.http_parameters.is_some(),
                Kind::Api,
            ),
        ] {
            if is_set && kind != Some(its_kind) {
                return Err(format!(
                    "Parameter(s) {member} not supported for target: {id}."
                ));
            }
        }
        if !host.ports.targets.contains_key(arn.service) {
            return Err(format!(
                "{} is not a supported service for a target. Use a queue, topic, stream, delivery stream, function, log group, event bus or API destination.",
                arn.service
            ));
        }
        Ok(match kind.ok_or_else(|| invalid_arn(arn.text))? {
            Kind::Queue => {
                let group = target
                    .sqs_parameters
                    .as_ref()
                    .and_then(|sqs| sqs.message_group_id.clone());
                let group = group.filter(|group| !group.is_empty()).map(|group| {
                    match JsonPath::parse(&group) {
                        Some(path) => MessageGroup::Path(path),
                        None => MessageGroup::Constant(group),
                    }
                });
                if group.is_none() && arn.resource.ends_with(".fifo") {
                    return Err(format!(
                        "Parameter(s) SqsParameters must be specified for target: {id}."
                    ));
                }
                Self::Queue { group }
            }
            Kind::Topic if arn.resource.ends_with(".fifo") => {
                return Err(format!(
                    "Target {id} is a FIFO topic. Use a standard topic or a FIFO queue."
                ));
            }
            Kind::Stream => {
                let parameters = target.kinesis_parameters.as_ref();
                let partition_key = parameters
                    .map(|kinesis| path(&kinesis.partition_key_path, "PartitionKeyPath", id))
                    .transpose()?;
                Self::Stream { partition_key }
            }
            Kind::Topic | Kind::Function | Kind::Plain => Self::Plain,
            Kind::LogGroup => Self::LogGroup,
            Kind::Api => Self::Api,
            Kind::Bus => {
                Self::Bus(BusKey::from_arn(arn.text).ok_or_else(|| invalid_arn(arn.text))?)
            }
        })
    }
}

impl Input {
    fn parse(target: &Target, is_strict: bool) -> Result<Self, String> {
        let id = &target.id;
        let [constant, input_path] = [&target.input, &target.input_path]
            .map(|text| text.as_deref().filter(|text| !text.is_empty()));
        match (constant, input_path, &target.input_transformer) {
            (None, None, None) => Ok(Self::Event),
            (Some(text), None, None) => match compact(text) {
                Ok(_) => Ok(Self::Constant),
                Err(error) => Err(format!(
                    "JSON syntax error in input for target {id}: {}",
                    error.message_with_location(text)
                )),
            },
            (None, Some(text), None) => path(text, "InputPath", id).map(Self::Path),
            (None, None, Some(transformer)) => {
                let mut paths = BTreeMap::new();
                for (name, text) in transformer.input_paths_map.iter().flatten() {
                    paths.insert(name.as_str(), path(text, "InputPathsMap", id)?);
                }
                let template = Template::parse(&transformer.input_template, &paths);
                template
                    .map(|template| {
                        Self::Template(if is_strict {
                            template.strict()
                        } else {
                            template
                        })
                    })
                    .map_err(|problem| format!("InputTemplate for target {id} {problem}."))
            }
            _ => Err(format!(
                "Only one of Input, InputPath, or InputTransformer must be provided for target {id}."
            )),
        }
    }
}

fn path(text: &str, member: &str, id: &str) -> Result<JsonPath, String> {
    JsonPath::parse(text).ok_or_else(|| format!("{member} for target {id} is invalid: {text:?} is not a path such as $.detail.items[0].id."))
}

pub(crate) fn invalid_arn(arn: &str) -> String {
    format!("Parameter {arn} is not valid. Reason: Provided Arn is not in correct format.")
}
