//! The list of video streams, and a stream's live or recorded playback, with a one-minute clip download.

use levada_admin_model::video::{VideoDetails, VideoList, VideoStream};
use levada_types::calendar::iso8601_ms;
use maud::{Html, html};
use serde::Deserialize;
use serde_json::json;

use super::components::section_error;
use super::topics::next_page_link;
use crate::assets::PLAYER;
use crate::documents::PageError;
use crate::layout::{Page, empty, scope_inputs, time};
use crate::view::{View, parse};
use crate::words;

/// The duration of recorded video that is loaded at a time.
const SHOWN_MS: u64 = 3_600_000;
/// The longest fragment. One that starts this much earlier may contain the requested time.
const FRAGMENT_MS_MAX: u64 = 10_000;
/// The duration of a downloaded clip.
const CLIP_MS: u64 = 60_000;
/// The lifetime of a playback session, which is AWS's maximum.
const SESSION_SECS: u64 = 43_200;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let pending =
        view.fetch::<VideoList>("video/list", json!({ "after": view.query.get("after") }));
    let streams = pending.await?;
    let at_ms = streams.origin.at_ms;
    let body = html! {
        h1 { "Video" }
        @if streams.streams.is_empty() {
            (empty("There are no video streams in this account and region.", &[view.command(&["video", "put", "rtsp://CAMERA/stream", "--stream", "front-door"])]))
        } @else {
            div.table { table {
                thead { tr { th { "Video stream" } th { "Status" } th.number { "Recorded" } th.number { "Retention" } th.number { "Bitrate" } } }
                tbody { @for stream in &streams.streams {
                    @let name = &stream.name;
                    tr data-row {
                        td.name { a href=(view.link(&["video", name], &[])) { (name) } }
                        td data-label="Status" { (now(stream, at_ms)) }
                        td.number data-label="Recorded" { (recorded_range(stream)) }
                        td.number data-label="Retention" { (stream.retention_hours) " h" }
                        td.number data-label="Bitrate" { (rate(stream)) }
                    }
                } }
            } }
            (next_page_link(view, &["video"], streams.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Video".to_owned(),
        section: "video",
        commands: vec![view.scoped_command(&["video", "list"])],
        is_live: true,
        body,
    })
}

fn now(stream: &VideoStream, at_ms: u64) -> Html {
    let silent_ms = stream
        .recording
        .as_ref()
        .and_then(|recording| recording.last_received_ms)
        .map(|last_received_ms| at_ms.saturating_sub(last_received_ms));
    html! {
        @match silent_ms {
            _ if stream.is_live() => { span.good { "live" } }
            Some(ms) => { "no data for " (words::age(ms)) }
            None => { span.soft { "no data yet" } }
        }
    }
}

fn recorded_range(stream: &VideoStream) -> Html {
    let span = stream.span_ms();
    html! { @match span { Some((from_ms, to_ms)) => { (words::age(to_ms.saturating_sub(from_ms))) } None => { span.soft { "–" } } } }
}

fn rate(stream: &VideoStream) -> Html {
    html! { @match stream.recording.as_ref().and_then(|recording| recording.bits_per_s) { Some(bits) => { (words::count(bits / 1_000)) " kbit/s" } None => { span.soft { "–" } } } }
}

#[derive(Deserialize)]
struct HlsSession {
    #[serde(rename = "HLSStreamingSessionURL")]
    url: String,
}

/// Creates an HLS session, and returns its path.
async fn session(view: &View<'_>, name: &str, from_ms: Option<u64>) -> Result<String, PageError> {
    let mut request = json!({
        "StreamName": name,
        "Expires": SESSION_SECS,
        "DisplayFragmentTimestamp": "ALWAYS",
        "HLSFragmentSelector": { "FragmentSelectorType": "PRODUCER_TIMESTAMP" },
    });
    if let Some(from_ms) = from_ms {
        let seconds = |ms: u64| json!(ms as f64 / 1_000.0);
        request["PlaybackMode"] = json!("ON_DEMAND");
        request["HLSFragmentSelector"]["TimestampRange"] = json!({
            "StartTimestamp": seconds(from_ms.saturating_sub(FRAGMENT_MS_MAX)), "EndTimestamp": seconds(from_ms + SHOWN_MS),
        });
    }
    let response = view.call("/GetHLSStreamingSessionURL", request).await?;
    let HlsSession { url } = parse(response)?;
    // Use the page's origin, whatever host name the node advertises.
    let path = url.find("/hls/").map_or("", |at| &url[at..]);
    Ok(path
        .rsplit_once('/')
        .map_or("", |(session, _)| session)
        .to_owned())
}

/// The requested playback time: milliseconds since 1970, or the value of a date input.
fn requested_time(view: &View<'_>) -> Option<u64> {
    let written = view.query.get("at").filter(|at| !at.is_empty())?;
    if let Ok(ms) = written.parse() {
        return Some(ms);
    }
    iso8601_ms(written)?.try_into().ok()
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let VideoDetails { stream, at_ms } = view
        .fetch::<VideoDetails>("video/show", json!({ "name": name }))
        .await?;
    let mut requested = requested_time(view);
    let span = stream.span_ms();
    let is_silent = requested.is_none() && !stream.is_live();
    if let Some((from_ms, to_ms)) = span.filter(|_| is_silent) {
        requested = Some(to_ms.saturating_sub(CLIP_MS).max(from_ms));
    }
    let session = session(view, name, requested).await;
    let body = html! {
        h1 { (name) " " small { "video stream, " (now(&stream, at_ms)) ", retention " (stream.retention_hours) " h" } }
        @match &session {
            Ok(session) => {
                @if is_silent { p.soft { "The stream is not live. Showing the end of the recording." } }
                (player(session, requested))
            }
            Err(error) if error.status == 404 => {
                p.refused { @if span.is_some() { "No video was recorded at that time. Use the timeline below to choose another time." } @else { "No video has been received yet." } }
            }
            Err(error) => { (section_error("The video", error)) }
        }
        @if let Some(span) = span { (time_line(view, name, span, requested)) }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "video",
        commands: vec![view.aws(&[
            "kinesis-video-archived-media",
            "get-hls-streaming-session-url",
            "--stream-name",
            name,
        ])],
        is_live: false,
        body,
    })
}

fn player(session: &str, requested: Option<u64>) -> Html {
    html! {
        div.screen {
            video data-session=(session) data-at=[requested] data-live[requested.is_none()] controls muted autoplay playsinline {}
            p data-said role="status" { "Video playback requires JavaScript." }
        }
        div.actions {
            span { "Playback time: " time data-clock { "…" } }
            a.button data-clip=(CLIP_MS) href=(clip(session, requested.unwrap_or_default())) download { "Download 1-minute clip" }
        }
        script type="module" src=(PLAYER.address()) {}
    }
}

fn clip(session: &str, from_ms: u64) -> String {
    format!(
        "{session}/getClip.mp4?From={from_ms}&To={}",
        from_ms + CLIP_MS
    )
}

fn time_line(
    view: &View<'_>,
    name: &str,
    (from_ms, to_ms): (u64, u64),
    requested: Option<u64>,
) -> Html {
    let at_ms = requested.unwrap_or(to_ms).clamp(from_ms, to_ms);
    let field = |ms: u64| {
        let time = words::iso(ms);
        time.trim_end_matches('Z').to_owned()
    };
    let path = view.link(&["video", name], &[]);
    html! {
        form.timeline action=(path) {
            (scope_inputs(view))
            label { span.unseen { "Playback position" }
                input type="range" data-timeline min=(from_ms) max=(to_ms) value=(at_ms) step="1000"; }
            p.soft { (time(from_ms)) span { (time(to_ms)) } }
        }
        form.actions action=(path) {
            (scope_inputs(view))
            label { span { "Go to time (UTC)" } input type="datetime-local" name="at" step="1" value=(field(at_ms)) required; }
            button { "Go" }
            @if requested.is_some() { a.button href=(path) { "Live" } }
        }
    }
}
