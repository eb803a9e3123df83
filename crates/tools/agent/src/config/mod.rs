//! The agent's configuration: a TOML file, or the `agent.json` of Amazon's agent. Both are parsed into one raw form and
//! validated by the same code, so `levada agent check` reports the same errors as `levada agent`.
//!
//! `docs/guides/agent.md` describes every key.

mod amazon;
#[doc(hidden)]
pub mod fuzzing;
mod raw;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use levada_client::{Client, Options, Settings};
use levada_types::read_text_from;
use regex::bytes::Regex;
use thiserror::Error;
use url::{Position, Url};

use crate::convert::{Conversion, Csv, LogFormat, LogPattern};
use crate::glob::Glob;
use crate::limits;
use crate::split::Splitter;
use raw::{CsvTable, LogTable, RawConfig, RawFlow};

const NO_KEYS: &str = "no credentials found; set AWS_PROFILE, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
     credentials_file";
const STATE_DIR_DEFAULT: &str = "./levada-agent";
/// Maximum size of a configuration file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// What is wrong with a configuration.
#[derive(Debug, Error)]
#[error("{path}: {why}")]
pub struct ConfigError {
    /// The file.
    path: PathBuf,
    /// What is wrong, and what was expected.
    why: String,
}

/// An agent's configuration, complete and checked.
#[derive(Clone, Debug)]
pub struct Config {
    pub(crate) client: Client,
    /// The access key or the profile.
    identity: String,
    pub(crate) state_dir: PathBuf,
    pub(crate) poll: Duration,
    pub(crate) flows: Vec<FlowConfig>,
    /// Settings that are ignored.
    pub(crate) notes: Vec<String>,
}

/// One flow: its files, their target, and how they become records.
#[derive(Clone, Debug)]
pub(crate) struct FlowConfig {
    /// The name of its checkpoint.
    pub(crate) name: String,
    /// How the log names the flow.
    pub(crate) title: String,
    pub(crate) files: Vec<Glob>,
    pub(crate) target: Target,
    pub(crate) key: KeyRule,
    /// On the flow's first run, existing files are read from their end.
    pub(crate) starts_at_end: bool,
    pub(crate) splitter: Splitter,
    pub(crate) includes_line_ends: bool,
    pub(crate) skip_header_lines: u32,
    pub(crate) conversions: Vec<Conversion>,
    pub(crate) buffer: BufferBounds,
    pub(crate) torn_line_wait: Duration,
    pub(crate) multiline_wait: Duration,
}

/// Where records go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// A stream's name.
    Stream(String),
    /// A queue's name or URL.
    Queue(String),
    /// A delivery stream's name.
    DeliveryStream(String),
}

impl Target {
    /// Whether the target is a FIFO queue.
    pub(crate) fn is_fifo(&self) -> bool {
        matches!(self, Self::Queue(queue) if queue.ends_with(".fifo"))
    }
}

/// How a record's partition key or message group is chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyRule {
    /// No key, for standard queues.
    Absent,
    /// A random one for each record.
    Random,
    /// The file's path, or a hash of it.
    File,
    /// A hash of the record.
    Record,
    /// A field of the record, which is a JSON object. Falls back to `File` if the field is missing.
    Field(String),
}

/// The limits at which a batch is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BufferBounds {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
    pub(crate) age: Duration,
}

impl Config {
    /// Loads a configuration file. `state_dir` overrides that of the file, `variable` looks up environment variables.
    pub fn load(
        path: &Path,
        state_dir: Option<PathBuf>,
        flags: Options,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        let wrong = |why: String| ConfigError {
            path: path.to_owned(),
            why,
        };
        let text = read(path).map_err(wrong)?;
        let mut written = parse(&text).map_err(wrong)?;
        written.state_dir = state_dir.or(written.state_dir);
        for path in [&mut written.state_dir, &mut written.credentials_file]
            .into_iter()
            .flatten()
        {
            *path = levada_client::expand_home(path)
                .map_err(|expected| wrong(format!("{}: expected {expected}", path.display())))?;
        }
        let set = |name: &str| variable(name).filter(|value| !value.is_empty());
        checked(written, flags, set).map_err(wrong)
    }

    /// Describes the endpoint, the access key, and how many files currently match.
    pub fn describe(&self) -> String {
        let mut text = format!(
            "sending to {} in {}, with the {}\nstate directory: {}\n",
            self.client.endpoint(),
            self.client.region(),
            self.identity,
            self.state_dir.display()
        );
        for flow in &self.flows {
            let mut found = Vec::new();
            let mut problems = Vec::new();
            for glob in &flow.files {
                glob.find(&mut found, &mut |path, e| {
                    problems.push(format!("{}: {e}", path.display()));
                });
            }
            let _ = writeln!(text, "{}: {} matching files", flow.title, found.len());
            for problem in problems {
                let _ = writeln!(text, "  cannot read {problem}");
            }
        }
        for note in &self.notes {
            let _ = writeln!(text, "note: {note}");
        }
        text
    }
}

fn read(path: &Path) -> Result<String, String> {
    std::fs::File::open(path)
        .and_then(|file| read_text_from(file, FILE_BYTES_MAX))
        .map_err(|e| e.to_string())
}

fn parse(text: &str) -> Result<RawConfig, String> {
    let json = amazon::without_comments(text);
    if json.trim_start().starts_with('{') {
        amazon::read(&json)
    } else {
        toml::from_str(text).map_err(|e| e.to_string())
    }
}

/// Resolves the endpoint, region and credentials. The file's settings act as flags.
fn settings(
    written: &RawConfig,
    flags: Options,
    set: &dyn Fn(&str) -> Option<String>,
) -> Result<Settings, String> {
    let options = Options {
        endpoint: written.endpoint.as_deref().map(endpoint).transpose()?,
        region: written.region.clone(),
        credentials: written.credentials.clone(),
        credentials_file: written.credentials_file.clone(),
        ..flags
    };
    if options.credentials.is_none()
        && options.credentials_file.is_none()
        && options.profile.is_none()
    {
        let (id, secret) = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
        match (set(id), set(secret)) {
            (Some(_), None) => return Err(format!("{id} is set, but {secret} is not; set both")),
            (None, Some(_)) => return Err(format!("{secret} is set, but {id} is not; set both")),
            _ => {}
        }
    }
    let settings = Settings::resolve(options, set).map_err(|e| e.to_string())?;
    let region = &settings.region;
    let is_region = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if region.is_empty() || !region.chars().all(is_region) {
        return Err(format!(
            "invalid region {region:?}: expected a name such as us-east-1"
        ));
    }
    Ok(settings)
}

fn checked(
    written: RawConfig,
    flags: Options,
    set: impl Fn(&str) -> Option<String>,
) -> Result<Config, String> {
    let settings = settings(&written, flags, &set)?;
    let client = Client::new(&settings).map_err(|e| e.to_string())?;
    let identity = settings
        .identity
        .ok_or_else(|| settings.warning.as_deref().unwrap_or(NO_KEYS).to_owned())?;
    let poll = millis(
        "poll_interval_ms",
        written.poll_interval_ms,
        limits::POLL_DEFAULT,
        limits::POLL_MIN,
        limits::POLL_MAX,
    )?;
    if written.flows.is_empty() || written.flows.len() > limits::FLOWS_MAX {
        return Err(format!(
            "the configuration has {} flows, but must have 1 to {}; define each in a [[flows]] \
             section with `files` and a `stream`, `queue` or `delivery_stream`",
            written.flows.len(),
            limits::FLOWS_MAX
        ));
    }
    let mut flows: Vec<FlowConfig> = Vec::new();
    for (index, flow) in written.flows.into_iter().enumerate() {
        let flow = checked_flow(flow).map_err(|why| format!("flow {}: {why}", index + 1))?;
        if flows.iter().any(|other| other.name == flow.name) {
            return Err(format!("two flows send {}; remove one of them", flow.title));
        }
        flows.push(flow);
    }
    let state_dir = written
        .state_dir
        .unwrap_or_else(|| STATE_DIR_DEFAULT.into());
    Ok(Config {
        client: client.with_read_timeout(limits::REQUEST_TIMEOUT),
        identity,
        state_dir: std::path::absolute(state_dir).map_err(|e| format!("state_dir: {e}"))?,
        poll,
        flows,
        notes: written.notes.into_iter().chain(settings.warning).collect(),
    })
}

fn endpoint(text: &str) -> Result<String, String> {
    let text = text.trim_end_matches('/');
    let is_bare =
        |url: Url| matches!(url.scheme(), "http" | "https") && url[Position::BeforePath..] == *"/";
    if text.contains('@') || !text.contains("://") || !Url::parse(text).is_ok_and(is_bare) {
        // Do not echo an endpoint that contains a password.
        let shown = if text.contains('@') {
            "the value"
        } else {
            text
        };
        return Err(format!(
            "endpoint: {shown} is invalid; expected a URL such as http://127.0.0.1:4566, without \
             a path or a password"
        ));
    }
    Ok(text.to_owned())
}

fn checked_flow(flow: RawFlow) -> Result<FlowConfig, String> {
    let target = target(flow.stream, flow.queue, flow.delivery_stream)?;
    let key = key_rule(flow.partition_key.as_deref(), flow.partition_field, &target)?;
    let patterns = flow.files.list();
    if patterns.is_empty() {
        return Err("`files` must contain at least one file pattern".to_owned());
    }
    let files: Vec<Glob> = patterns
        .iter()
        .map(|pattern| Glob::new(pattern))
        .collect::<Result<_, _>>()
        .map_err(|why| format!("files: {why}"))?;
    let starts_at_end = match flow.start.as_deref() {
        None | Some("beginning") => false,
        Some("end") => true,
        Some(other) => {
            return Err(format!(
                "invalid start = {other:?}: expected \"beginning\" or \"end\""
            ));
        }
    };
    let start = flow.multiline_start.map(|pattern| {
        Regex::new(&pattern).map_err(|e| {
            format!("multiline_start: {pattern:?} is not a valid regular expression: {e}")
        })
    });
    let record_bytes_max = match target {
        Target::Stream(_) => limits::STREAM_RECORD_BYTES_MAX,
        Target::Queue(_) => limits::QUEUE_RECORD_BYTES_MAX,
        Target::DeliveryStream(_) => limits::DELIVERED_RECORD_BYTES_MAX,
    };
    let wait =
        |name, value, default| millis(name, value, default, Duration::ZERO, limits::LINE_WAIT_MAX);
    let title = flow_title(&files, &target);
    Ok(FlowConfig {
        name: name(&title, &target),
        title,
        starts_at_end,
        splitter: Splitter {
            start: start.transpose()?,
            record_bytes_max: within(
                "max_record_bytes",
                flow.max_record_bytes,
                limits::RECORD_BYTES_DEFAULT,
                // The longest UTF-8 character: a record is never split within one.
                4,
                record_bytes_max,
            )?,
        },
        includes_line_ends: flow.keep_line_ends,
        skip_header_lines: flow.skip_header_lines,
        conversions: match flow.conversions {
            Some(conversions) => conversions,
            None => conversions(flow.single_line, flow.csv_to_json, flow.log_to_json)?,
        },
        buffer: BufferBounds {
            records: within(
                "max_buffer_records",
                flow.max_buffer_records,
                limits::BUFFER_RECORDS_MAX,
                1,
                limits::BUFFER_RECORDS_MAX,
            )?,
            bytes: within(
                "max_buffer_bytes",
                flow.max_buffer_bytes,
                limits::BUFFER_BYTES_MAX,
                1,
                limits::BUFFER_BYTES_MAX,
            )?,
            age: millis(
                "max_buffer_age_ms",
                flow.max_buffer_age_ms,
                limits::BUFFER_AGE_DEFAULT,
                Duration::ZERO,
                limits::BUFFER_AGE_MAX,
            )?,
        },
        torn_line_wait: wait(
            "torn_line_wait_ms",
            flow.torn_line_wait_ms,
            limits::TORN_LINE_WAIT_DEFAULT,
        )?,
        multiline_wait: wait(
            "multiline_wait_ms",
            flow.multiline_wait_ms,
            limits::MULTILINE_WAIT_DEFAULT,
        )?,
        files,
        target,
        key,
    })
}

fn target(
    stream: Option<String>,
    queue: Option<String>,
    delivery_stream: Option<String>,
) -> Result<Target, String> {
    let is_named = |text: &str| {
        let is_part = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        !text.is_empty() && text.chars().all(is_part)
    };
    match (stream, queue, delivery_stream) {
        (Some(stream), None, None) if is_named(&stream) => Ok(Target::Stream(stream)),
        (None, Some(queue), None) if queue.contains("://") || is_named(&queue) => {
            Ok(Target::Queue(queue))
        }
        (None, None, Some(stream)) if is_named(&stream) => Ok(Target::DeliveryStream(stream)),
        (Some(stream), None, None) => {
            Err(format!("stream = {stream:?} is not a valid stream name"))
        }
        (None, Some(queue), None) => Err(format!(
            "queue = {queue:?} is not a valid queue name or URL"
        )),
        (None, None, Some(stream)) => Err(format!(
            "delivery_stream = {stream:?} is not a valid delivery stream name"
        )),
        _ => Err(
            "specify exactly one destination: `stream`, `queue` or `delivery_stream`".to_owned(),
        ),
    }
}

fn key_rule(rule: Option<&str>, field: Option<String>, target: &Target) -> Result<KeyRule, String> {
    let is_queue = matches!(target, Target::Queue(_));
    let rule = match (rule, field) {
        (Some("field"), Some(field)) => KeyRule::Field(field),
        (Some("field"), None) => {
            return Err(
                "partition_key = \"field\" requires partition_field, the name of the JSON field \
                 to use as the key"
                    .into(),
            );
        }
        (_, Some(_)) => return Err("partition_field requires partition_key = \"field\"".into()),
        (Some("random"), None) => KeyRule::Random,
        (Some("file"), None) => KeyRule::File,
        (Some("record"), None) => KeyRule::Record,
        (None, None) if target.is_fifo() => KeyRule::File,
        (None, None) if !matches!(target, Target::Stream(_)) => KeyRule::Absent,
        (None, None) => KeyRule::Random,
        (Some(other), None) => {
            return Err(format!(
                "invalid partition_key = {other:?}: expected \"random\", \"file\", \"record\" or \
                 \"field\""
            ));
        }
    };
    if is_queue && rule == KeyRule::Random {
        return Err(
            "partition_key = \"random\" cannot be used with a queue, because every message would \
             be in a separate message group; use \"file\", \"record\" or \"field\""
                .into(),
        );
    }
    Ok(rule)
}

fn conversions(
    single_line: bool,
    csv: Option<CsvTable>,
    log: Option<LogTable>,
) -> Result<Vec<Conversion>, String> {
    let mut conversions = Vec::new();
    if single_line {
        conversions.push(Conversion::SingleLine);
    }
    match (csv, log) {
        (Some(_), Some(_)) => {
            return Err("csv_to_json and log_to_json cannot be used together".to_owned());
        }
        (Some(table), None) => conversions.push(csv_conversion(table.names, &table.delimiter)?),
        (None, Some(table)) => {
            let format = table.format.as_deref();
            let pattern = log_pattern(format, table.pattern.as_deref(), table.names);
            conversions.push(pattern.map_err(|why| format!("log_to_json: {why}"))?);
        }
        (None, None) => {}
    }
    Ok(conversions)
}

fn csv_conversion(names: Vec<String>, delimiter: &str) -> Result<Conversion, String> {
    if names.is_empty() || delimiter.is_empty() {
        return Err(
            "csv_to_json requires at least one column in `names` and a non-empty `delimiter`"
                .to_owned(),
        );
    }
    Ok(Conversion::Csv(Csv::new(names, delimiter)))
}

fn log_pattern(
    format: Option<&str>,
    pattern: Option<&str>,
    names: Option<Vec<String>>,
) -> Result<Conversion, String> {
    let format = match (format, pattern) {
        (_, Some(pattern)) => return LogPattern::new(pattern, names).map(Conversion::Log),
        (Some("apache_common"), None) => LogFormat::ApacheCommon,
        (Some("apache_combined"), None) => LogFormat::ApacheCombined,
        (Some("apache_error"), None) => LogFormat::ApacheError,
        (Some("syslog"), None) => LogFormat::Syslog,
        _ => {
            return Err(
                "specify either a log format (\"apache_common\", \"apache_combined\", \
                 \"apache_error\" or \"syslog\") or a pattern"
                    .to_owned(),
            );
        }
    };
    LogPattern::of(format, names).map(Conversion::Log)
}

fn flow_title(files: &[Glob], target: &Target) -> String {
    let files: Vec<&str> = files.iter().map(Glob::text).collect();
    let target = match target {
        Target::Stream(stream) => format!("stream {stream}"),
        Target::Queue(queue) => format!("queue {queue}"),
        Target::DeliveryStream(stream) => format!("delivery stream {stream}"),
    };
    format!("{} to {target}", files.join(", "))
}

/// The name of a flow's checkpoint. It depends on files and target only, so that other settings can be changed.
fn name(title: &str, target: &Target) -> String {
    let (kind, target) = match target {
        Target::Stream(stream) => ("stream", stream),
        Target::Queue(queue) => ("queue", queue),
        Target::DeliveryStream(stream) => ("delivery-stream", stream),
    };
    let target = target.rsplit('/').next().unwrap_or_default();
    let target: String = target.chars().take(80).collect();
    format!("{kind}-{target}-{:08x}", crc32c::crc32c(title.as_bytes()))
}

fn within(
    name: &str,
    value: Option<u64>,
    default: usize,
    min: usize,
    max: usize,
) -> Result<usize, String> {
    let Some(value) = value else {
        return Ok(default.min(max));
    };
    match usize::try_from(value) {
        Ok(value) if (min..=max).contains(&value) => Ok(value),
        _ => Err(format!(
            "{name} = {value} is out of range: expected {min} to {max}"
        )),
    }
}

fn millis(
    name: &str,
    value: Option<u64>,
    default: Duration,
    min: Duration,
    max: Duration,
) -> Result<Duration, String> {
    let Some(value) = value else {
        return Ok(default);
    };
    let duration = Duration::from_millis(value);
    if (min..=max).contains(&duration) {
        return Ok(duration);
    }
    Err(format!(
        "{name} = {value} is out of range: expected {} to {}",
        min.as_millis(),
        max.as_millis()
    ))
}
