//! A bucket's notification configuration. The same types are parsed from XML and stored as JSON.

use levada_host::auth::resource::Arn;
use levada_host::random;
use levada_types::Region;
use levada_wire::protocol::xml::XmlWriter;
use serde::{Deserialize, Serialize};

use super::event::Event;
use crate::error::{Code, Result, unsupported};
use crate::protocol::xml;

pub(crate) const ROOT: &str = "NotificationConfiguration";
/// Rules per configuration, as on AWS.
const RULES_MAX: usize = 100;
/// The length of an id or an ARN. Each pending notification contains both.
const NAME_BYTES_MAX: usize = 512;
const EVENT_TYPES: &[&str] = &[
    "s3:LifecycleExpiration:*",
    "s3:LifecycleExpiration:Delete",
    "s3:LifecycleExpiration:DeleteMarkerCreated",
    "s3:ObjectCreated:*",
    "s3:ObjectCreated:CompleteMultipartUpload",
    "s3:ObjectCreated:Copy",
    "s3:ObjectCreated:Post",
    "s3:ObjectCreated:Put",
    "s3:ObjectRemoved:*",
    "s3:ObjectRemoved:Delete",
    "s3:ObjectRemoved:DeleteMarkerCreated",
];

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Notifications {
    #[serde(rename = "@xmlns", skip_serializing)]
    _namespace: String,
    #[serde(rename = "TopicConfiguration")]
    topics: Vec<Rule>,
    #[serde(rename = "QueueConfiguration")]
    queues: Vec<Rule>,
    #[serde(rename = "CloudFunctionConfiguration")]
    functions: Vec<Rule>,
    #[serde(rename = "EventBridgeConfiguration")]
    event_bridge: Option<Enabled>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Enabled {}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Rule {
    pub(crate) id: String,
    #[serde(alias = "Topic", alias = "Queue", alias = "CloudFunction")]
    pub(crate) arn: String,
    #[serde(rename = "Event")]
    events: Vec<String>,
    filter: Filter,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Filter {
    #[serde(default, rename = "S3Key")]
    key: KeyFilter,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct KeyFilter {
    #[serde(default, rename = "FilterRule")]
    rules: Vec<FilterRule>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct FilterRule {
    name: String,
    value: String,
}

/// A condition of a configuration that an event does not meet.
pub(crate) struct Mismatch {
    /// `event`, `prefix` or `suffix`.
    pub(crate) field: &'static str,
    pub(crate) reason: String,
    /// Whether the condition was probably meant to match.
    pub(crate) is_close: bool,
}

impl Mismatch {
    /// `None` if the key has the prefix or suffix.
    fn for_key(field: &'static str, key: &str, affix: &str) -> Option<Self> {
        let is_prefix = field == "prefix";
        let has = |key: &str, affix: &str| {
            if is_prefix {
                key.starts_with(affix)
            } else {
                key.ends_with(affix)
            }
        };
        if has(key, affix) {
            return None;
        }
        let hint = if has(&key.to_lowercase(), &affix.to_lowercase()) {
            " Only the letter case differs: filters are case-sensitive."
        } else if affix.contains('*') {
            " Filters do not support wildcards."
        } else if is_prefix && has(key.trim_start_matches('/'), affix.trim_start_matches('/')) {
            " Only a leading slash differs."
        } else {
            ""
        };
        let verb = if is_prefix { "start" } else { "end" };
        Some(Self {
            field,
            reason: format!("The key does not {verb} with the {field} {affix:?}.{hint}"),
            is_close: !hint.is_empty(),
        })
    }
}

impl Notifications {
    /// Parses and validates the configuration of a bucket in `region`.
    pub(crate) fn parse(text: &str, region: &Region) -> Result<Self> {
        let mut parsed: Self = xml::parse(text, ROOT)?;
        for (element, service, rules) in parsed.groups() {
            for rule in rules {
                rule.check_arn(element, service, region)?;
            }
        }
        for rule in parsed
            .topics
            .iter_mut()
            .chain(&mut parsed.queues)
            .chain(&mut parsed.functions)
        {
            rule.normalize()?;
        }
        let rules: Vec<_> = parsed.rules().collect();
        if rules.len() > RULES_MAX {
            return Err(Code::InvalidArgument.error(format!(
                "A bucket can have at most {RULES_MAX} notification configurations."
            )));
        }
        for (index, rule) in rules.iter().enumerate() {
            if rules[..index].iter().any(|other| other.id == rule.id) {
                return Err(Code::InvalidArgument
                    .error("Same ID used for multiple configurations. IDs must be unique."));
            }
            if rules[..index].iter().any(|other| other.overlaps(rule)) {
                return Err(Code::InvalidArgument.error("Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if the prefixes are overlapping for the same event type."));
            }
        }
        Ok(parsed)
    }

    /// The XML element, the service and the rules of each kind of destination.
    fn groups(&self) -> [(&'static str, &'static str, &[Rule]); 3] {
        [
            ("Topic", "sns", &self.topics),
            ("Queue", "sqs", &self.queues),
            ("CloudFunction", "lambda", &self.functions),
        ]
    }

    pub(crate) fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.topics
            .iter()
            .chain(&self.queues)
            .chain(&self.functions)
    }

    pub(crate) const fn uses_event_bridge(&self) -> bool {
        self.event_bridge.is_some()
    }

    pub(crate) fn write(&self, out: &mut XmlWriter<'_>) {
        for (element, _, rules) in self.groups() {
            for rule in rules {
                rule.write(element, out);
            }
        }
        if self.uses_event_bridge() {
            xml::element(out, "EventBridgeConfiguration", &[]);
        }
    }
}

/// Whether an event type, which can end in a wildcard, includes another.
fn includes(pattern: &str, name: &str) -> bool {
    pattern == name
        || pattern
            .strip_suffix('*')
            .is_some_and(|family| name.starts_with(family))
}

impl Rule {
    fn check_arn(&self, element: &str, service: &str, region: &Region) -> Result<()> {
        let message = match Arn::parse(&self.arn).filter(|arn| {
            arn.service == service && arn.text.bytes().all(|byte| byte.is_ascii_graphic())
        }) {
            None => "The ARN could not be parsed",
            Some(arn) if arn.region != *region => {
                "The notification destination service region is not valid for the bucket location constraint"
            }
            Some(arn) if arn.resource.ends_with(".fifo") => {
                "FIFO queues and topics are not supported as destinations"
            }
            Some(_) => return Ok(()),
        };
        Err(Code::InvalidArgument.with(
            message,
            &[("ArgumentName", element), ("ArgumentValue", &self.arn)],
        ))
    }

    fn normalize(&mut self) -> Result<()> {
        if self.id.is_empty() {
            self.id = random::uuid().text().to_string();
        }
        if self.id.len().max(self.arn.len()) > NAME_BYTES_MAX {
            return Err(Code::InvalidArgument.error(format!(
                "An ID or ARN can have at most {NAME_BYTES_MAX} bytes."
            )));
        }
        if self.events.is_empty() {
            return Err(xml::malformed("a configuration needs an Event"));
        }
        if let Some(name) = self
            .events
            .iter()
            .find(|name| !EVENT_TYPES.contains(&name.as_str()))
        {
            return Err(unsupported(&format!("the event type {name}")).into());
        }
        let mut unused = vec!["Prefix", "Suffix"];
        for rule in &mut self.filter.key.rules {
            let index = unused
                .iter()
                .position(|name| name.eq_ignore_ascii_case(&rule.name));
            let index = index.ok_or_else(|| Code::InvalidArgument.error("filter rule name must be either prefix or suffix, and each can occur only once"))?;
            unused.remove(index).clone_into(&mut rule.name);
        }
        Ok(())
    }

    fn affixes(&self) -> [&str; 2] {
        ["Prefix", "Suffix"].map(|name| {
            self.filter
                .key
                .rules
                .iter()
                .find(|rule| rule.name == name)
                .map_or("", |rule| &rule.value)
        })
    }

    fn overlaps(&self, other: &Self) -> bool {
        let ([prefix, suffix], [other_prefix, other_suffix]) = (self.affixes(), other.affixes());
        (prefix.starts_with(other_prefix) || other_prefix.starts_with(prefix))
            && (suffix.ends_with(other_suffix) || other_suffix.ends_with(suffix))
            && self.events.iter().any(|a| {
                other
                    .events
                    .iter()
                    .any(|b| includes(a, b) || includes(b, a))
            })
    }

    /// Whether an event matches the rule. AWS expects URL-encoded key filters, but unencoded ones also match here.
    pub(crate) fn matches(&self, event: &Event) -> bool {
        let [prefix, suffix] = self.affixes();
        let matches = |key: &str| key.starts_with(prefix) && key.ends_with(suffix);
        self.has_type_of(event) && (matches(&event.key) || matches(&event.encoded_key()))
    }

    fn has_type_of(&self, event: &Event) -> bool {
        self.events
            .iter()
            .any(|pattern| includes(pattern.trim_start_matches("s3:"), event.kind.name()))
    }

    /// The conditions that an event does not meet. Empty if it [matches](Self::matches).
    pub(crate) fn mismatches(&self, event: &Event) -> Vec<Mismatch> {
        let of_type = (!self.has_type_of(event)).then(|| Mismatch {
            field: "event",
            reason: format!(
                "The event type s3:{} is not among {}.",
                event.kind.name(),
                self.events[..self.events.len().min(EVENT_TYPES.len())].join(", ")
            ),
            is_close: false,
        });
        let of_key = |key: &str| {
            let affixes = ["prefix", "suffix"].into_iter().zip(self.affixes());
            Vec::from_iter(
                affixes.filter_map(|(field, affix)| Mismatch::for_key(field, key, affix)),
            )
        };
        let of_key =
            std::cmp::min_by_key(of_key(&event.key), of_key(&event.encoded_key()), Vec::len);
        of_type.into_iter().chain(of_key).collect()
    }

    fn write(&self, element: &str, out: &mut XmlWriter<'_>) {
        let name = format!("{element}Configuration");
        out.open(&name);
        out.text_element("Id", &self.id);
        out.text_element(element, &self.arn);
        for event in &self.events {
            out.text_element("Event", event);
        }
        if !self.filter.key.rules.is_empty() {
            out.open("Filter");
            out.open("S3Key");
            for rule in &self.filter.key.rules {
                xml::element(
                    out,
                    "FilterRule",
                    &[("Name", &rule.name), ("Value", &rule.value)],
                );
            }
            out.close("S3Key");
            out.close("Filter");
        }
        out.close(&name);
    }
}
