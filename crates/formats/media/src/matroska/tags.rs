//! Names and texts beside the media: what GetMedia says of each fragment, and how a producer says that one has ended.

use bytes::Bytes;

use super::ebml::{Elements, Malformed, id, put};

/// Stands before a fragment: its number.
pub const FRAGMENT_NUMBER: &str = "AWS_KINESISVIDEO_FRAGMENT_NUMBER";
/// Stands before a fragment: when it came, in seconds with three decimals.
pub const SERVER_TIMESTAMP: &str = "AWS_KINESISVIDEO_SERVER_TIMESTAMP";
/// Stands before a fragment: when it was recorded, in seconds with three decimals.
pub const PRODUCER_TIMESTAMP: &str = "AWS_KINESISVIDEO_PRODUCER_TIMESTAMP";
/// Stands behind a fragment: how far it is from the newest.
pub const MILLIS_BEHIND_NOW: &str = "AWS_KINESISVIDEO_MILLIS_BEHIND_NOW";
/// Stands behind a fragment: where the next GetMedia goes on.
pub const CONTINUATION_TOKEN: &str = "AWS_KINESISVIDEO_CONTINUATION_TOKEN";
/// Ends an answer that could not go on: the error's name.
pub const ERROR_CODE: &str = "AWS_KINESISVIDEO_ERROR_CODE";
/// Ends an answer that could not go on: the error's number.
pub const ERROR_ID: &str = "AWS_KINESISVIDEO_ERROR_ID";

/// All names that Kinesis Video Streams keeps for itself.
const RESERVED: &[u8] = b"AWS_KINESISVIDEO_";
const END_OF_FRAGMENT: &[u8] = b"AWS_KINESISVIDEO_END_OF_FRAGMENT";

/// A whole Tags element with these names and their texts, as it stands before and behind fragments in GetMedia's answer.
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

/// What a producer means with some tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The fragment before has ended.
    EndOfFragment,
    /// They came from an answer of GetMedia, and say nothing of this stream.
    Foreign,
    /// The producer's own.
    Own,
}

/// What the content of a Tags element means.
pub(super) fn meaning(content: &[u8]) -> Result<Meaning, Malformed> {
    let mut meaning = Meaning::Own;
    for element in Elements(content) {
        let (id::TAG, tag) = element? else { continue };
        for element in Elements(tag) {
            let (id::SIMPLE_TAG, simple) = element? else {
                continue;
            };
            for element in Elements(simple) {
                match element? {
                    (id::TAG_NAME, END_OF_FRAGMENT) => return Ok(Meaning::EndOfFragment),
                    (id::TAG_NAME, name) if name.starts_with(RESERVED) => {
                        meaning = Meaning::Foreign
                    }
                    _ => {}
                }
            }
        }
    }
    Ok(meaning)
}
