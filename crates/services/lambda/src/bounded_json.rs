//! Parses users' JSON within a memory budget. A tree of small objects is about a hundred times as large as its text.

use serde_json::Value;

/// Maximum estimated memory of one parsed document.
const TREE_BYTES_MAX: usize = 96 << 20;
/// The estimated heap size of a parsed JSON object.
const OBJECT_BYTES: usize = 640;
/// The estimated heap size of a parsed JSON array.
const ARRAY_BYTES: usize = 128;
/// The estimated heap size of each further array element or object member.
const ELEMENT_BYTES: usize = 64;

/// Returns `None` if `text` is not JSON, or is too complex to parse.
pub(crate) fn parse(text: &[u8]) -> Option<Value> {
    let fits = text.len() <= TREE_BYTES_MAX / OBJECT_BYTES || tree_bytes(text) <= TREE_BYTES_MAX;
    fits.then(|| serde_json::from_slice(text).ok()).flatten()
}

fn tree_bytes(text: &[u8]) -> usize {
    let (mut total, mut in_string) = (0, false);
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (byte, in_string) {
            (b'"', _) => in_string = !in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'{', false) => total += OBJECT_BYTES,
            (b'[', false) => total += ARRAY_BYTES,
            (b',' | b':', false) => total += ELEMENT_BYTES,
            _ => {}
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_structure_counts_toward_the_memory_budget() {
        let objects = format!("[{}0]", r#"{"":0},"#.repeat(200_000));
        assert_eq!(parse(objects.as_bytes()), None);
        let quoted = Value::from(objects);
        assert_eq!(parse(quoted.to_string().as_bytes()), Some(quoted));
    }
}
