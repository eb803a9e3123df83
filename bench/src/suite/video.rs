//! Video streams: a node's resource usage with fifty cameras, the latency until a fragment is persisted and reaches a
//! reader, and the seek time in hours of video.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hdrhistogram::Histogram;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::Bench;
use super::functions::call;
use super::server::Server;
use super::table::{Measurement, ms};
use crate::usage;

const CAMERAS: usize = 50;
/// The data rate of a 4 Mbit/s camera, and its key frame interval.
const CAMERA_BYTES_PER_S: usize = 500_000;
const FRAGMENT_SECS: usize = 2;
const FRAMES_PER_S: usize = 5;
const MEMORY_MIB_MAX: f64 = 1_024.0;
const SEEK_US_MAX: u64 = 100_000;
const WATCHED_US_MAX: u64 = 1_000_000;
/// The size of the video that is used for seeks.
const ARCHIVE_BYTES: usize = 10_000_000_000;
const ARCHIVE_QUICK_BYTES: usize = 1_000_000_000;
/// The number of fragments that may be sent before the first is acknowledged as persisted.
const UNACKNOWLEDGED_FRAGMENTS_MAX: usize = 4;
const SEEKS: usize = 200;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The tag that follows each fragment in a GetMedia response.
const FRAGMENT_TRAILER: &[u8] = b"AWS_KINESISVIDEO_CONTINUATION_TOKEN";

pub(super) async fn video(bench: &mut Bench) -> Result<(), String> {
    let mut node = bench.node("video").await?;
    cameras(bench, &node).await?;
    seeks(bench, &node).await?;
    node.stop()
}

/// Encodes a Matroska element.
fn element(id: &[u8], content: &[u8]) -> Vec<u8> {
    let size = (content.len() as u64 | 1 << 56).to_be_bytes();
    [id, &size, content].concat()
}

/// The Matroska header before the first cluster, with one video track.
fn header() -> Vec<u8> {
    let track = [
        element(&[0xD7], &[1]),
        element(&[0x83], &[1]),
        element(&[0x86], b"V_MPEG4/ISO/AVC"),
    ];
    let tracks = element(&[0xAE], &track.concat());
    [
        element(&[0x1A, 0x45, 0xDF, 0xA3], &[]),
        vec![0x18, 0x53, 0x80, 0x67, 1, 255, 255, 255, 255, 255, 255, 255],
        element(&[0x16, 0x54, 0xAE, 0x6B], &tracks),
    ]
    .concat()
}

/// A fragment, split into the chunks that a camera sends.
fn fragment(timecode_ms: usize) -> Vec<Vec<u8>> {
    let frame = vec![7; CAMERA_BYTES_PER_S / FRAMES_PER_S];
    let count = FRAGMENT_SECS * FRAMES_PER_S;
    let frames = (0..count).map(|index| {
        let at_ms = u16::try_from(index * 1_000 / FRAMES_PER_S).unwrap_or(0);
        let [high, low] = at_ms.to_be_bytes();
        let flags = if index == 0 { 0x80 } else { 0 };
        element(&[0xA3], &[&[0x81, high, low, flags], &frame[..]].concat())
    });
    let mut pieces: Vec<Vec<u8>> = frames.collect();
    let time = element(&[0xE7], &(timecode_ms as u64).to_be_bytes());
    let bytes = time.len() + pieces.iter().map(Vec::len).sum::<usize>();
    let size = (bytes as u64 | 1 << 56).to_be_bytes();
    let head = [&[0x1F, 0x43, 0xB6, 0x75][..], &size, &time, &pieces[0]].concat();
    pieces[0] = head;
    pieces
}

fn to_message(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// A PutMedia connection.
struct Camera {
    sends: OwnedWriteHalf,
    hears: BufReader<OwnedReadHalf>,
}

impl Camera {
    async fn open(node: &Server, stream: &str, start_s: u64) -> Result<Self, String> {
        let connection = TcpStream::connect(&node.http).await.map_err(to_message)?;
        connection.set_nodelay(true).map_err(to_message)?;
        let (hears, mut sends) = connection.into_split();
        let head = format!(
            "POST /putMedia HTTP/1.1\r\nHost: {}\r\nTransfer-Encoding: chunked\r\nx-amzn-stream-name: {stream}\r\nx-amzn-producer-start-timestamp: {start_s}\r\n\r\n",
            node.http
        );
        sends.write_all(head.as_bytes()).await.map_err(to_message)?;
        let mut camera = Self {
            sends,
            hears: BufReader::new(hears),
        };
        camera.send(&header()).await?;
        Ok(camera)
    }

    async fn send(&mut self, piece: &[u8]) -> Result<(), String> {
        let head = format!("{:x}\r\n", piece.len());
        let chunk = [head.as_bytes(), piece, b"\r\n"].concat();
        self.sends.write_all(&chunk).await.map_err(to_message)
    }

    /// Waits until a fragment is acknowledged as persisted.
    async fn wait_for_persisted(&mut self) -> Result<(), String> {
        let mut line = String::new();
        while !line.contains("PERSISTED") {
            line.clear();
            let read = tokio::time::timeout(RESPONSE_TIMEOUT, self.hears.read_line(&mut line));
            let read = read.await.map_err(|_| "a fragment was not persisted")?;
            if read.map_err(to_message)? == 0 || line.contains("ERROR") {
                return Err(format!("a camera was refused: {line}"));
            }
        }
        Ok(())
    }
}

async fn create(node: &Server, name: &str) -> Result<(), String> {
    let stream = json!({ "StreamName": name, "DataRetentionInHours": 24 });
    call(node, "/createStream", &stream).await.map(drop)
}

/// Sends at a camera's rate. Records when each fragment's last byte was sent, and the time from then until it was
/// persisted.
async fn stream_video(
    mut camera: Camera,
    until: Instant,
    took: Arc<Mutex<Histogram<u64>>>,
    left: Arc<Mutex<Vec<Instant>>>,
) -> Result<(), String> {
    let pause = Duration::from_secs(1) / u32::try_from(FRAMES_PER_S).unwrap_or(1);
    let mut next = Instant::now();
    let mut timecode_ms = 0;
    while Instant::now() < until {
        for piece in fragment(timecode_ms) {
            next += pause;
            sleep(next.saturating_duration_since(Instant::now())).await;
            camera.send(&piece).await?;
        }
        let sent = Instant::now();
        left.lock().await.push(sent);
        camera.wait_for_persisted().await?;
        let us = u64::try_from(sent.elapsed().as_micros()).unwrap_or(u64::MAX);
        took.lock().await.record(us).map_err(to_message)?;
        timecode_ms += FRAGMENT_SECS * 1_000;
    }
    Ok(())
}

/// Sends a GetMedia request with the given start selector.
async fn watch(node: &Server, stream: &str, selector: &str) -> Result<TcpStream, String> {
    let mut connection = TcpStream::connect(&node.http).await.map_err(to_message)?;
    let body = format!("{{\"StreamName\":\"{stream}\",\"StartSelector\":{selector}}}");
    let head = format!(
        "POST /getMedia HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n{body}",
        node.http,
        body.len()
    );
    connection
        .write_all(head.as_bytes())
        .await
        .map_err(to_message)?;
    Ok(connection)
}

/// Reads until `expected` occurs. Any bytes that were read after it are discarded.
async fn read_until(connection: &mut TcpStream, expected: &[u8]) -> Result<(), String> {
    let mut buffer = vec![0; 256 << 10];
    let mut filled = 0;
    loop {
        let read = tokio::time::timeout(RESPONSE_TIMEOUT, connection.read(&mut buffer[filled..]));
        let read = read
            .await
            .map_err(|_| "no media was received")?
            .map_err(to_message)?;
        if read == 0 {
            return Err("media ended".to_owned());
        }
        filled += read;
        if memchr::memmem::find(&buffer[..filled], expected).is_some() {
            return Ok(());
        }
        // Retain the tail, because the pattern may be split across reads.
        let retained = filled.min(expected.len());
        buffer.copy_within(filled - retained..filled, 0);
        filled = retained;
    }
}

async fn cameras(bench: &mut Bench, node: &Server) -> Result<(), String> {
    let took = Histogram::<u64>::new(3).map_err(to_message)?;
    let took = Arc::new(Mutex::new(took));
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH);
    let now_s = now_s.map_or(0, |now| now.as_secs());
    for number in 0..CAMERAS {
        create(node, &format!("camera-{number}")).await?;
    }
    let lasts = bench.seconds(120, 20);
    let until = Instant::now() + lasts;
    let cpu_s = usage::cpu_s(&[node.pid()]);
    let mut films = Vec::with_capacity(CAMERAS);
    let first = Arc::new(Mutex::new(Vec::new()));
    for number in 0..CAMERAS {
        let camera = Camera::open(node, &format!("camera-{number}"), now_s).await?;
        let left = if number == 0 {
            Arc::clone(&first)
        } else {
            Arc::default()
        };
        films.push(tokio::spawn(stream_video(
            camera,
            until,
            Arc::clone(&took),
            left,
        )));
        // Staggers the cameras' starts.
        sleep(Duration::from_millis(20)).await;
    }
    let mut seen = Histogram::<u64>::new(3).map_err(to_message)?;
    let now = "{\"StartSelectorType\":\"NOW\"}";
    let mut reader = watch(node, "camera-0", now).await?;
    let watched_until = until - Duration::from_secs(2 * FRAGMENT_SECS as u64);
    while Instant::now() < watched_until {
        read_until(&mut reader, FRAGMENT_TRAILER).await?;
        let left = first.lock().await.last().copied();
        if let Some(left) = left {
            let us = u64::try_from(left.elapsed().as_micros()).unwrap_or(u64::MAX);
            seen.record(us).map_err(to_message)?;
        }
    }
    drop(reader);
    for film in films {
        film.await.map_err(to_message)??;
    }
    let cpu = (usage::cpu_s(&[node.pid()]) - cpu_s) / lasts.as_secs_f64() * 100.0;
    let memory = usage::resident_max_mib(node.pid());
    bench.table.measurement(Measurement {
        name: format!("one node: memory of {CAMERAS} cameras of 4 Mbit/s"),
        measured: format!("{memory:.0} MiB at most ({cpu:.0} % of a core)"),
        target: format!("< {MEMORY_MIB_MAX} MiB"),
        met: Some(memory < MEMORY_MIB_MAX),
        ratio: None,
    });
    let took = took.lock().await;
    for (name, of) in [
        ("until it is acknowledged as persisted", &*took),
        ("until a reader receives it", &seen),
    ] {
        let (p50, p99) = (of.value_at_quantile(0.5), of.value_at_quantile(0.99));
        bench.table.measurement(Measurement {
            name: format!("one node: from a fragment's last byte {name}, p50"),
            measured: format!("{} ms (p99 {} ms)", ms(p50), ms(p99)),
            target: format!("< {} ms", ms(WATCHED_US_MAX)),
            met: Some(p50 < WATCHED_US_MAX),
            ratio: None,
        });
    }
    Ok(())
}

async fn seeks(bench: &mut Bench, node: &Server) -> Result<(), String> {
    let bytes = if bench.quick {
        ARCHIVE_QUICK_BYTES
    } else {
        ARCHIVE_BYTES
    };
    let fragments = bytes / (CAMERA_BYTES_PER_S * FRAGMENT_SECS);
    let start_s = 1_790_000_000;
    create(node, "archive").await?;
    let mut camera = Camera::open(node, "archive", start_s).await?;
    let since = Instant::now();
    for index in 0..fragments {
        let pieces = fragment(index * FRAGMENT_SECS * 1_000);
        camera.send(&pieces.concat()).await?;
        if index >= UNACKNOWLEDGED_FRAGMENTS_MAX {
            camera.wait_for_persisted().await?;
        }
    }
    for _ in 0..UNACKNOWLEDGED_FRAGMENTS_MAX.min(fragments) {
        camera.wait_for_persisted().await?;
    }
    let mb_per_s = bytes as f64 / 1e6 / since.elapsed().as_secs_f64();
    drop(camera);
    let mut took = Histogram::<u64>::new(3).map_err(to_message)?;
    for number in 0..SEEKS {
        // A prime stride scatters the seeks across the archive.
        let index = number * 7_919 % fragments;
        let at_s = start_s + (index * FRAGMENT_SECS) as u64;
        let selector =
            format!("{{\"StartSelectorType\":\"PRODUCER_TIMESTAMP\",\"StartTimestamp\":{at_s}}}");
        let started = Instant::now();
        let mut reader = watch(node, "archive", &selector).await?;
        let expected = format!("{at_s}.000");
        read_until(&mut reader, expected.as_bytes()).await?;
        let us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        took.record(us).map_err(to_message)?;
    }
    let (p50, p99) = (took.value_at_quantile(0.5), took.value_at_quantile(0.99));
    bench.table.measurement(Measurement {
        name: format!(
            "one node: seeking in {} GB of video, p99",
            bytes / 1_000_000_000
        ),
        measured: format!(
            "{} ms (p50 {} ms; one camera sent it at {mb_per_s:.0} MB/s)",
            ms(p99),
            ms(p50)
        ),
        target: format!("< {} ms", ms(SEEK_US_MAX)),
        met: Some(p99 < SEEK_US_MAX),
        ratio: None,
    });
    Ok(())
}
