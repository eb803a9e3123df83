//! The URLs that HLS players load. The session token in the path is their only credential.
//!
//! ```text
//! /hls/v1/SESSION/getHLSMasterPlaylist.m3u8                    points to the media playlist
//! /hls/v1/SESSION/getHLSMediaPlaylist.m3u8                     lists the segments
//! /hls/v1/SESSION/getMP4InitFragment.mp4?Tracks=...            the init segment, which the URL itself contains
//! /hls/v1/SESSION/getMP4MediaFragment.mp4?FragmentNumber=...   one fragment
//! /hls/v1/SESSION/getClip.mp4?From=...&To=...                  a time range as a download
//! ```

use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use levada_host::signed_tokens::Kind as Token;
use levada_host::web::memory::RequestBudget;
use levada_host::web::response::{self, HttpResponse};
use levada_host::{Failure, Host, clock, random};
use levada_media::hls::master_playlist;
use levada_media::mp4::media_segment;
use levada_wire::protocol::form::Form;

use super::clip::clip;
use super::playlist::{HeaderCache, no_fragments, read};
use super::session::Session;
use crate::errors::{invalid_argument, not_found};
use crate::shapes::ErrorKind;
use crate::store::{Span, Store};

pub(crate) const PATH: &str = "/hls/v1/";
const PLAYLIST: &str = "application/vnd.apple.mpegurl";
pub(crate) const MP4: &str = "video/mp4";
/// The lowest bandwidth that a master playlist declares.
const BITS_PER_SECOND_MIN: u64 = 100_000;

pub(crate) async fn serve(
    host: &Host,
    store: &Store,
    head: &Parts,
    budget: &RequestBudget<'_>,
) -> HttpResponse {
    let request_id = random::uuid().text();
    let mut response = match respond(host, store, head, budget).await {
        Ok(response) => response,
        Err(failure) => {
            let error = failure.into_aws("GetHLSMediaPlaylist", &request_id);
            response::encoded(crate::errors::encode(&error), &request_id)
        }
    };
    let headers = response.headers_mut();
    headers.insert(
        header::ACCESS_CONTROL_ALLOW_ORIGIN,
        HeaderValue::from_static("*"),
    );
    response
}

fn page(
    content_type: &'static str,
    body: impl Into<bytes::Bytes>,
    cache_control: &'static str,
) -> HttpResponse {
    let mut response = response::page(StatusCode::OK, content_type, body);
    let headers = response.headers_mut();
    headers.insert(
        header::CACHE_CONTROL,
        HeaderValue::from_static(cache_control),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    response
}

const NO_STORE: &str = "no-store";
/// The `Cache-Control` value for fragments, which never change.
const IMMUTABLE_CACHE_CONTROL: &str = "private, max-age=3600, immutable";

async fn respond(
    host: &Host,
    store: &Store,
    head: &Parts,
    budget: &RequestBudget<'_>,
) -> Result<HttpResponse, Failure> {
    host.started().await;
    let signer = host.token_signer();
    let path = head.uri.path().strip_prefix(PATH).unwrap_or_default();
    let (token, file) = path.split_once('/').unwrap_or((path, ""));
    let session = Session::from_token(&signer, token);
    let session = session.filter(|session| host.now_ms() < session.expires_ms);
    let Some(session) = session else {
        let message =
            "The session is invalid or has expired. Call GetHLSStreamingSessionURL for a new one.";
        return Err(ErrorKind::NotAuthorized.error(message).into());
    };
    let account = session.key.account;
    host.quotas
        .admit_endpoint_request(account, 0)
        .map_err(|exceeded| exceeded.error("kinesisvideo", file))?;
    let mut response = serve_file(host, store, head, budget, session, file).await?;
    response::meter(&mut response, &host.quotas, account);
    Ok(response)
}

async fn serve_file(
    host: &Host,
    store: &Store,
    head: &Parts,
    budget: &RequestBudget<'_>,
    session: Session,
    file: &str,
) -> Result<HttpResponse, Failure> {
    let signer = host.token_signer();
    let query = Form::parse(head.uri.query().unwrap_or_default().as_bytes(), b"")?;
    let parameter = |name: &str| query.get(name).unwrap_or_default();
    if file == "getMP4InitFragment.mp4" {
        let init = signer.verify(Token::VideoTracks, parameter("Tracks"));
        let init = init.ok_or_else(|| {
            invalid_argument("The Tracks parameter is invalid. Use the URL in the media playlist.")
        })?;
        return Ok(page(MP4, init, IMMUTABLE_CACHE_CONTROL));
    }
    let recording = store.open(&session.key).await?;
    let recording = recording.filter(|found| found.row.created_ms == session.created_ms);
    let recording = recording.ok_or_else(not_found)?;
    match file {
        "getHLSMasterPlaylist.m3u8" => {
            let window = session.window(&recording).await?;
            let last = window.fragments.last().ok_or_else(no_fragments)?;
            let tracks = HeaderCache::new(&recording).tracks(last).await?;
            let bits = window
                .fragments
                .iter()
                .map(|fragment| fragment.bytes * 8_000 / fragment.duration_ms.max(1));
            let bits = bits.max().unwrap_or(0).max(BITS_PER_SECOND_MIN);
            let playlist = master_playlist(&tracks.codecs, bits, "getHLSMediaPlaylist.m3u8");
            Ok(page(PLAYLIST, playlist, NO_STORE))
        }
        "getHLSMediaPlaylist.m3u8" => {
            let init_uri = |init: &[u8]| {
                let tracks = signer.sign(Token::VideoTracks, init);
                format!("getMP4InitFragment.mp4?Tracks={tracks}")
            };
            let (playlist, share) = session.playlist(&recording, &init_uri, budget).await?;
            Ok(response::with_memory_share(
                page(PLAYLIST, playlist.text(), NO_STORE),
                Some(share),
            ))
        }
        "getMP4MediaFragment.mp4" => {
            let number = parameter("FragmentNumber").parse();
            let number = number
                .map_err(|_| invalid_argument("FragmentNumber is not a valid fragment number."))?;
            let fragment = recording.find(number).await?;
            let fragment = fragment.filter(|fragment| session.may_play(fragment));
            let fragment = fragment.ok_or_else(no_fragments)?;
            let tracks = HeaderCache::new(&recording).tracks(&fragment).await?;
            let loaded = read(&recording, &fragment, &tracks.header, budget).await?;
            let number = u32::try_from(fragment.position % (1 << 32)).unwrap_or(1);
            let segment =
                media_segment(&tracks.codecs, &loaded.frames, fragment.producer_ms, number);
            Ok(response::with_memory_share(
                page(MP4, segment, IMMUTABLE_CACHE_CONTROL),
                loaded.share,
            ))
        }
        "getClip.mp4" => {
            let time = |name: &str| {
                let time = parameter(name).parse::<u64>();
                time.map_err(|_| {
                    invalid_argument(format!("{name} is not a time in milliseconds since 1970."))
                })
            };
            let span = Span {
                clock: session.clock,
                from_ms: time("From")?,
                to_ms: time("To")?,
            };
            let name = format!("{} {}", recording.key.name, clock::iso(span.from_ms));
            // The URL is the credential: there is no caller to authorize again.
            let revoked = Box::pin(std::future::pending());
            let frames = clip(host, recording, span, Some(&session), revoked).await?;
            let mut response = response::stream(frames, MP4, &random::uuid().text());
            // Some file systems forbid colons.
            let disposition = format!("attachment; filename=\"{}.mp4\"", name.replace(':', "."));
            if let Ok(disposition) = HeaderValue::try_from(disposition) {
                response
                    .headers_mut()
                    .insert(header::CONTENT_DISPOSITION, disposition);
            }
            Ok(response)
        }
        _ => Err(not_found()),
    }
}
