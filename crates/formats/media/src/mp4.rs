//! Repackages frames as MP4 for players and browsers, without modifying them.
//!
//! [`Codecs`] maps a stream's tracks to MP4. [`init_segment`] and [`media_segment`] produce fragmented MP4 for
//! streaming, and [`Clip`] combines many fragments into one file.

mod boxes;
mod clip;
mod codecs;
mod movie;
mod samples;
mod segments;

pub use clip::Clip;
pub use codecs::Codecs;
pub use segments::{init_segment, media_segment};

use crate::matroska::Unreadable;

/// Why a stream cannot be played as MP4.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unplayable {
    /// No video or audio track has a supported codec.
    #[error("the stream has no H.264, H.265 or AAC track; found: {0}")]
    Codec(String),
    /// A track has no codec private data.
    #[error("track {0} has no codec private data")]
    NoCodecPrivate(u64),
    /// A track's codec private data is invalid.
    #[error("the codec private data of track {0} is invalid for its codec")]
    CodecPrivate(u64),
    /// The fragment is damaged.
    #[error(transparent)]
    Fragment(#[from] Unreadable),
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::matroska::test_support::{content, element, header};
    use crate::matroska::{Header, frames};

    /// Builds every MP4 output for a stored fragment.
    fn play(header: &[u8], fragment: &Bytes, at_ms: u64) -> Result<usize, Unplayable> {
        let header = Header::parse(header)?;
        let codecs = Codecs::from_header(&header)?;
        let frames = frames(&header, fragment)?;
        let init = init_segment(&codecs).len();
        let segment = media_segment(&codecs, &frames, at_ms, 1).len();
        let mut clip = Clip::new(codecs);
        clip.push(&frames, at_ms);
        clip.push(&frames, at_ms);
        let data: usize = clip.data(&frames).map(|data| data.len()).sum();
        assert_eq!(clip.data_bytes(), 2 * data as u64);
        Ok(init + segment + clip.head().len() + data)
    }

    fn cluster() -> Vec<u8> {
        element(0x1F43_B675, &content(0))
    }

    #[test]
    fn header_and_fragment_convert_to_mp4() {
        assert!(play(&header(), &cluster().into(), 0).is_ok());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn corrupt_input_never_panics(
            changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..5),
            in_header: bool,
            at_ms: u64,
        ) {
            let (mut header, mut cluster) = (header(), cluster());
            let changed = if in_header { &mut header } else { &mut cluster };
            for (index, byte) in changes {
                let index = index.index(changed.len());
                changed[index] = byte;
            }
            let given = header.len() + cluster.len();
            if let Ok(output_bytes) = play(&header, &cluster.into(), at_ms) {
                prop_assert!(output_bytes < 4096 + 64 * given, "{output_bytes} bytes of {given}");
            }
        }
    }
}
