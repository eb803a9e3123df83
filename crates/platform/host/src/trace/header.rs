//! Reads and writes trace contexts in `traceparent` and `X-Amzn-Trace-Id`.
//!
//! A function receives the context of its invocation in the field `Levada` of the latter, which AWS's SDKs copy to their requests.

use levada_types::{SpanContext, from_hex, hex};

const OWN_FIELD: &str = "Levada=";

/// The trace of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteParent {
    /// The trace ID.
    pub trace: [u8; 16],
    /// The client's span, or 0.
    pub span: u64,
    /// False if the client does not export this trace.
    pub is_sampled: bool,
}

/// The bits that are all set in the ID of a span that is not exported. A stored context has no space for a flag.
const UNEXPORTED_BITS: u64 = !0 << 40;

/// Returns a random span ID, which also records whether the span is exported.
pub(super) fn new_span_id(is_exported: bool) -> u64 {
    if is_exported {
        rand::random_range(1..UNEXPORTED_BITS)
    } else {
        rand::random_range(UNEXPORTED_BITS..=u64::MAX)
    }
}

/// Whether the span with this ID belongs to a trace that is exported.
pub(super) const fn is_exported(span: u64) -> bool {
    span < UNEXPORTED_BITS
}

fn decode<const N: usize>(digits: &str) -> Option<[u8; N]> {
    if digits.len() != 2 * N {
        return None;
    }
    from_hex(digits.as_bytes())?
        .try_into()
        .ok()
        .filter(|bytes| *bytes != [0; N])
}

fn field<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    header
        .split(';')
        .find_map(|field| field.trim().strip_prefix(name))
}

fn xray_id(text: &str) -> Option<[u8; 16]> {
    decode(&text.strip_prefix("1-")?.replacen('-', "", 1))
}

/// Parses a W3C `traceparent`.
pub fn traceparent(header: &str) -> Option<RemoteParent> {
    let mut parts = header.trim().split('-');
    let (version, trace, span, flags) =
        (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    (version.len() == 2 && version != "ff" && flags.len() == 2).then_some(RemoteParent {
        trace: decode(trace)?,
        span: u64::from_be_bytes(decode(span)?),
        is_sampled: u8::from_str_radix(flags, 16).ok()? & 1 == 1,
    })
}

/// Parses the fields `Root` and `Parent` of an `X-Amzn-Trace-Id`.
///
/// Functions send `Sampled=0` by default, so it does not prevent the export. It means only that the client's span does not exist.
pub fn xray(header: &str) -> Option<RemoteParent> {
    let has_parent = field(header, "Sampled=") != Some("0") || field(header, OWN_FIELD).is_some();
    Some(RemoteParent {
        trace: xray_id(field(header, "Root=")?)?,
        span: field(header, "Parent=")
            .filter(|_| has_parent)
            .and_then(decode)
            .map_or(0, u64::from_be_bytes),
        is_sampled: true,
    })
}

/// Parses a trace ID, alone or in either header.
pub fn trace_id(text: &str) -> Option<[u8; 16]> {
    decode(text)
        .or_else(|| xray_id(text))
        .or_else(|| Some(traceparent(text).or_else(|| xray(text))?.trace))
}

/// The invocation during which a request with this `X-Amzn-Trace-Id` was sent.
pub fn invocation(header: &str) -> Option<SpanContext> {
    SpanContext::decode(&decode::<{ SpanContext::BYTES }>(field(
        header, OWN_FIELD,
    )?)?)
}

/// Adds an invocation's context to an `X-Amzn-Trace-Id`. A caller's `Root` and `Parent` are retained.
pub fn with_invocation(header: &str, context: SpanContext) -> String {
    let trace = hex(&context.trace);
    let root = field(header, "Root=").is_none().then(|| {
        format!(
            "Root=1-{}-{};Parent={:016x};Sampled=0",
            &trace[..8],
            &trace[8..],
            context.span
        )
    });
    let own = format!("{OWN_FIELD}{}", hex(&context.encode()));
    let retained = header
        .split(';')
        .map(str::trim)
        .filter(|field| !field.is_empty() && !field.starts_with(OWN_FIELD));
    root.as_deref()
        .into_iter()
        .chain(retained)
        .chain([own.as_str()])
        .collect::<Vec<_>>()
        .join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0102030405060708090a0b0c0d0e0f10";

    #[test]
    fn every_form_gives_the_same_trace_id() {
        let root = "1-01020304-05060708090a0b0c0d0e0f10";
        for text in [
            ID,
            &ID.to_uppercase(),
            root,
            &format!("Sampled=1; Root={root}"),
            &format!("00-{ID}-00000000000000ff-01"),
        ] {
            assert_eq!(
                trace_id(text).map(|id| hex(&id)).as_deref(),
                Some(ID),
                "{text}"
            );
        }
        for text in [
            "",
            "Root=1-a",
            &"0".repeat(32),
            &"é".repeat(16),
            &format!("ff-{ID}-00000000000000ff-01"),
            &format!("00-{ID}-0000000000000000-01"),
        ] {
            assert_eq!(trace_id(text), None, "{text}");
        }
    }

    #[test]
    fn an_invocation_replaces_only_the_previous_invocation() {
        let [first, second] = [1, 2].map(|span| SpanContext {
            trace: [7; 16],
            span,
        });
        let header = with_invocation(&with_invocation("", first), second);
        assert_eq!(
            (invocation(&header), xray(&header)),
            (
                Some(second),
                Some(RemoteParent {
                    trace: [7; 16],
                    span: 1,
                    is_sampled: true
                })
            )
        );
    }
}
