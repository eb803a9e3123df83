//! Matroska tags: the metadata that GetMedia adds to each fragment, and a producer's end-of-fragment marker.

use bytes::Bytes;

use super::ebml::{Elements, Malformed, id, put};

/// Precedes a fragment: its number.
pub const FRAGMENT_NUMBER: &str = "AWS_KINESISVIDEO_FRAGMENT_NUMBER";
/// Precedes a fragment: its arrival time, in seconds with three decimals.
pub const SERVER_TIMESTAMP: &str = "AWS_KINESISVIDEO_SERVER_TIMESTAMP";
/// Precedes a fragment: its recording time, in seconds with three decimals.
pub const PRODUCER_TIMESTAMP: &str = "AWS_KINESISVIDEO_PRODUCER_TIMESTAMP";
/// Follows a fragment: how far it lags behind the newest one.
pub const MILLIS_BEHIND_NOW: &str = "AWS_KINESISVIDEO_MILLIS_BEHIND_NOW";
/// Follows a fragment: the token with which the next GetMedia resumes.
pub const CONTINUATION_TOKEN: &str = "AWS_KINESISVIDEO_CONTINUATION_TOKEN";

/// The prefix of the tag names that Kinesis Video Streams reserves.
const RESERVED: &[u8] = b"AWS_KINESISVIDEO_";
const END_OF_FRAGMENT: &[u8] = b"AWS_KINESISVIDEO_END_OF_FRAGMENT";

/// Encodes a Tags element from names and values, as used around fragments in a GetMedia response.
pub fn tags(pairs: &[(&str, &str)]) -> Bytes {
    let mut tag = Vec::new();
    for (name, text) in pairs {
        let mut simple = Vec::new();
        put(&mut simple, id::TAG_NAME, name.as_bytes());
        put(&mut simple, id::TAG_STRING, text.as_bytes());
        put(&mut tag, id::SIMPLE_TAG, &simple);
    }
    let mut tags = Vec::new();
    put(&mut tags, id::TAG, &tag);
    let mut element = Vec::new();
    put(&mut element, id::TAGS, &tags);
    element.into()
}

/// The meaning of a Tags element from a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TagKind {
    /// The previous fragment has ended.
    EndOfFragment,
    /// The tags come from a GetMedia response, and do not describe this stream.
    Echoed,
    /// The producer's custom metadata.
    Producer,
}

/// Classifies the content of a Tags element.
pub(super) fn classify(content: &[u8]) -> Result<TagKind, Malformed> {
    let mut meaning = TagKind::Producer;
    for element in Elements(content) {
        let (id::TAG, tag) = element? else { continue };
        for element in Elements(tag) {
            let (id::SIMPLE_TAG, simple) = element? else {
                continue;
            };
            for element in Elements(simple) {
                match element? {
                    (id::TAG_NAME, END_OF_FRAGMENT) => return Ok(TagKind::EndOfFragment),
                    (id::TAG_NAME, name) if name.starts_with(RESERVED) => meaning = TagKind::Echoed,
                    _ => {}
                }
            }
        }
    }
    Ok(meaning)
}
