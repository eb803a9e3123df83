//! Reads the `agent.json` of Amazon's agent, so that its users have to change the endpoint only.
//!
//! Sources: <https://docs.aws.amazon.com/streams/latest/dev/writing-with-agents.html>,
//! <https://docs.aws.amazon.com/firehose/latest/dev/agent-config-settings.html>. The defaults are Amazon's, and a
//! record includes the end of its line, as there. Settings that change what is delivered and are not supported here are
//! rejected; other unknown keys become notes.

use levada_client::Credentials;
use serde_json::{Map, Value};

use super::raw::{Patterns, RawConfig, RawFlow};
use super::{csv_conversion, log_pattern};
use crate::convert::Conversion;

const BUFFER_AGE_MS_DEFAULT: u64 = 60_000;
/// AWS's endpoints of Kinesis and Firehose begin with these; the region follows.
const HOST_PREFIXES: [&str; 2] = ["kinesis.", "firehose."];

/// Replaces comments (`//` and `/* */`), which Amazon's agent allows, by spaces. So errors keep their line and column.
pub(super) fn without_comments(text: &str) -> String {
    let mut stripped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['"', '/']) {
        stripped.push_str(&rest[..at]);
        rest = &rest[at..];
        let is_comment = rest.starts_with("//") || rest.starts_with("/*");
        let end = match rest.as_bytes() {
            [b'"', ..] => end_of_string(rest),
            [_, b'/', ..] => rest.find('\n').unwrap_or(rest.len()),
            [_, b'*', ..] => rest[2..].find("*/").map_or(rest.len(), |end| end + 4),
            _ => 1,
        };
        let (part, after) = rest.split_at(end);
        if is_comment {
            stripped.extend(part.chars().map(|c| if c == '\n' { c } else { ' ' }));
        } else {
            stripped.push_str(part);
        }
        rest = after;
    }
    stripped + rest
}

/// The end of the quoted string with which `text` begins.
fn end_of_string(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    });
    end.map_or(text.len(), |end| end + 2)
}

/// Reads an `agent.json` without comments.
pub(super) fn read(text: &str) -> Result<RawConfig, String> {
    let document: Value = serde_json::from_str(text).map_err(|e| e.to_string())?;
    let mut file = Keys::of(document, "the file")?;
    let mut notes = Vec::new();
    // The sample file of Amazon's agent sets both keys to empty strings.
    let mut endpoint = |key| Ok::<_, String>(file.text(key)?.filter(|text| !text.is_empty()));
    let endpoints = (
        endpoint("kinesis.endpoint")?,
        endpoint("firehose.endpoint")?,
    );
    let credentials = match (
        file.text("awsAccessKeyId")?,
        file.text("awsSecretAccessKey")?,
    ) {
        (Some(access_key), Some(secret_key)) => Some(Credentials {
            access_key,
            secret_key,
            session_token: None,
        }),
        _ => None,
    };
    if file.text("assumeRoleARN")?.is_some() {
        return Err(
            "assumeRoleARN is not supported; use an AWS profile that sets role_arn instead".into(),
        );
    }
    let state_dir = file.text("checkpointFile")?.map(|path| {
        // That file is the database of Amazon's agent, and is not touched.
        let directory = std::path::Path::new(&path).parent();
        directory.unwrap_or(".".as_ref()).join("levada-agent")
    });
    let mut flows = Vec::new();
    for (index, flow) in file.list("flows")?.into_iter().enumerate() {
        let name = format!("flow {}", index + 1);
        flows.push(read_flow(Keys::of(flow, &name)?, &mut notes)?);
    }
    file.report_unknown_keys(&mut notes);
    let endpoint = endpoint_of(endpoints, &flows)?;
    if endpoint.is_none() {
        notes.push(
            "neither kinesis.endpoint nor firehose.endpoint is set; unlike the Amazon Kinesis \
             Agent, this agent does not default to the AWS endpoints"
                .to_owned(),
        );
    }
    Ok(RawConfig {
        region: endpoint.as_deref().and_then(region_of),
        endpoint,
        state_dir,
        flows,
        credentials,
        notes,
        ..RawConfig::default()
    })
}

/// Selects the single endpoint: that of the service that the flows use, or else the other one.
fn endpoint_of(
    (kinesis, firehose): (Option<String>, Option<String>),
    flows: &[RawFlow],
) -> Result<Option<String>, String> {
    let has_streams = flows.iter().any(|flow| flow.stream.is_some());
    let has_deliveries = flows.iter().any(|flow| flow.delivery_stream.is_some());
    let are_both = has_streams && has_deliveries && kinesis.is_some() && firehose.is_some();
    if are_both && kinesis != firehose {
        return Err(
            "kinesis.endpoint and firehose.endpoint differ, but an agent supports only one \
             endpoint; use the same URL for both, or run two agents"
                .to_owned(),
        );
    }
    let endpoint = if has_deliveries {
        firehose.or(kinesis)
    } else {
        kinesis.or(firehose)
    };
    Ok(endpoint.map(|endpoint| {
        if endpoint.contains("://") {
            endpoint
        } else {
            format!("https://{endpoint}")
        }
    }))
}

fn read_flow(mut flow: Keys, notes: &mut Vec<String>) -> Result<RawFlow, String> {
    let start = match flow.text("initialPosition")?.as_deref() {
        None | Some("END_OF_FILE") => "end",
        Some("START_OF_FILE") => "beginning",
        Some(other) => return Err(flow.unsupported("initialPosition", other)),
    };
    let key = match flow.text("partitionKeyOption")?.as_deref() {
        None | Some("RANDOM") => "random",
        Some("DETERMINISTIC") => "record",
        Some(other) => return Err(flow.unsupported("partitionKeyOption", other)),
    };
    let mut conversions = Vec::new();
    for option in flow.list("dataProcessingOptions")? {
        let context = format!("{}: dataProcessingOptions", flow.context);
        let mut option = Keys::of(option, &context)?;
        conversions.push(read_option(&mut option)?);
        option.report_unknown_keys(notes);
    }
    let skip_header_lines = flow.number("skipHeaderLines")?.unwrap_or(0);
    let stream = flow.text("kinesisStream")?;
    let written = RawFlow {
        files: Patterns::Several(flow.text("filePattern")?.into_iter().collect()),
        partition_key: stream.is_some().then(|| key.to_owned()),
        stream,
        delivery_stream: flow.text("deliveryStream")?,
        start: Some(start.to_owned()),
        // Amazon's agent matches the pattern at the beginning of a line only.
        multiline_start: flow
            .text("multiLineStartPattern")?
            .map(|pattern| format!(r"\A(?:{pattern})")),
        skip_header_lines: u32::try_from(skip_header_lines).unwrap_or(u32::MAX),
        keep_line_ends: true,
        conversions: Some(conversions),
        max_buffer_age_ms: Some(
            flow.number("maxBufferAgeMillis")?
                .unwrap_or(BUFFER_AGE_MS_DEFAULT),
        ),
        max_buffer_records: flow.number("maxBufferSizeRecords")?,
        max_buffer_bytes: flow.number("maxBufferSizeBytes")?,
        ..RawFlow::default()
    };
    flow.report_unknown_keys(notes);
    Ok(written)
}

fn read_option(option: &mut Keys) -> Result<Conversion, String> {
    let name = option.text("optionName")?.unwrap_or_default();
    let names = option.texts("customFieldNames")?;
    let made = match name.as_str() {
        "SINGLELINE" => Ok(Conversion::SingleLine),
        "CSVTOJSON" => {
            let delimiter = option.text("delimiter")?;
            let delimiter = delimiter.as_deref().map_or(",".to_owned(), unescaped);
            csv_conversion(names.unwrap_or_default(), &delimiter)
        }
        "LOGTOJSON" => {
            let format = match option.text("logFormat")?.as_deref() {
                Some("COMMONAPACHELOG") => Some("apache_common"),
                Some("COMBINEDAPACHELOG") => Some("apache_combined"),
                Some("APACHEERRORLOG") => Some("apache_error"),
                Some("SYSLOG" | "RFC3339SYSLOG") => Some("syslog"),
                Some(other) => return Err(option.unsupported("logFormat", other)),
                None => None,
            };
            log_pattern(format, option.text("matchPattern")?.as_deref(), names)
        }
        other => return Err(option.unsupported("optionName", other)),
    };
    made.map_err(|why| format!("{} {name}: {why}", option.context))
}

/// In an `agent.json` the delimiter is a regular expression. Only plain text and escaped characters are supported.
fn unescaped(delimiter: &str) -> String {
    let mut text = String::new();
    let mut chars = delimiter.chars();
    while let Some(c) = chars.next() {
        text.push(match c {
            '\\' => match chars.next() {
                Some('t') => '\t',
                Some(other) => other,
                None => '\\',
            },
            c => c,
        });
    }
    text
}

fn region_of(endpoint: &str) -> Option<String> {
    let url = url::Url::parse(endpoint).ok()?;
    let host = url.host_str()?;
    let mut prefixes = HOST_PREFIXES.iter();
    let host = prefixes.find_map(|prefix| host.strip_prefix(prefix))?;
    let (region, _) = host.split_once(".amazonaws.com")?;
    Some(region.to_owned())
}

/// The members of an object. Each is removed when it is read, so that unknown ones are left.
struct Keys {
    context: String,
    members: Map<String, Value>,
}

impl Keys {
    fn of(value: Value, context: &str) -> Result<Self, String> {
        match value {
            Value::Object(members) => Ok(Self {
                context: context.to_owned(),
                members,
            }),
            _ => Err(format!("{context} must be a JSON object")),
        }
    }

    fn text(&mut self, key: &str) -> Result<Option<String>, String> {
        match self.members.remove(key) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(other) => Err(self.unsupported(key, &other.to_string())),
        }
    }

    /// Reads a number, which may be written as a string.
    fn number(&mut self, key: &str) -> Result<Option<u64>, String> {
        let Some(value) = self.members.remove(key) else {
            return Ok(None);
        };
        let number = value
            .as_u64()
            .or_else(|| value.as_str().and_then(|text| text.parse().ok()));
        match number {
            Some(number) => Ok(Some(number)),
            None => Err(self.unsupported(key, &value.to_string())),
        }
    }

    fn list(&mut self, key: &str) -> Result<Vec<Value>, String> {
        match self.members.remove(key) {
            None | Some(Value::Null) => Ok(Vec::new()),
            Some(Value::Array(list)) => Ok(list),
            Some(other) => Err(self.unsupported(key, &other.to_string())),
        }
    }

    fn texts(&mut self, key: &str) -> Result<Option<Vec<String>>, String> {
        if !self.members.contains_key(key) {
            return Ok(None);
        }
        let texts = self.list(key)?.into_iter().map(|value| match value {
            Value::String(text) => Ok(text),
            other => Err(self.unsupported(key, &other.to_string())),
        });
        texts.collect::<Result<_, _>>().map(Some)
    }

    fn unsupported(&self, key: &str, value: &str) -> String {
        format!("{}: unsupported value for {key}: {value}", self.context)
    }

    /// Adds a note for each unknown key.
    fn report_unknown_keys(self, notes: &mut Vec<String>) {
        let context = &self.context;
        notes.extend(
            self.members
                .keys()
                .map(|key| format!("{context}: {key} is not supported and is ignored")),
        );
    }
}
