//! The history of a message, and the settings that control it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How much attention a step needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Normal,
    Warning,
    Error,
}

macro_rules! step_kinds {
    ($($kind:ident $label:literal $level:ident,)*) => {
        /// What happened in a step. Peers exchange the discriminants, so add new kinds at the end.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum StepKind {
            $($kind,)*
            /// A kind from a newer version.
            #[default]
            #[serde(other)]
            Unknown,
        }

        impl StepKind {
            /// The kind with this discriminant.
            pub fn from_number(number: u32) -> Self {
                [$(Self::$kind,)*].get(number as usize).copied().unwrap_or_default()
            }

            /// The name in a timeline.
            pub const fn label(self) -> &'static str {
                match self {
                    $(Self::$kind => $label,)*
                    Self::Unknown => "unknown",
                }
            }

            pub const fn level(self) -> Level {
                match self {
                    $(Self::$kind => Level::$level,)*
                    Self::Unknown => Level::Normal,
                }
            }
        }
    };
}

step_kinds! {
    Accepted "accepted" Normal,
    Deduplicated "deduplicated" Warning,
    Matched "matched" Normal,
    FilteredOut "filtered out" Warning,
    Unmatched "unmatched" Warning,
    Queued "queued for delivery" Normal,
    Delivered "delivered" Normal,
    Denied "denied" Error,
    Failed "failed" Error,
    Received "received" Normal,
    VisibilityChanged "visibility changed" Normal,
    Returned "returned" Warning,
    Invoked "invoked" Normal,
    Handled "handled" Normal,
    HandlerError "handler error" Error,
    DeadLettered "dead-lettered" Error,
    Redriven "redriven" Normal,
    Deleted "deleted" Normal,
    Expired "expired" Error,
    Purged "purged" Warning,
    Dropped "dropped" Error,
    Omitted "steps omitted" Warning,
    Waiting "waiting" Normal,
    Delayed "delayed" Normal,
    InFlight "in flight" Normal,
    Blocked "blocked" Warning,
    Skipped "skipped" Warning,
}

impl StepKind {
    /// Whether the step is the final outcome of a message in a resource.
    pub const fn is_outcome(self) -> bool {
        matches!(
            self,
            Self::Deduplicated
                | Self::Unmatched
                | Self::Delivered
                | Self::Handled
                | Self::DeadLettered
                | Self::Redriven
                | Self::Deleted
                | Self::Expired
                | Self::Purged
                | Self::Dropped
        )
    }

    /// Whether the step marks its trace as failed.
    pub const fn is_failure(self) -> bool {
        matches!(self.level(), Level::Error)
    }
}

/// The largest `count` of `trace/recent`.
pub const LISTED_MAX: usize = 200;

/// `trace/recent`. The most recently active trace comes first. The notes say why traces may be missing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceList {
    pub account: String,
    pub at_ms: u64,
    /// The requested ARN or name, or empty for the whole account.
    pub resource: String,
    pub failed_only: bool,
    pub traces: Vec<TraceSummary>,
    /// Whether older traces exist.
    pub has_more: bool,
    pub notes: Vec<Note>,
}

/// A trace in a list. In the list of a resource, `last` and `failure` are steps of that resource or of those after it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceSummary {
    /// The ID that the sender received or, if that is unknown, the trace ID.
    pub id: String,
    pub trace_id: String,
    pub first: TraceStep,
    pub last: TraceStep,
    /// The latest error, even if a retry has succeeded since.
    pub failure: Option<TraceStep>,
}

/// Whether a text can be a message, record, request or trace ID.
pub fn is_id(text: &str) -> bool {
    text.chars().filter(char::is_ascii_hexdigit).count() >= 32 && !is_address(text)
}

/// Whether a text is an ARN or a URL.
pub fn is_address(text: &str) -> bool {
    let text = unquoted(text);
    text.starts_with("arn:") || text.contains("://")
}

/// Strips the quotes and punctuation around a value that was copied from JSON.
pub fn unquoted(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ',' | '\u{feff}'))
}

/// `trace/show`. The steps are in depth-first order. The notes say why steps may be missing, or why there are none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Trace {
    pub id: String,
    pub account: String,
    pub at_ms: u64,
    pub steps: Vec<TraceStep>,
    pub notes: Vec<Note>,
}

impl Trace {
    /// The time of the earliest step.
    pub fn start_ms(&self) -> Option<u64> {
        self.steps.iter().map(|step| step.at_ms).min()
    }
}

/// One step, or several repetitions of it. Repetitions have the time of the first one, and the other values of the last
/// one. Text fields that do not apply are empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceStep {
    pub kind: StepKind,
    /// The number of its ancestors in the tree.
    pub depth: usize,
    pub at_ms: u64,
    pub duration_ms: u64,
    /// How often it happened.
    pub count: u64,
    /// The time of the last repetition.
    pub last_at_ms: Option<u64>,
    /// The ARN of the resource that acted.
    pub resource: String,
    /// The ARN or address of the destination.
    pub target: String,
    /// The message ID, event ID, sequence number or request ID that applies from this step on.
    pub id: String,
    pub detail: String,
    /// The field that a filter rejected.
    pub field: String,
    /// The log group in which `id` identifies an invocation.
    pub log_group: String,
    /// The end of a visibility timeout or delay.
    pub visible_at_ms: Option<u64>,
    /// The FIFO group that `queues/release-messages` would unblock.
    pub blocked_group: String,
    /// The node that recorded it. Empty for a step that was derived from the current state.
    pub node: String,
    pub trace_id: String,
    pub span_id: String,
}

impl TraceStep {
    /// Whether it describes the present, and not an event.
    pub const fn is_current(&self) -> bool {
        matches!(
            self.kind,
            StepKind::Waiting | StepKind::Delayed | StepKind::InFlight | StepKind::Blocked
        )
    }

    /// Whether its ID can differ from that of its parent.
    pub const fn introduces_id(&self) -> bool {
        !self.id.is_empty() && self.log_group.is_empty() && !matches!(self.kind, StepKind::Received)
    }

    /// When it last happened.
    pub fn latest_ms(&self) -> u64 {
        self.last_at_ms.unwrap_or(self.at_ms)
    }

    /// The count and the period of a repeated step, relative to `start_ms`.
    pub fn repetitions(&self, start_ms: u64) -> Option<String> {
        let last = duration(self.last_at_ms?.saturating_sub(start_ms));
        Some(format!(
            "{} times, first at {}, last at +{last}",
            self.count,
            self.offset(start_ms)
        ))
    }

    /// The time since `start_ms`, as a timeline shows it.
    pub fn offset(&self, start_ms: u64) -> String {
        if self.is_current() {
            "now".to_owned()
        } else {
            format!("+{}", duration(self.at_ms.saturating_sub(start_ms)))
        }
    }
}

/// A duration in the unit that suits its size.
pub fn duration(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..120_000 => format!("{} s", (ms / 100) as f64 / 10.0),
        120_000..7_200_000 => format!("{} min", (ms + 30_000) / 60_000),
        _ => format!("{} h", (ms / 360_000) as f64 / 10.0),
    }
}

/// A reason why steps are or may be missing. The codes are listed in `docs/guides/troubleshooting-messages.md`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Note {
    pub code: String,
    pub message: String,
}

/// `trace/list` and `trace/set`: the percentages of new messages that are traced.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sampling {
    pub account: String,
    pub percent: f64,
    /// Overrides, by ARN.
    pub resources: BTreeMap<String, f64>,
}

/// Parses a percentage from 0 to 100, with an optional percent sign.
///
/// # Errors
/// Describes the expected value.
pub fn parse_percent(text: &str) -> Result<f64, String> {
    let percent = text.trim().trim_end_matches('%').trim_end().parse().ok();
    percent
        .filter(|percent| (0.0..=100.0).contains(percent))
        .ok_or_else(|| "a percentage from 0 to 100, such as 0.5".to_owned())
}
