//! Reads a camera or a file with ffmpeg as Matroska fragments. Frames that browsers can play are not re-encoded.

use std::io;
use std::process::Stdio;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use levada_media::matroska::{Piece, SplitError, Splitter};
use serde_json::Value;
use thiserror::Error;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{
    FRAGMENT_BYTES_MAX, FRAGMENT_SECS_MAX, FRAGMENTS_QUEUED, READ_BYTES, STDERR_LINES_MAX,
};

/// Why a source cannot be read.
#[derive(Debug, Error)]
pub enum SourceError {
    /// ffmpeg is not installed.
    #[error(
        "failed to start {program} ({error}); install ffmpeg, which is required to read cameras \
         and video files"
    )]
    Program {
        /// The program that failed to start.
        program: &'static str,
        /// The underlying error.
        error: io::Error,
    },
    /// ffmpeg produced no media.
    #[error("{name} cannot be read: {why}")]
    Unreadable {
        /// The source, without its password.
        name: String,
        /// ffmpeg's last error lines.
        why: String,
    },
    /// The source has no video track.
    #[error("{name} has no video track")]
    NoPicture {
        /// The source, without its password.
        name: String,
    },
    /// ffmpeg's output cannot be split into fragments.
    #[error(transparent)]
    Split(#[from] SplitError),
}

/// A camera or a file.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    /// The path or URL that is passed to ffmpeg.
    address: String,
    /// The address without its password.
    pub(crate) name: String,
    /// Whether the source is an endless real-time stream.
    pub(crate) is_live: bool,
    /// Whether a file is read at playback speed.
    is_slowed: bool,
}

impl Source {
    pub(crate) fn new(address: &str, as_live: bool) -> Self {
        let scheme = address
            .split_once("://")
            .map(|(scheme, _)| scheme.to_ascii_lowercase());
        let is_camera =
            scheme.is_some_and(|scheme| !["file", "http", "https"].contains(&scheme.as_str()));
        Self {
            address: address.to_owned(),
            name: without_password(address),
            is_live: is_camera || as_live,
            is_slowed: as_live && !is_camera,
        }
    }

    /// ffmpeg's input arguments.
    fn input(&self) -> Vec<&str> {
        let mut words = Vec::new();
        if self.address.to_ascii_lowercase().starts_with("rtsp") {
            // UDP loses packets, and each loss corrupts the picture.
            words.extend(["-rtsp_transport", "tcp"]);
        }
        words.extend(["-i", &self.address]);
        words
    }

    fn unreadable(&self, stderr_lines: &str) -> SourceError {
        let said = stderr_lines.replace(&self.address, &self.name);
        SourceError::Unreadable {
            name: self.name.clone(),
            why: if said.is_empty() {
                "ffmpeg failed without an error message".to_owned()
            } else {
                said
            },
        }
    }

    /// Detects the source's tracks.
    async fn probe(&self) -> Result<Tracks, SourceError> {
        let mut command = Command::new("ffprobe");
        command.args([
            "-v",
            "error",
            "-of",
            "json",
            "-show_entries",
            "stream=codec_type,codec_name:format=duration",
        ]);
        command
            .args(self.input())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let output = command
            .output()
            .await
            .map_err(|error| SourceError::Program {
                program: "ffprobe",
                error,
            })?;
        let found = serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default();
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said.lines().last().unwrap_or_default();
            return Err(self.unreadable(last));
        }
        let codec = |kind: &str| {
            let mut tracks = found["streams"].as_array().into_iter().flatten();
            let track = tracks.find(|track| track["codec_type"] == kind)?;
            track["codec_name"].as_str().map(str::to_owned)
        };
        let seconds = found["format"]["duration"]
            .as_str()
            .and_then(|text| text.parse::<f64>().ok());
        Ok(Tracks {
            picture: codec("video").ok_or_else(|| SourceError::NoPicture {
                name: self.name.clone(),
            })?,
            sound: codec("audio"),
            lasts_ms: (seconds.unwrap_or(0.0) * 1000.0) as u64,
        })
    }

    /// Starts ffmpeg.
    pub(crate) async fn open(&self) -> Result<SourceReader, SourceError> {
        let tracks = self.probe().await?;
        let mut command = Command::new("ffmpeg");
        command.args(["-nostdin", "-hide_banner", "-v", "error"]);
        if self.is_slowed {
            command.arg("-re");
        }
        command
            .args(self.input())
            .args(["-map", "0:v:0", "-map", "0:a:0?"]);
        command.args(match tracks.picture.as_str() {
            "h264" | "hevc" => &["-c:v", "copy"][..],
            _ => &[
                "-c:v",
                "libx264",
                "-preset",
                "veryfast",
                "-pix_fmt",
                "yuv420p",
                "-force_key_frames",
                "expr:gte(t,n_forced*2)",
            ],
        });
        command.args([
            "-c:a",
            if tracks.sound.as_deref() == Some("aac") {
                "copy"
            } else {
                "aac"
            },
        ]);
        // Each Matroska cluster is a fragment. It ends before a key frame or at AWS's limit.
        let longest = format!(
            "{}",
            FRAGMENT_SECS_MAX.parse::<f64>().unwrap_or(9.0) * 1000.0
        );
        let largest = (FRAGMENT_BYTES_MAX / 2).to_string();
        command.args([
            "-f",
            "matroska",
            "-live",
            "1",
            "-cluster_time_limit",
            &longest,
            "-cluster_size_limit",
            &largest,
        ]);
        command.args(["-flush_packets", "1", "pipe:1"]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| SourceError::Program {
            program: "ffmpeg",
            error,
        })?;
        let (sender, fragments) = mpsc::channel(FRAGMENTS_QUEUED);
        let (output, stderr_lines) = (child.stdout.take(), child.stderr.take());
        let source = self.clone();
        let started_at_ms = if self.is_live {
            None
        } else {
            Some(now_ms().saturating_sub(tracks.lasts_ms))
        };
        let task = tokio::spawn(async move {
            if let Err(error) = source.read(child, output, stderr_lines, &sender).await {
                // An error means that the receiver was dropped.
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok(SourceReader {
            fragments,
            started_at_ms,
            _task: AbortOnDropHandle::new(task),
        })
    }

    /// Sends each complete fragment to the channel until ffmpeg exits.
    async fn read(
        &self,
        mut child: Child,
        output: Option<impl AsyncRead + Unpin>,
        stderr_lines: Option<ChildStderr>,
        sender: &mpsc::Sender<Result<Fragment, SourceError>>,
    ) -> Result<(), SourceError> {
        let stderr_lines = AbortOnDropHandle::new(tokio::spawn(last_lines(stderr_lines)));
        let mut splitter = Splitter::new(FRAGMENT_BYTES_MAX);
        let mut making = FragmentBuilder::default();
        if let Some(mut output) = output {
            let mut buffer = BytesMut::new();
            loop {
                buffer.reserve(READ_BYTES);
                let read = output.read_buf(&mut buffer).await;
                let pieces = match read {
                    Ok(0) | Err(_) => break,
                    Ok(_) => splitter.push(buffer.split().freeze())?,
                };
                for fragment in pieces.into_iter().filter_map(|piece| making.add(piece)) {
                    if sender.send(Ok(fragment)).await.is_err() {
                        return Ok(());
                    }
                }
            }
        }
        let ended = child.wait().await;
        if ended.is_ok_and(|status| status.success()) {
            for fragment in splitter
                .finish()?
                .into_iter()
                .filter_map(|piece| making.add(piece))
            {
                let _ = sender.send(Ok(fragment)).await;
            }
            return Ok(());
        }
        Err(self.unreadable(&stderr_lines.await.unwrap_or_default()))
    }
}

struct Tracks {
    picture: String,
    sound: Option<String>,
    lasts_ms: u64,
}

/// A source that is being read. Dropping it kills ffmpeg.
pub(crate) struct SourceReader {
    pub(crate) fragments: mpsc::Receiver<Result<Fragment, SourceError>>,
    /// The recording's start time. `None` uses the arrival time.
    pub(crate) started_at_ms: Option<u64>,
    _task: AbortOnDropHandle<()>,
}

/// A complete fragment.
#[derive(Clone, Debug)]
pub(crate) struct Fragment {
    /// The Matroska header that precedes the first fragment of a request.
    pub(crate) header: Bytes,
    pub(crate) timecode_ms: u64,
    pub(crate) duration_ms: u64,
    pub(crate) data: Bytes,
}

/// Assembles a fragment.
#[derive(Default)]
struct FragmentBuilder {
    header: Bytes,
    timecode_ms: u64,
    data: BytesMut,
}

impl FragmentBuilder {
    fn add(&mut self, piece: Piece) -> Option<Fragment> {
        match piece {
            Piece::Header(header) => self.header = header,
            Piece::FragmentStart { timecode_ms } => self.timecode_ms = timecode_ms,
            Piece::Data(data) => self.data.extend_from_slice(&data),
            Piece::FragmentEnd { duration_ms, .. } => {
                return Some(Fragment {
                    header: self.header.clone(),
                    timecode_ms: self.timecode_ms,
                    duration_ms,
                    data: self.data.split().freeze(),
                });
            }
        }
        None
    }
}

async fn last_lines(output: Option<ChildStderr>) -> String {
    let mut last = Vec::new();
    if let Some(output) = output {
        let mut lines = BufReader::new(output).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if last.len() == STDERR_LINES_MAX {
                last.remove(0);
            }
            last.push(line);
        }
    }
    last.join("; ")
}

/// Removes the user name and password from a URL. `url` would misread a camera's password that has an unescaped `#` or `?`.
fn without_password(address: &str) -> String {
    let Some((scheme, rest)) = address.split_once("://") else {
        return address.to_owned();
    };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match authority.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}://{host}{path}"),
        None => address.to_owned(),
    }
}

/// Milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_name_omits_password() {
        for (address, name, is_live) in [
            (
                "rtsp://admin:p@ss@10.0.0.9:554/ch1",
                "rtsp://10.0.0.9:554/ch1",
                true,
            ),
            ("rtsp://camera/ch1", "rtsp://camera/ch1", true),
            (
                "https://ann:secret@example.com",
                "https://example.com",
                false,
            ),
            ("yard@noon.mp4", "yard@noon.mp4", false),
        ] {
            let source = Source::new(address, false);
            assert_eq!((source.name.as_str(), source.is_live), (name, is_live));
        }
        assert!(Source::new("yard.mp4", true).is_live);
    }
}
