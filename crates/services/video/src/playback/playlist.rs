//! Selects the fragments of an HLS session, and builds its media playlist.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use levada_host::web::memory::{Full, RequestBudget, Share};
use levada_host::{Failure, clock};
use levada_media::hls::{MediaPlaylist, Segment};
use levada_media::matroska::{Frame, Header, frames};
use levada_media::mp4::{Codecs, Unplayable, init_segment};

use super::session::Session;
use crate::shapes::{ErrorKind, HLSDiscontinuityMode, HLSPlaybackMode};
use crate::store::{Clock, Fragment, ReadError, Recording, Span};

/// The largest gap or overlap between fragments that is not a discontinuity, as in AWS's `ON_DISCONTINUITY`.
const GAP_MS_MAX: u64 = 50;
/// Maximum size of an MP4 init segment, which is embedded in URLs.
const INIT_BYTES_MAX: usize = 16 << 10;
/// Memory for a parsed frame and its entry in a segment, besides its data.
const BYTES_PER_FRAME: usize = 128;

/// A parsed Matroska header and its MP4 init segment.
#[derive(Clone, Debug)]
pub(crate) struct Tracks {
    pub(crate) header: Header,
    pub(crate) codecs: Codecs,
    pub(crate) init: Bytes,
}

/// Caches the last header, which consecutive fragments usually share.
pub(crate) struct HeaderCache<'a> {
    recording: &'a Recording,
    last: Option<(u64, Arc<Tracks>)>,
}

impl<'a> HeaderCache<'a> {
    pub(crate) const fn new(recording: &'a Recording) -> Self {
        Self {
            recording,
            last: None,
        }
    }

    pub(crate) async fn tracks(&mut self, fragment: &Fragment) -> Result<Arc<Tracks>, Failure> {
        let id = fragment.header_id();
        if let Some((cached, tracks)) = &self.last
            && *cached == id
        {
            return Ok(Arc::clone(tracks));
        }
        let bytes = self.recording.header(fragment).await.map_err(read_error)?;
        let header = Header::parse(&bytes).map_err(|error| unplayable(&error.into()))?;
        let codecs = Codecs::from_header(&header).map_err(|error| unplayable(&error))?;
        let init = init_segment(&codecs);
        if init.len() > INIT_BYTES_MAX {
            let message = "The codec private data of the stream is too long.";
            return Err(ErrorKind::InvalidCodecPrivateData.error(message).into());
        }
        let tracks = Arc::new(Tracks {
            header,
            codecs,
            init,
        });
        self.last = Some((id, Arc::clone(&tracks)));
        Ok(tracks)
    }
}

pub(crate) fn read_error(error: ReadError) -> Failure {
    match error {
        ReadError::Expired => no_fragments(),
        ReadError::Route(error) => error.into(),
    }
}

pub(crate) fn no_fragments() -> Failure {
    let message = "No fragments found in the stream for the streaming request.";
    ErrorKind::ResourceNotFound.error(message).into()
}

pub(crate) fn memory_exhausted(_: Full) -> Failure {
    let message = "The node has reached its memory limit for playback. Retry shortly.";
    ErrorKind::ClientLimitExceeded.error(message).into()
}

fn playlist_too_large(_: Full) -> Failure {
    let message = "There is not enough memory for this playlist. Retry, or lower MaxMediaPlaylistFragmentResults.";
    ErrorKind::ClientLimitExceeded.error(message).into()
}

fn unplayable(error: &Unplayable) -> Failure {
    let kind = match error {
        Unplayable::Codec(_) => ErrorKind::UnsupportedStreamMediaType,
        Unplayable::NoCodecPrivate(_) => ErrorKind::MissingCodecPrivateData,
        Unplayable::CodecPrivate(_) => ErrorKind::InvalidCodecPrivateData,
        Unplayable::Fragment(_) => ErrorKind::InvalidMediaFrame,
    };
    let mut message = error.to_string();
    if let Some(first) = message.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    kind.error(message + ".").into()
}

pub(crate) struct LoadedFragment {
    pub(crate) frames: Vec<Frame>,
    /// Reserves memory for the fragment and for its MP4 copy.
    pub(crate) share: Option<Share>,
}

/// Reads and parses a fragment, first waiting for memory.
pub(crate) async fn read(
    recording: &Recording,
    fragment: &Fragment,
    header: &Header,
    budget: &RequestBudget<'_>,
) -> Result<LoadedFragment, Failure> {
    let bytes = usize::try_from(fragment.bytes).unwrap_or(usize::MAX);
    let needed = bytes
        .saturating_mul(2)
        .saturating_add(fragment.frames as usize * BYTES_PER_FRAME);
    let share = budget.wait_for(needed).await.map_err(memory_exhausted)?;
    let mut data = BytesMut::with_capacity(bytes);
    let mut parts = recording.parts(fragment);
    while let Some(part) = parts.next().await.map_err(read_error)? {
        data.extend_from_slice(&part);
    }
    let frames = frames(header, &data.freeze()).map_err(|error| unplayable(&error.into()))?;
    Ok(LoadedFragment { frames, share })
}

/// The fragments currently in a playlist.
pub(crate) struct Window {
    pub(crate) fragments: Vec<Fragment>,
    pub(crate) has_ended: bool,
}

impl Session {
    const fn span(&self) -> Span {
        Span {
            clock: self.clock,
            from_ms: self.from_ms,
            to_ms: self.to_ms,
        }
    }

    pub(crate) fn may_play(&self, fragment: &Fragment) -> bool {
        if self.mode == HLSPlaybackMode::Live {
            // The maximum age of a fragment in the session's first playlist.
            let before_ms = (self.fragments_max as u64 + 3) * 10_000;
            return fragment.server_ms + before_ms >= self.started_ms;
        }
        (self.from_ms..=self.to_ms).contains(&self.clock.timestamp_ms(fragment))
    }

    pub(crate) async fn window(&self, recording: &Recording) -> Result<Window, Failure> {
        let mut has_ended = false;
        let mut fragments = match self.mode {
            HLSPlaybackMode::Live => {
                let mut latest = recording.latest(self.fragments_max).await?;
                // Playback can start only at a key frame.
                let first = latest
                    .iter()
                    .position(|fragment| fragment.starts_with_key_frame);
                latest.drain(..first.unwrap_or(0));
                latest
            }
            HLSPlaybackMode::OnDemand => {
                has_ended = true;
                recording.range(self.span(), 0, self.fragments_max).await?
            }
            HLSPlaybackMode::LiveReplay => {
                let first = recording.range(self.span(), 0, 1).await?;
                let Some(first) = first.first() else {
                    return Err(no_fragments());
                };
                let played_ms = recording.now_ms().saturating_sub(self.started_ms);
                let now_ms = self.clock.timestamp_ms(first) + played_ms;
                let max = self.fragments_max as u64;
                let end = recording.position_at(self.clock, now_ms).await? + 1;
                let from = end.max(first.position + max) - max;
                let window = recording
                    .range(self.span(), from, self.fragments_max)
                    .await?;
                has_ended = window.len() < self.fragments_max && self.to_ms < recording.now_ms();
                window
            }
        };
        if self.clock == Clock::Producer {
            fragments = deduplicate(fragments);
        }
        Ok(Window {
            fragments,
            has_ended,
        })
    }

    /// Builds the media playlist. The returned share reserves memory for the playlist and its text.
    pub(crate) async fn playlist(
        &self,
        recording: &Recording,
        init_uri: &(dyn Fn(&[u8]) -> String + Sync),
        budget: &RequestBudget<'_>,
    ) -> Result<(MediaPlaylist, Share), Failure> {
        let mut share = budget.take(0).map_err(memory_exhausted)?;
        let Window {
            fragments,
            has_ended,
        } = self.window(recording).await?;
        let mut headers = HeaderCache::new(recording);
        let mut segments = Vec::with_capacity(fragments.len());
        let mut previous: Option<&Fragment> = None;
        let mut init: Option<(Arc<Tracks>, String)> = None;
        for (position, fragment) in fragments.iter().enumerate() {
            let tracks = headers.tracks(fragment).await?;
            let init_uri = match &init {
                Some((cached, uri)) if cached.init == tracks.init => uri.clone(),
                _ => init_uri(&tracks.init),
            };
            // Each segment has its own copy of the URI, which can be tens of kilobytes.
            let reserved = budget.take(2 * (init_uri.len() + size_of::<Segment>()));
            share.join(reserved.map_err(playlist_too_large)?);
            init = Some((tracks, init_uri.clone()));
            let is_discontinuous = match self.discontinuity_mode {
                HLSDiscontinuityMode::Always => true,
                HLSDiscontinuityMode::Never => false,
                HLSDiscontinuityMode::OnDiscontinuity => {
                    previous.is_some_and(|previous| !is_contiguous(previous, fragment))
                }
            };
            let next = fragments
                .get(position + 1)
                .filter(|next| is_contiguous(fragment, next));
            let duration_ms = match next {
                Some(next) => next.producer_ms - fragment.producer_ms,
                None => fragment.duration_ms,
            };
            segments.push(Segment {
                uri: format!("getMP4MediaFragment.mp4?FragmentNumber={}", fragment.number),
                init_uri,
                duration_ms,
                is_discontinuous,
                program_date_time: self
                    .has_timestamps
                    .then(|| clock::iso_ms(self.clock.timestamp_ms(fragment))),
            });
            previous = Some(fragment);
        }
        // Count back from the last position, because duplicates may have been removed before it.
        let last = fragments.last().map_or(0, |last| last.position);
        let first_number = (last + 1).saturating_sub(fragments.len() as u64);
        let playlist = MediaPlaylist {
            first_number,
            discontinuities_before: if self.discontinuity_mode == HLSDiscontinuityMode::Always {
                first_number
            } else {
                0
            },
            has_ended,
            segments,
        };
        Ok((playlist, share))
    }
}

/// Keeps the newest fragment for each producer timestamp. A producer resends fragments after a failover.
pub(crate) fn deduplicate(mut fragments: Vec<Fragment>) -> Vec<Fragment> {
    let mut seen = HashSet::new();
    fragments.reverse();
    fragments.retain(|fragment| seen.insert(fragment.producer_ms));
    fragments.reverse();
    fragments
}

pub(crate) fn is_contiguous(previous: &Fragment, next: &Fragment) -> bool {
    let end_ms = previous.producer_ms + previous.duration_ms;
    next.producer_ms > previous.producer_ms && end_ms.abs_diff(next.producer_ms) <= GAP_MS_MAX
}
