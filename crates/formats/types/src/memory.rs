//! Estimates the memory that a node needs for stored text, such as a rule or a policy.

/// A node holds stored text in the catalog, in a checkpoint, in the Raft log and in decoded form.
const PER_BYTE: u64 = 4;
/// A parsed list element or object member, with its entry in an index.
const PER_ELEMENT: u64 = 96;
/// A parsed list. In a pattern, each list has its own index.
const PER_LIST: u64 = 768;

/// The estimated bytes for `text` and for what nodes compile from it.
///
/// The estimate needs no parser, so it also covers new services and data of older versions. In return, a compiled form
/// must grow at most linearly with its text.
pub fn of_text(text: impl AsRef<[u8]>) -> u64 {
    let text = text.as_ref();
    let count = |byte| memchr::memchr_iter(byte, text).count() as u64;
    text.len() as u64 * PER_BYTE + count(b',') * PER_ELEMENT + count(b'[') * PER_LIST
}
