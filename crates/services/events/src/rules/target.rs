//! Validates a target's settings, and parses them once for all deliveries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use levada_host::auth::resource::Arn;
use levada_host::delivery::{AuthorizationCache, Grantee, Route, Sender};
use levada_host::expressions::JsonPath;
use levada_host::regions::is_internal;
use levada_types::QueueArn;
use levada_types::json::compact;
use levada_wire::sns::TopicArn;

use crate::event::Event;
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

impl PartialEq for CompiledTarget {
    fn eq(&self, other: &Self) -> bool {
        self.row == other.row
    }
}

#[derive(Debug)]
pub(crate) enum Destination {
    Queue { group: Option<MessageGroup> },
    Topic,
    Stream { partition_key: Option<JsonPath> },
    DeliveryStream,
    Function,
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
    /// The error is the message of a `ValidationException`.
    pub(crate) fn new(rule: &RuleKey, row: TargetRow) -> Result<Self, String> {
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
            Destination::parse(&arn, settings)?,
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
                Input::Template(template) => template.passes(),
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
    fn parse(arn: &Arn<'_>, target: &Target) -> Result<Self, String> {
        let id = &target.id;
        for (member, is_set, service) in [
            ("SqsParameters", target.sqs_parameters.is_some(), "sqs"),
            (
                "KinesisParameters",
                target.kinesis_parameters.is_some(),
                "kinesis",
            ),
        ] {
            if is_set && arn.service != service {
                return Err(format!(
                    "Parameter(s) {member} not supported for target: {id}."
                ));
            }
        }
        let name = |prefix: &str| {
            arn.resource
                .strip_prefix(prefix)
                .filter(|name| !name.is_empty())
        };
        if target.http_parameters.is_some() && name("api-destination/").is_none() {
            return Err(format!(
                "Parameter(s) HttpParameters not supported for target: {id}."
            ));
        }
        let destination = match arn.service {
            "sqs" => {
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
                arn.text
                    .parse::<QueueArn>()
                    .ok()
                    .map(|_| Self::Queue { group })
            }
            "sns" if arn.resource.ends_with(".fifo") => {
                return Err(format!(
                    "Target {id} is a FIFO topic. Use a standard topic or a FIFO queue."
                ));
            }
            "sns" => TopicArn::parse(arn.text, "Arn").ok().map(|_| Self::Topic),
            "kinesis" => {
                let parameters = target.kinesis_parameters.as_ref();
                let partition_key = parameters
                    .map(|kinesis| path(&kinesis.partition_key_path, "PartitionKeyPath", id))
                    .transpose()?;
                name("stream/").map(|_| Self::Stream { partition_key })
            }
            "firehose" => name("deliverystream/").map(|_| Self::DeliveryStream),
            "lambda" => name("function:").map(|_| Self::Function),
            // Logs would resolve a name that is itself an ARN to a group that was not authorized.
            "logs" => name("log-group:")
                .map(|name| name.strip_suffix(":*").unwrap_or(name))
                .filter(|name| !name.is_empty() && !name.contains([':', '*']))
                .map(|_| Self::LogGroup),
            "events" if name("api-destination/").is_some() => Some(Self::Api),
            "events" => BusKey::from_arn(arn.text).map(Self::Bus),
            service => {
                return Err(format!(
                    "{service} is not a supported service for a target. Use a queue, topic, stream, delivery stream, function, log group, event bus or API destination."
                ));
            }
        };
        destination.ok_or_else(|| invalid_arn(arn.text))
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
                    error.described(text)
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

fn invalid_arn(arn: &str) -> String {
    format!("Parameter {arn} is not valid. Reason: Provided Arn is not in correct format.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_target_must_identify_one_group() {
        let prefix = "arn:aws:logs:us-east-1:000000000000:log-group:";
        let is_valid = |name: &str| {
            let arn = format!("{prefix}{name}");
            Destination::parse(&Arn::parse(&arn).unwrap(), &Target::default()).is_ok()
        };
        assert!(is_valid("/app") && is_valid("/app:*"));
        assert!(!is_valid("/app:log-stream:web"));
        assert!(!is_valid(&format!("{prefix}/app")));
    }

    #[test]
    fn an_internal_queue_cannot_be_a_target() {
        let rule = RuleKey::from_arn("arn:aws:events:us-east-1:000000000000:rule/r").unwrap();
        let mut row = TargetRow::default();
        row.settings
            .arn
            .push_str("arn:aws:sqs:us-east-1-functions:000000000000:f");
        assert!(
            CompiledTarget::new(&rule, row)
                .unwrap_err()
                .contains("reserved")
        );
    }
}
