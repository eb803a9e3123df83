//! MP4: what players and browsers want. Frames are taken over as they are.
//!
//! [`Codecs`] says how the tracks of a stream are written in MP4. [`init_segment`] and [`media_segment`] are for players that load a
//! stream piece by piece; [`Clip`] makes one file of many fragments.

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
    /// Neither pictures nor sound are in a format that is known here.
    #[error("the stream has no H.264, H.265 or AAC track; found: {0}")]
    Codec(String),
    /// The header has nothing for the decoder.
    #[error("track {0} has no codec private data")]
    NoCodecPrivate(u64),
    /// What the header has for the decoder is something else.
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
    use crate::matroska::made::{content, element, header};
    use crate::matroska::{Header, frames};

    /// Everything that is made of a stored fragment.
    fn play(header: &[u8], fragment: &Bytes, at_ms: u64) -> Result<usize, Unplayable> {
        let header = Header::parse(header)?;
        let codecs = Codecs::of(&header)?;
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
    fn a_header_and_a_fragment_can_be_played() {
        assert!(play(&header(), &cluster().into(), 0).is_ok());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn damage_is_survived(
            changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..5),
            in_header: bool,
            at_ms: u64,
        ) {
            let (mut header, mut cluster) = (header(), cluster());
            let changed = if in_header { &mut header } else { &mut cluster };
            for (place, byte) in changes {
                let place = place.index(changed.len());
                changed[place] = byte;
            }
            let given = header.len() + cluster.len();
            if let Ok(made) = play(&header, &cluster.into(), at_ms) {
                prop_assert!(made < 4096 + 64 * given, "{made} bytes of {given}");
            }
        }
    }
}
