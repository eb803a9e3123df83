//! EBML, the binary format of Matroska. An element has an ID, a size, and either data or child elements.

/// The IDs of the elements that are parsed, including their length markers.
pub(super) mod id {
    pub(crate) const EBML: u32 = 0x1A45_DFA3;
    pub(crate) const SEGMENT: u32 = 0x1853_8067;
    pub(crate) const INFO: u32 = 0x1549_A966;
    pub(crate) const TIMESTAMP_SCALE: u32 = 0x002A_D7B1;
    pub(crate) const TRACKS: u32 = 0x1654_AE6B;
    pub(crate) const TRACK_ENTRY: u32 = 0xAE;
    pub(crate) const TRACK_NUMBER: u32 = 0xD7;
    pub(crate) const TRACK_TYPE: u32 = 0x83;
    pub(crate) const DEFAULT_DURATION: u32 = 0x0023_E383;
    pub(crate) const CODEC_ID: u32 = 0x86;
    pub(crate) const CODEC_PRIVATE: u32 = 0x63A2;
    pub(crate) const CONTENT_ENCODINGS: u32 = 0x6D80;
    pub(crate) const VIDEO: u32 = 0xE0;
    pub(crate) const PIXEL_WIDTH: u32 = 0xB0;
    pub(crate) const PIXEL_HEIGHT: u32 = 0xBA;
    pub(crate) const AUDIO: u32 = 0xE1;
    pub(crate) const SAMPLING_FREQUENCY: u32 = 0xB5;
    pub(crate) const CHANNELS: u32 = 0x9F;
    pub(crate) const CLUSTER: u32 = 0x1F43_B675;
    pub(crate) const TIMESTAMP: u32 = 0xE7;
    pub(crate) const SIMPLE_BLOCK: u32 = 0xA3;
    pub(crate) const BLOCK_GROUP: u32 = 0xA0;
    pub(crate) const BLOCK: u32 = 0xA1;
    pub(crate) const BLOCK_DURATION: u32 = 0x9B;
    pub(crate) const REFERENCE_BLOCK: u32 = 0xFB;
    pub(crate) const TAGS: u32 = 0x1254_C367;
    pub(crate) const TAG: u32 = 0x7373;
    pub(crate) const SIMPLE_TAG: u32 = 0x67C8;
    pub(crate) const TAG_NAME: u32 = 0x45A3;
    pub(crate) const TAG_STRING: u32 = 0x4487;
    pub(crate) const SEEK_HEAD: u32 = 0x114D_9B74;
    pub(crate) const CUES: u32 = 0x1C53_BB6B;
    pub(crate) const CHAPTERS: u32 = 0x1043_A770;
    pub(crate) const ATTACHMENTS: u32 = 0x1941_A469;
}

/// The maximum size of an element header: a 4-byte ID and an 8-byte size.
pub(super) const HEAD_BYTES_MAX: usize = 12;

/// The input is not valid EBML.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Malformed;

/// The header of an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) id: u32,
    /// The content size, or `None` if it is unknown.
    pub(super) size: Option<u64>,
    /// The size of this header.
    pub(super) bytes: usize,
}

/// Parses the element header at the start of `bytes`. Returns `None` if it is incomplete.
pub(super) fn head(bytes: &[u8]) -> Result<Option<Head>, Malformed> {
    let Some(first) = bytes.first() else {
        return Ok(None);
    };
    let id_bytes = first.leading_zeros() as usize + 1;
    if id_bytes > 4 {
        return Err(Malformed);
    }
    let Some(id) = bytes.get(..id_bytes) else {
        return Ok(None);
    };
    let id = id.iter().fold(0, |id, byte| id << 8 | u32::from(*byte));
    let Some((size, size_bytes)) = number(&bytes[id_bytes..])? else {
        return Ok(None);
    };
    let unknown = (1 << (7 * size_bytes)) - 1;
    Ok(Some(Head {
        id,
        size: (size != unknown).then_some(size),
        bytes: id_bytes + size_bytes,
    }))
}

/// Parses a variable-length integer, and returns its value and length. Returns `None` if it is incomplete.
pub(super) fn number(bytes: &[u8]) -> Result<Option<(u64, usize)>, Malformed> {
    let Some(first) = bytes.first() else {
        return Ok(None);
    };
    let length = first.leading_zeros() as usize + 1;
    if length > 8 {
        return Err(Malformed);
    }
    let Some(rest) = bytes.get(1..length) else {
        return Ok(None);
    };
    let first = u64::from(*first) & ((1 << (8 - length)) - 1);
    let value = rest
        .iter()
        .fold(first, |value, byte| value << 8 | u64::from(*byte));
    Ok(Some((value, length)))
}

/// Parses the content of an unsigned integer element.
pub(super) fn unsigned(content: &[u8]) -> Result<u64, Malformed> {
    if content.len() > 8 {
        return Err(Malformed);
    }
    Ok(content
        .iter()
        .fold(0, |value, byte| value << 8 | u64::from(*byte)))
}

/// Parses the content of a float element.
pub(super) fn float(content: &[u8]) -> Result<f64, Malformed> {
    match *content {
        [] => Ok(0.0),
        [a, b, c, d] => Ok(f32::from_be_bytes([a, b, c, d]).into()),
        [a, b, c, d, e, f, g, h] => Ok(f64::from_be_bytes([a, b, c, d, e, f, g, h])),
        _ => Err(Malformed),
    }
}

/// Iterates over consecutive elements. Stops after the first truncated one.
pub(super) struct Elements<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Elements<'a> {
    type Item = Result<(u32, &'a [u8]), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        let bytes = std::mem::take(&mut self.0);
        if bytes.is_empty() {
            return None;
        }
        let Ok(Some(head)) = head(bytes) else {
            return Some(Err(Malformed));
        };
        let rest = &bytes[head.bytes..];
        // An element of unknown size extends to the end of its parent.
        let size = head
            .size
            .map_or(Some(rest.len()), |size| usize::try_from(size).ok());
        match size.and_then(|size| rest.split_at_checked(size)) {
            Some((content, behind)) => {
                self.0 = behind;
                Some(Ok((head.id, content)))
            }
            None => Some(Err(Malformed)),
        }
    }
}

/// Writes an element.
pub(super) fn put(out: &mut Vec<u8>, id: u32, content: &[u8]) {
    let bytes = id.to_be_bytes();
    out.extend_from_slice(&bytes[id.leading_zeros() as usize / 8..]);
    let size = content.len() as u64;
    // Use the shortest length at which the size is not all ones, which would mean "unknown".
    let length = (1..8)
        .find(|length| size < (1 << (7 * length)) - 1)
        .unwrap_or(8);
    let marked = size | 1 << (7 * length);
    out.extend_from_slice(&marked.to_be_bytes()[8 - length..]);
    out.extend_from_slice(content);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn written_element_round_trips(content in proptest::collection::vec(any::<u8>(), 0..40_000)) {
            let mut out = Vec::new();
            for id in [id::EBML, id::TIMESTAMP_SCALE, id::TAG, id::BLOCK] {
                put(&mut out, id, &content);
            }
            let read: Result<Vec<_>, _> = Elements(&out).collect();
            let read = read.unwrap();
            prop_assert_eq!(read.len(), 4);
            prop_assert!(read.iter().all(|(_, read)| *read == content));
            prop_assert_eq!(read[1].0, id::TIMESTAMP_SCALE);
        }

        #[test]
        fn parsing_arbitrary_bytes_terminates(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(Elements(&bytes).count() <= bytes.len());
        }
    }

    #[test]
    fn unknown_size_is_parsed_as_none() {
        let head = head(&[
            0x1F, 0x43, 0xB6, 0x75, 0x01, 255, 255, 255, 255, 255, 255, 255,
        ]);
        assert_eq!(
            head,
            Ok(Some(Head {
                id: id::CLUSTER,
                size: None,
                bytes: 12
            }))
        );
    }
}
