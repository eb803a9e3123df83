//! The position of a message in a trace.

/// Identifies one step of a traced message, as in W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanContext {
    /// The ID of the trace.
    pub trace: [u8; 16],
    /// The ID of the step. It is not 0.
    pub span: u64,
}

impl SpanContext {
    /// The size of the stored form.
    pub const BYTES: usize = 24;

    /// The stored form.
    pub fn encode(self) -> Vec<u8> {
        [&self.trace[..], &self.span.to_be_bytes()].concat()
    }

    /// Returns `None` for anything but a stored context, such as the empty field of an untraced message.
    #[inline]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (trace, span) = bytes.split_first_chunk()?;
        let span = u64::from_be_bytes(span.try_into().ok()?);
        (span != 0).then_some(Self {
            trace: *trace,
            span,
        })
    }

    /// The value of a stored field, which is empty for an untraced message.
    #[inline]
    pub fn field<T: From<Vec<u8>> + Default>(context: Option<Self>) -> T {
        context.map_or_else(T::default, |context| context.encode().into())
    }
}
