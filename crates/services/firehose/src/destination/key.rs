//! Object keys: a prefix with expressions such as `!{timestamp:yyyy/MM}`, followed by a unique name.
//!
//! Source: "Understand custom prefixes for Amazon S3 objects" in the Firehose developer guide.

use levada_host::random;
use levada_host::time_zones::Zone;

use super::time_pattern::{Time, TimePattern, time_in};
use crate::model::destination::ChannelSettings;
use crate::processors::partition::{FROM_FUNCTION, FROM_QUERY, has_partition_keys};
use crate::store::KeyForm;

/// AWS's limit for an evaluated prefix, not counting what Firehose appends to it.
const PREFIX_CHARS_MAX: usize = 512;
/// 2021-09-22T22:22:22.222Z, a Wednesday in September: the time with the longest formatted fields, for checking prefix
/// lengths.
const LONGEST_FORMATTED_TIME_MS: u64 = 1_632_349_342_222;

#[derive(Default)]
pub(crate) struct KeyTemplate {
    data: Prefix,
    errors: Prefix,
    extension: String,
    zone: Zone,
    /// Whether the template belongs to a Kinesis channel, whose keys end with only a UUID and the extension.
    is_channel: bool,
}

#[derive(Clone, Default)]
struct Prefix(Vec<Segment>);

#[derive(Clone)]
enum Segment {
    Text(String),
    Time(TimePattern),
    Random,
    ErrorType,
    /// A dynamic partition key's namespace and name. It remains a placeholder in the object key until the records are
    /// partitioned.
    PartitionKey(&'static str, String),
}

impl Prefix {
    /// Splits a template at each `!{...}`, and calls `expression` to parse the text between the braces.
    fn parse(
        mut rest: &str,
        expression: impl Fn(&str) -> Result<Segment, String>,
    ) -> Result<Self, String> {
        let mut segments = Vec::new();
        while let Some((text, tail)) = rest.split_once("!{") {
            let content;
            (content, rest) = tail
                .split_once('}')
                .ok_or_else(|| format!("The expression !{{{tail} has no closing brace."))?;
            segments.extend([Segment::Text(text.to_owned()), expression(content)?]);
        }
        segments.push(Segment::Text(rest.to_owned()));
        Ok(Self(segments))
    }

    const fn has_expressions(&self) -> bool {
        self.0.len() > 1
    }

    fn has(&self, predicate: fn(&Segment) -> bool) -> bool {
        self.0.iter().any(predicate)
    }

    fn evaluate(&self, error_type: &str, time: &Time) -> String {
        let segments = self.0.iter().map(|segment| match segment {
            Segment::Text(text) => text.clone(),
            Segment::Time(pattern) => pattern.format(time),
            Segment::Random => format!("{:011x}", rand::random::<u64>() >> 20),
            Segment::ErrorType => error_type.to_owned(),
            Segment::PartitionKey(namespace, name) => format!("!{{{namespace}:{name}}}"),
        });
        segments.collect()
    }
}

fn firehose_expression(expression: &str) -> Result<Segment, String> {
    match expression.split_once(':') {
        Some(("timestamp", pattern)) => TimePattern::parse(pattern).map(Segment::Time),
        Some(("firehose", "random-string")) => Ok(Segment::Random),
        Some(("firehose", "error-output-type")) => Ok(Segment::ErrorType),
        Some((FROM_QUERY, name)) => Ok(Segment::PartitionKey(FROM_QUERY, name.to_owned())),
        Some((FROM_FUNCTION, name)) => Ok(Segment::PartitionKey(FROM_FUNCTION, name.to_owned())),
        _ => Err(format!(
            "Unknown expression !{{{expression}}}. Use timestamp:PATTERN, firehose:random-string, firehose:error-output-type, {FROM_QUERY}:NAME or {FROM_FUNCTION}:NAME."
        )),
    }
}

/// The byte offset at which an evaluated prefix exceeds the limit. Keys with placeholders are checked for each record instead.
fn prefix_overflow_offset(prefix: &str) -> Option<usize> {
    let (offset, _) = prefix.char_indices().nth(PREFIX_CHARS_MAX)?;
    (!has_partition_keys(prefix)).then_some(offset)
}

/// Truncates a prefix to the length limit, because stored settings may predate [`KeyTemplate::validate`].
fn truncate_prefix(mut prefix: String) -> String {
    prefix.truncate(prefix_overflow_offset(&prefix).unwrap_or(prefix.len()));
    prefix
}

fn hour_folder(time: &Time) -> String {
    time.local.strftime("%Y/%m/%d/%H/").to_string()
}

fn object_name(stream: &str, version: u64, time: &Time) -> String {
    let time = time.local.strftime("%Y-%m-%d-%H-%M-%S");
    format!("{stream}-{version}-{time}-{}", random::uuid().text())
}

impl KeyTemplate {
    pub(crate) fn new(
        prefix: &str,
        error_prefix: Option<&str>,
        extension: &str,
        zone: Zone,
    ) -> Result<Self, String> {
        let is_error_type = |segment: &Segment| matches!(segment, Segment::ErrorType);
        let data = Prefix::parse(prefix, firehose_expression)?;
        let errors = Prefix::parse(error_prefix.unwrap_or(prefix), firehose_expression)?;
        if data.has(is_error_type) {
            return Err(
                "!{firehose:error-output-type} is allowed only in ErrorOutputPrefix.".into(),
            );
        }
        if data.has_expressions() && error_prefix.is_none() {
            return Err(
                "ErrorOutputPrefix must be specified when Prefix contains expressions.".into(),
            );
        }
        if errors.has(|segment| matches!(segment, Segment::PartitionKey(..))) {
            return Err(
                "Dynamic Partitioning Namespaces can't be part of an error prefix expression"
                    .into(),
            );
        }
        if errors.has_expressions() && !errors.has(is_error_type) {
            return Err(
                "An ErrorOutputPrefix with expressions must contain !{firehose:error-output-type}."
                    .into(),
            );
        }
        Ok(Self {
            data,
            errors,
            extension: extension.to_owned(),
            zone,
            is_channel: false,
        })
    }

    pub(crate) fn for_channel(
        template: &str,
        channel: &ChannelSettings,
        error_prefix: &str,
        extension: &str,
    ) -> Result<Self, String> {
        if template.starts_with('/') || template.ends_with('/') || template.contains("..") {
            return Err("OutputKeyTemplate must not start or end with a slash, or contain two dots in a row.".into());
        }
        let (template, extension) = template
            .strip_suffix("!{extension}")
            .map_or((template, ""), |rest| (rest, extension));
        // Stored templates may lack the last closing brace.
        let brace = if template.rfind("!{") > template.rfind('}') {
            "}"
        } else {
            ""
        };
        let data = Prefix::parse(&format!("{template}{brace}"), |variable| match variable {
            "channel-name" => Ok(Segment::Text(channel.channel_name.clone())),
            "channel-id" => Ok(Segment::Text(channel.channel_id.clone())),
            "stream-name" => Ok(Segment::Text(channel.stream_name.clone())),
            "yyyy" | "yy" | "MM" | "dd" | "HH" | "mm" => {
                TimePattern::parse(variable).map(Segment::Time)
            }
            _ => Err(format!(
                "OutputKeyTemplate has the unknown variable !{{{variable}}}."
            )),
        })?;
        if !data.has_expressions() {
            return Err(
                "OutputKeyTemplate must contain a variable such as !{channel-name}.".into(),
            );
        }
        Ok(Self {
            data,
            is_channel: true,
            ..Self::new(error_prefix, None, extension, Zone::default())?
        })
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let time = self.time(LONGEST_FORMATTED_TIME_MS);
        for (member, prefix) in [("Prefix", &self.data), ("ErrorOutputPrefix", &self.errors)] {
            if prefix_overflow_offset(&prefix.evaluate("processing-failed", &time)).is_some() {
                return Err(format!(
                    "{member} must have at most {PREFIX_CHARS_MAX} characters after it is evaluated."
                ));
            }
        }
        Ok(())
    }

    fn time(&self, at_ms: u64) -> Time {
        time_in(&self.zone, at_ms)
    }

    /// The namespaces and names of the prefix's partition keys.
    pub(crate) fn partition_keys(&self) -> impl Iterator<Item = (&'static str, &String)> {
        self.data.0.iter().filter_map(|segment| match segment {
            Segment::PartitionKey(namespace, name) => Some((*namespace, name)),
            _ => None,
        })
    }

    /// A new key for an object whose oldest record arrived at `at_ms`.
    pub(crate) fn data_key(&self, stream: &str, version: u64, at_ms: u64) -> String {
        let time = self.time(at_ms);
        let mut key = truncate_prefix(self.data.evaluate("", &time));
        if self.is_channel {
            return format!("{key}-{}{}", random::uuid().text(), self.extension);
        }
        if !self
            .data
            .has(|segment| matches!(segment, Segment::Time(_) | Segment::PartitionKey(..)))
        {
            key += &hour_folder(&time);
        }
        key + &object_name(stream, version, &time) + &self.extension
    }

    /// A new key for an object of the error output.
    pub(crate) fn error_key(
        &self,
        error_type: &str,
        stream: &str,
        version: u64,
        at_ms: u64,
    ) -> String {
        let time = self.time(at_ms);
        let mut key = truncate_prefix(self.errors.evaluate(error_type, &time));
        if !self.errors.has_expressions() {
            key += &format!("{error_type}/{}", hour_folder(&time));
        }
        key + &object_name(stream, version, &time)
    }

    /// The common prefix of all error keys.
    pub(crate) fn error_prefix(&self) -> String {
        let Some(Segment::Text(text)) = self.errors.0.first() else {
            return String::new();
        };
        // Append a dummy file name, so that normalization does not drop a trailing slash.
        let mut prefix = KeyForm::Minimal.apply(&format!("{text}x"));
        prefix.pop();
        prefix
    }
}

#[cfg(test)]
mod tests {
    use levada_host::time_zones::Database;

    use super::*;

    /// 2026-03-04T05:06:07.089Z
    const AT_MS: u64 = 1_772_600_767_089;

    fn evaluate(prefix: &str) -> String {
        let template = KeyTemplate::new(prefix, Some("e/"), ".gz", Zone::default()).unwrap();
        let key = template.data_key("clicks", 3, AT_MS);
        let (prefix, name) = key.split_once("clicks-3-2026-03-04-05-06-07-").unwrap();
        assert_eq!(name.len(), 36 + 3, "{name}");
        prefix.to_owned()
    }

    #[test]
    fn hour_folder_is_appended_unless_prefix_has_timestamp() {
        for prefix in ["", "logs", "logs/", &"x".repeat(PREFIX_CHARS_MAX)] {
            assert_eq!(evaluate(prefix), format!("{prefix}2026/03/04/05/"));
        }
        assert_eq!(evaluate("y=!{timestamp:yyyy}/!{timestamp:MM}"), "y=2026/03");
    }

    #[test]
    fn each_random_string_expression_gets_a_new_value() {
        let prefix = evaluate("!{firehose:random-string}/!{firehose:random-string}/");
        assert_ne!(prefix[..11], prefix[12..23]);
        assert_eq!(&prefix[23..], "/2026/03/04/05/");
    }

    #[test]
    fn time_zone_applies_to_key_prefix_and_object_name() {
        for (zone, days_later, expected) in [
            ("Asia/Kolkata", 0, "2026/03/04/10/s-1-2026-03-04-10-36-07-"),
            ("US/Pacific", 0, "2026/03/03/21/s-1-2026-03-03-21-06-07-"),
            (
                "America/Vancouver",
                303,
                "2026/12/31/22/s-1-2026-12-31-22-06-07-",
            ),
            ("Europe/Rome", 90, "2026/06/02/07/s-1-2026-06-02-07-06-07-"),
        ] {
            let zone = Database::embedded().get(zone).unwrap();
            let template = KeyTemplate::new("", None, "", zone).unwrap();
            let key = template.data_key("s", 1, AT_MS + days_later * 86_400_000);
            assert!(key.starts_with(expected), "{key}");
        }
    }

    #[test]
    fn error_keys_contain_the_error_type() {
        for (error_prefix, expected) in [
            (None, "logs/failed/2026/03/04/05/s-1-"),
            (Some("bad/"), "bad/failed/2026/03/04/05/s-1-"),
            (Some("e/!{firehose:error-output-type}/"), "e/failed/s-1-"),
        ] {
            let template = KeyTemplate::new("logs/", error_prefix, ".gz", Zone::default()).unwrap();
            let key = template.error_key("failed", "s", 1, AT_MS);
            assert!(key.starts_with(expected) && !key.ends_with(".gz"), "{key}");
        }
    }

    #[test]
    fn channel_key_template_expands_only_if_valid() {
        let channel = ChannelSettings {
            stream_name: "views".to_owned(),
            ..Default::default()
        };
        let parse = |template| KeyTemplate::for_channel(template, &channel, "", ".zst");
        let key = |template| parse(template).unwrap().data_key("s", 1, AT_MS);
        assert!(key("a/!{stream-name}/!{yy}").starts_with("a/views/26-"));
        assert!(key("!{yy}!{extension}").ends_with(".zst") && !key("!{yy}").ends_with(".zst"));
        for invalid in ["no-variable", "/!{yyyy}", "a/../!{yyyy}", "!{year}"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }
}
