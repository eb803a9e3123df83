//! The frames of a fragment.

use bytes::Bytes;

use super::Unreadable;
use super::ebml::{Elements, Malformed, id, number, unsigned};
use super::header::Header;

/// Far more frames than three tracks produce in ten seconds. The limit is needed because a parsed frame can be larger
/// than its encoding.
const FRAMES_MAX: usize = 50_000;

/// A frame of a fragment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The index of the frame's track in the header.
    pub track: usize,
    /// The presentation time relative to the fragment's timecode, in nanoseconds. `None` for a laced frame that follows
    /// the previous one.
    pub at_ns: Option<i64>,
    /// The duration in nanoseconds, if the stream specifies it.
    pub duration_ns: Option<u64>,
    /// Whether this is a keyframe.
    pub is_key: bool,
    /// The encoded frame.
    pub data: Bytes,
}

/// Parses the frames of a complete fragment, in stream order. The frames are slices of `fragment`.
pub fn frames(header: &Header, fragment: &Bytes) -> Result<Vec<Frame>, Unreadable> {
    let mut frames = Vec::new();
    for element in Elements(fragment) {
        // Tags may precede the Cluster.
        let (id::CLUSTER, cluster) = element? else {
            continue;
        };
        for element in Elements(cluster) {
            match element? {
                (id::SIMPLE_BLOCK, content) => block(header, fragment, content, None, &mut frames)?,
                (id::BLOCK_GROUP, content) => group(header, fragment, content, &mut frames)?,
                _ => {}
            }
        }
    }
    Ok(frames)
}

/// The properties that a BlockGroup specifies for its block.
struct Group {
    duration_ns: Option<u64>,
    is_key: bool,
}

fn group(
    header: &Header,
    fragment: &Bytes,
    content: &[u8],
    frames: &mut Vec<Frame>,
) -> Result<(), Unreadable> {
    let mut found = None;
    let mut group = Group {
        duration_ns: None,
        is_key: true,
    };
    for element in Elements(content) {
        match element? {
            (id::BLOCK, content) => found = Some(content),
            (id::BLOCK_DURATION, content) => {
                group.duration_ns = Some(unsigned(content)?.saturating_mul(header.scale_ns));
            }
            (id::REFERENCE_BLOCK, _) => group.is_key = false,
            _ => {}
        }
    }
    match found {
        Some(content) => block(header, fragment, content, Some(&group), frames),
        None => Ok(()),
    }
}

fn block(
    header: &Header,
    fragment: &Bytes,
    content: &[u8],
    group: Option<&Group>,
    frames: &mut Vec<Frame>,
) -> Result<(), Unreadable> {
    let (track, bytes) = number(content)?.ok_or(Malformed)?;
    let [high, low, flags, content @ ..] = &content[bytes..] else {
        return Err(Malformed.into());
    };
    let ticks = i64::from(i16::from_be_bytes([*high, *low]));
    let track = header
        .tracks
        .iter()
        .position(|known| known.number == track)
        .ok_or(Malformed)?;
    let laced = laced(flags & 0x06, content)?;
    if frames.len() + laced.len() > FRAMES_MAX {
        return Err(Unreadable("a fragment has too many frames"));
    }
    let frame_ns = header.tracks[track].frame_ns;
    let duration_ns = group
        .and_then(|group| group.duration_ns)
        .map(|duration_ns| duration_ns / laced.len().max(1) as u64)
        .or(frame_ns);
    for (index, data) in laced.into_iter().enumerate() {
        frames.push(Frame {
            track,
            at_ns: (index == 0).then(|| ticks * header.scale_ns as i64),
            duration_ns,
            is_key: group.map_or(flags & 0x80 != 0, |group| group.is_key),
            data: fragment.slice_ref(data),
        });
    }
    Ok(())
}

/// Splits a block into frames according to its two lacing bits.
fn laced(lacing: u8, content: &[u8]) -> Result<Vec<&[u8]>, Malformed> {
    if lacing == 0 {
        return Ok(vec![content]);
    }
    let (more, mut content) = content.split_first().ok_or(Malformed)?;
    // The last frame's size is the remainder of the block.
    let more = usize::from(*more);
    let mut sizes = Vec::with_capacity(more);
    match lacing {
        0x04 => {
            if !content.len().is_multiple_of(more + 1) {
                return Err(Malformed);
            }
            sizes = vec![content.len() / (more + 1); more];
        }
        0x02 => {
            for _ in 0..more {
                let mut size = 0;
                loop {
                    let (part, rest) = content.split_first().ok_or(Malformed)?;
                    content = rest;
                    size += usize::from(*part);
                    if *part < 255 {
                        break;
                    }
                }
                sizes.push(size);
            }
        }
        _ => {
            let mut size = 0_i64;
            for index in 0..more {
                let (value, bytes) = number(content)?.ok_or(Malformed)?;
                content = &content[bytes..];
                let value = i64::try_from(value).map_err(|_| Malformed)?;
                // Every size after the first is a difference from the previous one.
                let middle = if index == 0 {
                    0
                } else {
                    (1_i64 << (7 * bytes - 1)) - 1
                };
                size = size.checked_add(value - middle).ok_or(Malformed)?;
                sizes.push(usize::try_from(size).map_err(|_| Malformed)?);
            }
        }
    }
    let mut frames = Vec::with_capacity(more + 1);
    for size in sizes {
        let (frame, rest) = content.split_at_checked(size).ok_or(Malformed)?;
        frames.push(frame);
        content = rest;
    }
    frames.push(content);
    Ok(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_lacing_modes_yield_the_same_frames() {
        let frames = [&[1; 300][..], &[2; 200], &[3; 7]];
        let data = frames.concat();
        let xiph = [&[2, 255, 45, 200][..], &data].concat();
        // 300, then 100 less.
        let ebml = [&[2, 0x41, 0x2C, 0x5F, 0x9B][..], &data].concat();
        assert_eq!(laced(0x02, &xiph), Ok(frames.to_vec()));
        assert_eq!(laced(0x06, &ebml), Ok(frames.to_vec()));
        assert_eq!(
            laced(0x04, &[1, 5, 5, 6, 6]),
            Ok(vec![&[5, 5][..], &[6, 6]])
        );
        assert_eq!(laced(0x04, &[1, 5, 5, 6]), Err(Malformed));
        assert_eq!(laced(0x02, &[1, 9, 5]), Err(Malformed));
    }
}
