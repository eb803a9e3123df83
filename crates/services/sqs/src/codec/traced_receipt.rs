//! The receipt handle of a traced message. It ends with the span context and a checksum, in hexadecimal, so that any
//! node can record the message's deletion. The suffix grants no access.

use levada_types::{SpanContext, from_hex, hex};

const SUFFIX_LEN: usize = 2 * (SpanContext::BYTES + size_of::<u32>());

/// Appends the context, if there is one.
pub fn join(mut handle: String, context: Option<SpanContext>) -> String {
    if let Some(context) = context {
        let mut suffix = context.encode();
        suffix.extend(crc32c::crc32c(&suffix).to_be_bytes());
        handle += &hex(&suffix);
    }
    handle
}

/// Removes a valid suffix.
pub fn split(handle: &str) -> (&str, Option<SpanContext>) {
    let parse = || {
        let (plain, suffix) = handle.split_at_checked(handle.len().checked_sub(SUFFIX_LEN)?)?;
        let suffix = from_hex(suffix.as_bytes())?;
        let (context, checksum) = suffix.split_last_chunk()?;
        (crc32c::crc32c(context).to_be_bytes() == *checksum)
            .then(|| (plain, SpanContext::decode(context)))
    };
    parse().unwrap_or((handle, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_trace_suffix_is_removed() {
        let context = Some(SpanContext {
            trace: [1; 16],
            span: 2,
        });
        let handle = join("plain".to_owned(), context);
        assert_eq!(split(&handle), ("plain", context));
        for other in [
            "plain",
            &handle.replacen("01", "02", 1),
            &handle[..handle.len() - 1],
            &"€".repeat(30),
        ] {
            assert_eq!(split(other), (other, None));
        }
    }
}
