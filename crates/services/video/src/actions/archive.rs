//! The actions that select fragments by time: ListFragments, GetClip and GetHLSStreamingSessionURL.

use levada_host::Failure;
use levada_host::web::response::Frames;
use levada_shapes::Timestamp;
use levada_wire::AwsError;

use super::call::Call;
use super::paging::{PAGE_ITEMS_DEFAULT, decode_token, encode_token};
use crate::errors::invalid_argument;
use crate::playback::clip::clip;
use crate::playback::endpoint::PATH;
use crate::playback::playlist::{HeaderCache, no_fragments};
use crate::playback::session::Session;
use crate::shapes::{
    ContainerFormat, ErrorKind, Fragment, FragmentSelectorType, GetClipInput,
    GetHLSStreamingSessionURLInput, GetHLSStreamingSessionURLOutput, HLSDiscontinuityMode,
    HLSDisplayFragmentTimestamp, HLSFragmentSelector, HLSPlaybackMode, ListFragmentsInput,
    ListFragmentsOutput,
};
use crate::store::{Clock, Recording, Span};

const SESSION_SECS_DEFAULT: u32 = 300;
const LIVE_FRAGMENTS_DEFAULT: u64 = 5;
const ON_DEMAND_FRAGMENTS_DEFAULT: u64 = 1_000;
/// A live session requires a fragment no older than this.
const LIVE_AGE_MS_MAX: u64 = 30_000;
/// The longest time range of a session or clip; AWS's quota.
const SPAN_MS_MAX: u64 = 24 * 3_600_000;

impl Call<'_> {
    pub(super) async fn list_fragments(
        &self,
        input: ListFragmentsInput,
    ) -> Result<ListFragmentsOutput, Failure> {
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        let span = input.fragment_selector.map_or(Span::ALL, |selector| {
            let range = selector.timestamp_range;
            selector_span(
                selector.fragment_selector_type,
                range.start_timestamp,
                range.end_timestamp,
            )
        });
        if span.from_ms > span.to_ms {
            return Err(invalid_argument(
                "StartTimestamp must not be later than EndTimestamp.",
            ));
        }
        let max = input
            .max_results
            .map_or(PAGE_ITEMS_DEFAULT, |max| max as usize);
        let found = recording
            .range(span, decode_token(input.next_token)?, max + 1)
            .await?;
        let fragments = found.iter().take(max).map(|fragment| Fragment {
            fragment_number: Some(fragment.number.to_string()),
            fragment_size_in_bytes: fragment.bytes.try_into().ok(),
            producer_timestamp: Some(Timestamp::from_millis(fragment.producer_ms)),
            server_timestamp: Some(Timestamp::from_millis(fragment.server_ms)),
            fragment_length_in_milliseconds: fragment.duration_ms.try_into().ok(),
        });
        Ok(ListFragmentsOutput {
            fragments: Some(fragments.collect()),
            next_token: found.get(max).map(|next| encode_token(next.position)),
        })
    }

    pub(super) async fn get_clip(&self, input: GetClipInput) -> Result<Frames, Failure> {
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        require_retention(&recording)?;
        let selector = input.clip_fragment_selector;
        let range = selector.timestamp_range;
        let span = selector_span(
            selector.fragment_selector_type,
            range.start_timestamp,
            range.end_timestamp,
        );
        check_span(span, self.host.now_ms())?;
        let revoked = self.until_revoked(&recording);
        clip(self.host, recording, span, None, revoked).await
    }

    pub(super) async fn create_hls_session(
        &self,
        input: GetHLSStreamingSessionURLInput,
    ) -> Result<GetHLSStreamingSessionURLOutput, Failure> {
        let recording = self.open(input.stream_name, input.stream_arn).await?;
        require_retention(&recording)?;
        if input.container_format == Some(ContainerFormat::MpegTs) {
            return Err(invalid_argument(
                "MPEG_TS is not supported. Use FRAGMENTED_MP4.",
            ));
        }
        let now_ms = self.host.now_ms();
        let mode = input.playback_mode.unwrap_or(HLSPlaybackMode::Live);
        let span = session_span(
            mode,
            input.hls_fragment_selector.unwrap_or_default(),
            now_ms,
        )?;
        let fragments_max = input
            .max_media_playlist_fragment_results
            .unwrap_or(match mode {
                HLSPlaybackMode::OnDemand => ON_DEMAND_FRAGMENTS_DEFAULT,
                _ => LIVE_FRAGMENTS_DEFAULT,
            });
        let session = Session {
            key: recording.key.clone(),
            created_ms: recording.row.created_ms,
            started_ms: now_ms,
            expires_ms: now_ms + u64::from(input.expires.unwrap_or(SESSION_SECS_DEFAULT)) * 1_000,
            mode,
            clock: span.clock,
            from_ms: span.from_ms,
            to_ms: span.to_ms,
            fragments_max: fragments_max as usize,
            discontinuity_mode: input.discontinuity_mode.unwrap_or(match span.clock {
                Clock::Producer => HLSDiscontinuityMode::Never,
                Clock::Server => HLSDiscontinuityMode::Always,
            }),
            has_timestamps: input.display_fragment_timestamp
                == Some(HLSDisplayFragmentTimestamp::Always),
        };
        let window = session.window(&recording).await?;
        let last = window.fragments.last().ok_or_else(no_fragments)?;
        if mode == HLSPlaybackMode::Live && last.server_ms + LIVE_AGE_MS_MAX < now_ms {
            return Err(no_fragments());
        }
        // Report unsupported codecs now, because players rarely show an error's message.
        HeaderCache::new(&recording).tracks(last).await?;
        let base = self.caller.base_url(&self.host.options);
        let signer = self.host.token_signer();
        let token = session.to_token(&signer);
        Ok(GetHLSStreamingSessionURLOutput {
            hls_streaming_session_url: Some(format!(
                "{base}{PATH}{token}/getHLSMasterPlaylist.m3u8"
            )),
        })
    }
}

fn require_retention(recording: &Recording) -> Result<(), AwsError> {
    if recording.row.retention_hours == 0 {
        let message =
            "The stream's DataRetentionInHours is 0. Increase it with UpdateDataRetention.";
        return Err(ErrorKind::NoDataRetention.error(message));
    }
    Ok(())
}

fn selector_clock(selector: FragmentSelectorType) -> Clock {
    match selector {
        FragmentSelectorType::ProducerTimestamp => Clock::Producer,
        FragmentSelectorType::ServerTimestamp => Clock::Server,
    }
}

fn selector_span(selector: FragmentSelectorType, start: Timestamp, end: Timestamp) -> Span {
    Span {
        clock: selector_clock(selector),
        from_ms: start.as_millis(),
        to_ms: end.as_millis(),
    }
}

/// Validates a range to play. A server timestamp must not be later than `latest_ms`.
fn check_span(span: Span, latest_ms: u64) -> Result<Span, Failure> {
    let message = if span.to_ms <= span.from_ms {
        "EndTimestamp must be later than StartTimestamp."
    } else if span.to_ms - span.from_ms > SPAN_MS_MAX {
        "EndTimestamp must be within 24 hours of StartTimestamp."
    } else if span.clock == Clock::Server && span.to_ms > latest_ms {
        "EndTimestamp must be in the past."
    } else {
        return Ok(span);
    };
    Err(invalid_argument(message))
}

fn session_span(
    mode: HLSPlaybackMode,
    selector: HLSFragmentSelector,
    now_ms: u64,
) -> Result<Span, Failure> {
    use HLSPlaybackMode::{Live, LiveReplay, OnDemand};

    let clock = selector
        .fragment_selector_type
        .map_or(Clock::Server, selector_clock);
    let span = |from_ms, to_ms| Span {
        clock,
        from_ms,
        to_ms,
    };
    let has_range = selector.timestamp_range.is_some();
    let range = selector.timestamp_range.unwrap_or_default();
    let start = range.start_timestamp.map(Timestamp::as_millis);
    match (mode, start, range.end_timestamp.map(Timestamp::as_millis)) {
        (Live, ..) if has_range => Err(invalid_argument(
            "TimestampRange must not be specified for the PlaybackMode LIVE.",
        )),
        (Live, ..) => Ok(span(0, 0)),
        (_, None, _) => Err(invalid_argument("StartTimestamp must be specified.")),
        (LiveReplay, Some(start), None) => Ok(span(start, u64::MAX)),
        (LiveReplay, Some(start), Some(end)) => check_span(span(start, end), u64::MAX),
        (OnDemand, _, None) => Err(invalid_argument("EndTimestamp must be specified.")),
        (OnDemand, Some(start), Some(end)) => check_span(span(start, end), now_ms),
    }
}
