//! One step of a traced message. Peers exchange steps, so never reuse a field number.

use levada_admin_model::trace::StepKind;
use levada_types::SpanContext;

/// A step that has started. Its children can be recorded before the step itself.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    /// The parent context for the following steps.
    pub context: SpanContext,
    pub(super) parent: u64,
    pub(super) at_ms: u64,
}

/// Where a queue stores a message.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Location {
    /// The queue's number.
    #[prost(uint64, tag = "1")]
    pub queue: u64,
    /// The partition, if the recording node knows it.
    #[prost(uint32, optional, tag = "2")]
    pub partition: Option<u32>,
    /// The position in that partition.
    #[prost(uint64, tag = "3")]
    pub position: u64,
}

/// A recorded step. [`TraceStep`](levada_admin_model::trace::TraceStep) describes the fields of the same name.
#[derive(Clone, PartialEq, prost::Message)]
#[expect(missing_docs, reason = "described on `TraceStep`")]
pub struct Step {
    #[prost(fixed64, tag = "1")]
    trace_high: u64,
    #[prost(fixed64, tag = "2")]
    trace_low: u64,
    #[prost(fixed64, tag = "3")]
    pub span: u64,
    /// 0 at the root of a trace.
    #[prost(fixed64, tag = "4")]
    pub parent: u64,
    #[prost(uint32, tag = "5")]
    kind: u32,
    #[prost(uint64, tag = "6")]
    pub at_ms: u64,
    #[prost(uint64, tag = "7")]
    pub duration_ms: u64,
    #[prost(string, tag = "8")]
    pub resource: String,
    #[prost(string, tag = "9")]
    pub target: String,
    #[prost(string, tag = "10")]
    pub id: String,
    #[prost(string, tag = "11")]
    pub detail: String,
    #[prost(string, tag = "12")]
    pub field: String,
    #[prost(string, tag = "13")]
    pub log_group: String,
    #[prost(uint64, optional, tag = "14")]
    pub visible_at_ms: Option<u64>,
    /// Set if the message entered a queue in this step.
    #[prost(message, optional, tag = "15")]
    pub location: Option<Location>,
    /// The context that a function received for the whole batch, if it belongs to another message.
    #[prost(bytes = "vec", tag = "16")]
    pub(super) link: Vec<u8>,
}

impl Step {
    pub(super) fn new(span: Span, kind: StepKind) -> Self {
        let trace = u128::from_be_bytes(span.context.trace);
        Self {
            trace_high: (trace >> 64) as u64,
            trace_low: trace as u64,
            span: span.context.span,
            parent: span.parent,
            kind: kind as u32,
            at_ms: span.at_ms,
            ..Self::default()
        }
    }

    /// The ID of its trace.
    pub fn trace(&self) -> [u8; 16] {
        (u128::from(self.trace_high) << 64 | u128::from(self.trace_low)).to_be_bytes()
    }

    /// A hash of its trace ID, which is the same on every node.
    pub const fn trace_key(&self) -> u32 {
        fold(self.trace_high, self.trace_low)
    }

    /// What happened.
    pub fn kind(&self) -> StepKind {
        StepKind::from_number(self.kind)
    }

    /// A further step whose children also result from this one.
    pub fn link(&self) -> Option<SpanContext> {
        SpanContext::decode(&self.link)
    }
}

/// See [`Step::trace_key`].
pub(super) const fn trace_key(trace: [u8; 16]) -> u32 {
    let trace = u128::from_be_bytes(trace);
    fold((trace >> 64) as u64, trace as u64)
}

/// A client chooses its trace IDs, which can differ in any of their bits.
const fn fold(high: u64, low: u64) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    ((high.wrapping_mul(ODD) ^ low).wrapping_mul(ODD) >> 32) as u32
}
