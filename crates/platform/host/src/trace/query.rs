//! The requests and responses that nodes exchange. Never reuse a field number.

use super::step::Step;

/// A request about one account. `selection`, `digest`, `wants_failed_traces` and `polled_name` are alternatives to a search for
/// the steps that meet any of the other conditions.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Query {
    /// The account's number.
    #[prost(uint64, tag = "1")]
    pub account: u64,
    /// The steps with this ID.
    #[prost(string, optional, tag = "2")]
    pub id: Option<String>,
    /// The steps of this trace.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub trace: Option<Vec<u8>>,
    /// The children of these spans, which must be sorted.
    #[prost(fixed64, repeated, tag = "4")]
    pub parents: Vec<u64>,
    /// The steps that have or link to these spans, which must be sorted.
    #[prost(fixed64, repeated, tag = "5")]
    pub spans: Vec<u64>,
    /// The encoded size of the steps in the result. Without it, their number is limited.
    #[prost(uint32, optional, tag = "6")]
    pub bytes_max: Option<u32>,
    /// Requests the latest matching step of each recent trace.
    #[prost(message, optional, tag = "7")]
    pub selection: Option<Selection>,
    /// Requests the steps that summarize some traces.
    #[prost(message, optional, tag = "8")]
    pub digest: Option<Digest>,
    /// Requests [`Found::failed_traces`].
    #[prost(bool, tag = "9")]
    pub wants_failed_traces: bool,
    /// Requests the polls of the queues and streams with this name or a similar one.
    #[prost(string, optional, tag = "10")]
    pub polled_name: Option<String>,
    /// Whether to include the polls of other accounts' resources.
    #[prost(bool, tag = "11")]
    pub includes_other_accounts: bool,
}

/// Selects recent traces. A trace is identified by its [key](Step::trace_key), and lists must be sorted.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Selection {
    /// The text of a [`ResourceFilter`](super::ResourceFilter).
    #[prost(string, tag = "1")]
    pub resource: String,
    /// Selects only failures, and the steps of `failed_traces`.
    #[prost(bool, tag = "2")]
    pub failed_only: bool,
    /// Traces that have failed on any node.
    #[prost(fixed32, repeated, tag = "3")]
    pub failed_traces: Vec<u32>,
    /// Traces that the requester already has.
    #[prost(fixed32, repeated, tag = "4")]
    pub skipped_traces: Vec<u32>,
    /// ARNs whose steps the caller may not read.
    #[prost(string, repeated, tag = "5")]
    pub hidden_resources: Vec<String>,
    /// The number of traces.
    #[prost(uint32, tag = "6")]
    pub count: u32,
}

/// Selects the first steps, the last steps, the failures and the outcomes of traces.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Digest {
    /// Their sorted [keys](Step::trace_key).
    #[prost(fixed32, repeated, tag = "1")]
    pub traces: Vec<u32>,
    /// The text of a [`ResourceFilter`](super::ResourceFilter), whose steps are included too.
    #[prost(string, tag = "2")]
    pub resource: String,
}

/// The latest attempt to read from a queue or stream.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Poll {
    /// The number of the resource's account.
    #[prost(uint64, tag = "1")]
    pub account: u64,
    /// The resource's ARN. It need not exist.
    #[prost(string, tag = "2")]
    pub resource: String,
    /// The consumer that made the request.
    #[prost(string, tag = "3")]
    pub consumer: String,
    /// The error code, if the request was rejected.
    #[prost(string, tag = "4")]
    pub error: String,
    /// When the request arrived.
    #[prost(uint64, tag = "5")]
    pub at_ms: u64,
}

/// The response of one node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Found {
    /// The matching steps.
    #[prost(message, repeated, tag = "1")]
    pub steps: Vec<Step>,
    /// Whether further steps match.
    #[prost(bool, tag = "2")]
    pub is_truncated: bool,
    /// When the node started recording.
    #[prost(uint64, tag = "3")]
    pub started_ms: u64,
    /// The time of the account's latest evicted step, or 0.
    #[prost(uint64, tag = "4")]
    pub evicted_ms: u64,
    /// Always true. A node of version 0.4.0 otherwise reports that traces are missing.
    #[prost(bool, tag = "5")]
    pub can_list: bool,
    /// Whether a truncated result contains every matching outcome.
    #[prost(bool, tag = "6")]
    pub has_all_outcomes: bool,
    /// Whether the node has run since the cluster was created, so that no restart has lost its steps.
    #[prost(bool, tag = "7")]
    pub is_first_run: bool,
    /// When this node last restored the account's default sampling rate, or 0.
    #[prost(uint64, tag = "8")]
    pub reset_ms: u64,
    /// The [keys](Step::trace_key) of the traces that failed most recently.
    #[prost(fixed32, repeated, tag = "9")]
    pub failed_traces: Vec<u32>,
    /// See [`Query::polled_name`].
    #[prost(message, repeated, tag = "10")]
    pub polls: Vec<Poll>,
}
