//! The splitter's state for the cluster that is being received: its remaining size and the timing of its frames.

use bytes::Bytes;

use super::ebml::{Head, id};
use super::header::Track;
use super::splitter::SplitError;

/// AWS's limit on the time between the first and last frame of a fragment.
pub(super) const SPAN_MS_MAX: u64 = 10_000;

/// A block's frames; more than one if they are laced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Frame {
    /// The timestamp relative to the cluster's.
    pub(super) ticks: i16,
    pub(super) key: bool,
    pub(super) count: u32,
}

/// A BlockGroup that is being received.
#[derive(Debug, Default)]
struct Group {
    left: u64,
    /// The group's frame and its track index.
    frame: Option<(Frame, usize)>,
    duration_ticks: Option<u64>,
    /// Whether the frame references another frame.
    has_reference: bool,
}

/// The time range of one track's frames.
#[derive(Debug, Clone, Copy)]
struct Span {
    first: i16,
    last: i16,
    /// The number of blocks, excluding the last.
    steps: u32,
    last_frames: u32,
    last_ticks: Option<u64>,
}

/// A cluster that is being received.
#[derive(Debug)]
pub(super) struct Fragment {
    /// The remaining content bytes, or `None` if the size is unknown.
    left: Option<u64>,
    group: Option<Group>,
    /// The bytes before the first frame. `None` once that frame has arrived.
    lead: Option<Vec<u8>>,
    bytes: usize,
    timecode_ms: Option<u64>,
    scale_ns: u64,
    /// Indexed by track.
    spans: Vec<Option<Span>>,
    key_first: Vec<bool>,
    frames: u32,
}

impl Fragment {
    /// Starts a fragment. `lead` contains the preceding tags and the cluster's header.
    pub(super) fn new(head: Head, lead: Vec<u8>, tracks: usize) -> Self {
        Self {
            left: head.size,
            group: None,
            bytes: lead.len(),
            lead: Some(lead),
            timecode_ms: None,
            scale_ns: 0,
            spans: vec![None; tracks],
            key_first: vec![false; tracks],
            frames: 0,
        }
    }

    /// Whether an element with this ID belongs to the cluster. A cluster of unknown size ends at the first element that
    /// does not.
    pub(super) fn holds(&self, id: u32) -> bool {
        self.left.is_some()
            || self.group.is_some()
            || !matches!(
                id,
                id::EBML
                    | id::SEGMENT
                    | id::CLUSTER
                    | id::INFO
                    | id::TRACKS
                    | id::TAGS
                    | id::SEEK_HEAD
                    | id::CUES
                    | id::CHAPTERS
                    | id::ATTACHMENTS
            )
    }

    /// Handles the start of a child element.
    pub(super) fn enter(&mut self, head: &Head, size: u64) -> Result<(), SplitError> {
        let damaged = SplitError::Malformed("an element is larger than its parent element");
        let whole = size.checked_add(head.bytes as u64).ok_or(damaged.clone())?;
        let left = self
            .group
            .as_mut()
            .map(|group| &mut group.left)
            .or(self.left.as_mut());
        if let Some(left) = left {
            *left = left.checked_sub(whole).ok_or(damaged)?;
        }
        if head.id == id::BLOCK_GROUP {
            if self.group.is_some() {
                return Err(SplitError::Malformed(
                    "a BlockGroup is nested in another BlockGroup",
                ));
            }
            self.group = Some(Group {
                left: size,
                ..Group::default()
            });
        }
        Ok(())
    }

    /// Whether the previous element ended the cluster. Call this between elements.
    pub(super) fn at_end(&mut self) -> bool {
        if let Some(group) = self.group.take_if(|group| group.left == 0)
            && let Some((mut frame, track)) = group.frame
        {
            frame.key = !group.has_reference;
            self.add(frame, track, group.duration_ticks);
        }
        self.group.is_none() && self.left == Some(0)
    }

    /// Sets the cluster's timestamp, and returns it in milliseconds.
    pub(super) fn set_time(&mut self, ticks: u64, scale_ns: u64) -> Result<u64, SplitError> {
        let ms = u128::from(ticks) * u128::from(scale_ns) / 1_000_000;
        // AWS's acknowledgements contain the timestamp as a signed number.
        let ms = u64::try_from(ms)
            .ok()
            .filter(|ms| i64::try_from(*ms).is_ok())
            .ok_or(SplitError::Malformed("a timestamp is out of range"))?;
        if self.lead.is_none() || self.timecode_ms.is_some() {
            return Err(SplitError::Malformed(
                "a Cluster element has more than one timestamp",
            ));
        }
        self.timecode_ms = Some(ms);
        self.scale_ns = scale_ns;
        Ok(ms)
    }

    /// Handles the start of a block. For the first block, returns the cluster's timestamp and the buffered leading
    /// bytes.
    pub(super) fn frame(
        &mut self,
        frame: Frame,
        track: usize,
    ) -> Result<Option<(u64, Bytes)>, SplitError> {
        let timecode_ms = self.timecode_ms.ok_or(SplitError::Malformed(
            "a Cluster element has frames before its timestamp",
        ))?;
        match &mut self.group {
            Some(Group { frame: Some(_), .. }) => {
                return Err(SplitError::Malformed(
                    "a BlockGroup contains more than one Block",
                ));
            }
            Some(group) => group.frame = Some((frame, track)),
            None => self.add(frame, track, None),
        }
        let ticks = || {
            self.spans
                .iter()
                .flatten()
                .flat_map(|span| [span.first, span.last])
        };
        let first = ticks().min().unwrap_or(frame.ticks).min(frame.ticks);
        let last = ticks().max().unwrap_or(frame.ticks).max(frame.ticks);
        if self.ns(first, last) > SPAN_MS_MAX * 1_000_000 {
            return Err(SplitError::TooLong);
        }
        Ok(self.lead.take().map(|lead| (timecode_ms, lead.into())))
    }

    /// Sets the duration of the current group's frame.
    pub(super) fn set_frame_duration(&mut self, ticks: u64) {
        if let Some(group) = &mut self.group {
            group.duration_ticks = Some(ticks);
        }
    }

    /// Records that the current group's frame references another. The reference may precede or follow the block.
    pub(super) fn mark_frame_dependent(&mut self) {
        if let Some(group) = &mut self.group {
            group.has_reference = true;
        }
    }

    /// Adds to the fragment's size, and returns whether it is within `bytes_max`.
    pub(super) fn count(&mut self, bytes: usize, bytes_max: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.bytes <= bytes_max
    }

    /// Buffers the bytes if the first frame has not arrived yet, and returns whether it did so.
    pub(super) fn lead(&mut self, bytes_max: usize, bytes: &Bytes) -> Result<bool, SplitError> {
        let Some(lead) = &mut self.lead else {
            return Ok(false);
        };
        if lead.len() + bytes.len() > bytes_max {
            return Err(SplitError::Malformed(
                "a Cluster element has too much data before its first frame",
            ));
        }
        lead.extend_from_slice(bytes);
        Ok(true)
    }

    /// Returns the duration in milliseconds, whether the video starts with a keyframe, and the frame count. Returns
    /// `None` if there are no frames.
    pub(super) fn end(self, tracks: &[Track]) -> Result<Option<(u64, bool, u32)>, SplitError> {
        if self.group.is_some() || self.left.is_some_and(|left| left > 0) {
            return Err(SplitError::Truncated);
        }
        if self.frames == 0 {
            return Ok(None);
        }
        let video = tracks.iter().position(Track::is_video);
        let duration_ns = |track: usize| -> Option<u64> {
            let span = self.spans.get(track)?.as_ref()?;
            let between = self.ns(span.first, span.last);
            let last = match (span.last_ticks, tracks.get(track)?.frame_ns) {
                (Some(ticks), _) => ticks.saturating_mul(self.scale_ns),
                (None, Some(frame_ns)) => frame_ns.saturating_mul(u64::from(span.last_frames)),
                (None, None) => between.checked_div(u64::from(span.steps)).unwrap_or(0),
            };
            Some(between + last.min(SPAN_MS_MAX * 1_000_000))
        };
        let duration_ns = video
            .and_then(duration_ns)
            .or_else(|| (0..tracks.len()).filter_map(duration_ns).max())
            .unwrap_or(0);
        let key_first = video.is_none_or(|video| self.key_first[video]);
        Ok(Some((
            (duration_ns + 500_000) / 1_000_000,
            key_first,
            self.frames,
        )))
    }

    fn ns(&self, first: i16, last: i16) -> u64 {
        u64::from(last.abs_diff(first)) * self.scale_ns
    }

    fn add(&mut self, frame: Frame, track: usize, duration_ticks: Option<u64>) {
        self.frames = self.frames.saturating_add(frame.count);
        match &mut self.spans[track] {
            Some(span) => {
                span.steps += 1;
                span.first = span.first.min(frame.ticks);
                if frame.ticks >= span.last {
                    span.last = frame.ticks;
                    span.last_frames = frame.count;
                    span.last_ticks = duration_ticks;
                }
            }
            empty => {
                self.key_first[track] = frame.key;
                *empty = Some(Span {
                    first: frame.ticks,
                    last: frame.ticks,
                    steps: 0,
                    last_frames: frame.count,
                    last_ticks: duration_ticks,
                });
            }
        }
    }
}
