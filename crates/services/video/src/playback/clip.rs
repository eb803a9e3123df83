//! Streams the fragments of a time range as one MP4 file.

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::web::memory::{ConnectionLimit, RequestBudget, Share};
use levada_host::web::response::{self, FrameSender, Frames};
use levada_host::{Failure, Host};
use levada_media::mp4::Clip;

use super::playlist::{
    HeaderCache, deduplicate, is_contiguous, memory_exhausted, no_fragments, read,
};
use super::session::Session;
use crate::errors::too_many_readers;
use crate::limits::SEND_TIMEOUT;
use crate::shapes::ErrorKind;
use crate::store::{Fragment, Recording, Span};

/// AWS's quotas for a clip.
const FRAGMENTS_MAX: usize = 200;
const BYTES_MAX: u64 = 100_000_000;
const QUEUED_PIECES_MAX: usize = 4;
/// Maximum size of a piece of the response. It is small, because queued pieces are outside the memory budget.
const PIECE_BYTES_MAX: usize = 64 << 10;
/// Frames of a clip: 200 fragments of 10 s, at 120 frames per second and with audio.
const FRAMES_MAX: usize = 400_000;
/// Memory for one frame in a clip's tables, which are held until the clip is sent.
const TABLE_BYTES_PER_FRAME: usize = 80;

/// Starts streaming a clip. With a session, it contains only fragments that the session may play.
pub(crate) async fn clip(
    host: &Host,
    recording: Recording,
    span: Span,
    session: Option<&Session>,
    revoked: BoxFuture<'static, Failure>,
) -> Result<Frames, Failure> {
    let mut fragments = deduplicate(recording.range(span, 0, FRAGMENTS_MAX).await?);
    fragments.retain(|fragment| session.is_none_or(|session| session.may_play(fragment)));
    let mut bytes = 0;
    let count = fragments.iter().take_while(|fragment| {
        bytes += fragment.bytes;
        bytes <= BYTES_MAX
    });
    let count = count.count();
    fragments.truncate(count);
    let permit = recording.store.reader_permit();
    let permit = permit.ok_or_else(too_many_readers)?;
    let process = host.process.memory.clone();
    let own = ConnectionLimit::for_responses();
    let tables = ConnectionLimit::for_responses();
    let (clip, fragments, shares) = build_tables(
        &recording,
        fragments,
        &own.budget(&process, false),
        &tables.budget(&process, false),
    )
    .await?;
    let (sender, frames) = response::frames(QUEUED_PIECES_MAX);
    tokio::spawn(async move {
        let _reservations = (permit, shares);
        let budget = own.budget(&process, false);
        let sent = tokio::select! {
            sent = send(&recording, &clip, &fragments, &budget, &sender) => sent,
            _ = revoked => None,
        };
        if sent.is_none() {
            sender.abort();
        }
    });
    Ok(frames)
}

/// Builds the MP4 sample tables, and returns the fragments that they cover. The clip ends where the codecs change.
async fn build_tables(
    recording: &Recording,
    mut fragments: Vec<Fragment>,
    budget: &RequestBudget<'_>,
    tables: &RequestBudget<'_>,
) -> Result<(Clip, Vec<Fragment>, Vec<Share>), Failure> {
    let (mut frames, mut shares) = (0, Vec::new());
    let mut headers = HeaderCache::new(recording);
    let first = headers
        .tracks(fragments.first().ok_or_else(no_fragments)?)
        .await?;
    let mut clip = Clip::new(first.codecs.clone());
    let mut at_ms = 0;
    let mut count = 0;
    for (position, fragment) in fragments.iter().enumerate() {
        let tracks = headers.tracks(fragment).await?;
        if tracks.codecs != first.codecs {
            break;
        }
        if let Some(previous) = position.checked_sub(1).map(|previous| &fragments[previous]) {
            // Skip gaps in the recording.
            at_ms += if is_contiguous(previous, fragment) {
                fragment.producer_ms - previous.producer_ms
            } else {
                previous.duration_ms
            };
        }
        let loaded = read(recording, fragment, &tracks.header, budget).await?;
        frames += loaded.frames.len();
        if frames > FRAMES_MAX {
            let message = format!(
                "The clip has more than {FRAMES_MAX} frames. Request a shorter time range."
            );
            return Err(ErrorKind::InvalidArgument.error(message).into());
        }
        shares.push(
            tables
                .take(loaded.frames.len() * TABLE_BYTES_PER_FRAME)
                .map_err(memory_exhausted)?,
        );
        clip.push(&loaded.frames, at_ms);
        count += 1;
    }
    fragments.truncate(count);
    Ok((clip, fragments, shares))
}

/// Returns `None` if the file could not be sent completely.
async fn send(
    recording: &Recording,
    clip: &Clip,
    fragments: &[Fragment],
    budget: &RequestBudget<'_>,
    sender: &FrameSender,
) -> Option<()> {
    send_pieces(sender, &clip.head()).await?;
    let mut headers = HeaderCache::new(recording);
    for fragment in fragments {
        let tracks = headers.tracks(fragment).await.ok()?;
        let loaded = read(recording, fragment, &tracks.header, budget)
            .await
            .ok()?;
        let mut data = bytes::BytesMut::new();
        for frame in clip.data(&loaded.frames) {
            data.extend_from_slice(&frame);
        }
        send_pieces(sender, &data).await?;
    }
    Some(())
}

/// Sends copies, so that a piece waiting for a slow reader does not keep its whole fragment in memory.
async fn send_pieces(sender: &FrameSender, data: &[u8]) -> Option<()> {
    for piece in data.chunks(PIECE_BYTES_MAX) {
        sender
            .frames
            .send_timeout(Bytes::copy_from_slice(piece), SEND_TIMEOUT)
            .await
            .ok()?;
    }
    Some(())
}
