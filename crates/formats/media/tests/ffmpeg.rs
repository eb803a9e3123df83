//! Converts streams from ffmpeg to every output format, and checks that ffmpeg decodes the same frames from each.

use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use levada_media::matroska::{
    FRAGMENT_NUMBER, Frame, Header, MILLIS_BEHIND_NOW, Piece, Splitter, frames, tags,
};
use levada_media::mp4::{Clip, Codecs, init_segment, media_segment};

/// Four seconds of video.
const PICTURE: &[&str] = &[
    "-f",
    "lavfi",
    "-i",
    "testsrc=size=320x240:rate=25:duration=4",
];
/// Four seconds of a tone.
const SOUND: &[&str] = &[
    "-f",
    "lavfi",
    "-i",
    "sine=frequency=440:sample_rate=44100:duration=4",
    "-c:a",
    "aac",
];
/// The simulated start time of the stream, in milliseconds since 1970.
const START_TIME_MS: u64 = 1_797_610_366_958;

fn ffmpeg(program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(["-v", "error"]).args(arguments);
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("failed to run {program} (Debian package ffmpeg): {error}"));
    let problems = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {problems}");
    String::from_utf8(output.stdout).expect("text")
}

/// The digest of each decoded frame, by track and in presentation order.
fn frame_digests(file: &Path) -> Vec<Vec<String>> {
    let file = file.to_str().expect("a path");
    let tracks = ffmpeg(
        "ffprobe",
        &["-show_entries", "stream=index", "-of", "csv=p=0", file],
    );
    let digests = |track: &str| -> Vec<String> {
        let map = format!("0:{track}");
        // Do not fill gaps, because that would add frames that were never sent.
        let text = ffmpeg(
            "ffmpeg",
            &[
                // Also compare the audio encoder's priming frame, which only the Matroska file marks for skipping.
                "-flags2",
                "+skip_manual",
                "-i",
                file,
                "-map",
                &map,
                "-fps_mode",
                "passthrough",
                "-f",
                "framehash",
                "-",
            ],
        );
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines
            .map(|line| {
                // The hash of the data precedes those of any side data.
                line.split(',').nth(5).unwrap_or_default().trim().to_owned()
            })
            .collect()
    };
    tracks.split_whitespace().map(digests).collect()
}

struct Fragment {
    at_ms: u64,
    data: Bytes,
    frames: Vec<Frame>,
}

/// Splits a file as PutMedia splits a camera's stream.
fn ingest(file: &Path) -> (Bytes, Vec<Fragment>) {
    let mut splitter = Splitter::new(50 << 20);
    let mut pieces = Vec::new();
    for chunk in std::fs::read(file).expect("the stream").chunks(1400) {
        pieces.extend(
            splitter
                .push(Bytes::copy_from_slice(chunk))
                .expect("a stream"),
        );
    }
    pieces.extend(splitter.finish().expect("a complete stream"));
    let (mut header, mut fragments, mut data) = (Bytes::new(), Vec::new(), Vec::new());
    let mut at_ms = 0;
    for piece in pieces {
        match piece {
            Piece::Header(bytes) => header = bytes,
            Piece::FragmentStart { timecode_ms } => at_ms = timecode_ms,
            Piece::Data(bytes) => data.extend_from_slice(&bytes),
            Piece::FragmentEnd {
                frames: count,
                keyframe_first,
                ..
            } => {
                let data = Bytes::from(std::mem::take(&mut data));
                let frames =
                    frames(&Header::parse(&header).expect("a header"), &data).expect("frames");
                assert_eq!((frames.len(), keyframe_first), (count as usize, true));
                fragments.push(Fragment {
                    at_ms,
                    data,
                    frames,
                });
            }
        }
    }
    (header, fragments)
}

struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn check(name: &str, inputs: &[&str], codecs: &str) {
    let scratch =
        Scratch(std::env::temp_dir().join(format!("levada-media-{name}-{}", std::process::id())));
    let directory = &scratch.0;
    std::fs::create_dir_all(directory).expect("a directory");
    let source = directory.join("source.mkv");
    // Clusters begin at key frames, each second.
    let muxer = [
        "-g",
        "25",
        "-cluster_size_limit",
        "10M",
        "-cluster_time_limit",
        "9900",
        "-live",
        "1",
        "-y",
    ];
    ffmpeg(
        "ffmpeg",
        &[inputs, &muxer, &[source.to_str().expect("a path")]].concat(),
    );
    let expected = frame_digests(&source);
    assert!(
        expected.iter().all(|digests| digests.len() >= 100),
        "{name}: the source is whole"
    );

    let (header, fragments) = ingest(&source);
    assert_eq!(fragments.len(), 4, "{name}");
    let same = |written: &str, content: &[Bytes]| {
        let written = directory.join(written);
        std::fs::write(&written, content.concat()).expect("written");
        assert_eq!(frame_digests(&written), expected, "{}", written.display());
        written
    };

    let chunk = |fragment: &Fragment| {
        let before = tags(&[(FRAGMENT_NUMBER, "7")]);
        [
            header.clone(),
            before,
            fragment.data.clone(),
            tags(&[(MILLIS_BEHIND_NOW, "0")]),
        ]
    };
    same(
        "get-media.mkv",
        &fragments.iter().flat_map(chunk).collect::<Vec<_>>(),
    );

    let described =
        Codecs::from_header(&Header::parse(&header).expect("a header")).expect("known codecs");
    assert_eq!(
        (described.names().as_str(), described.picture()),
        (codecs, Some((320, 240)))
    );
    let segments = (1..).zip(&fragments).map(|(number, fragment)| {
        media_segment(
            &described,
            &fragment.frames,
            START_TIME_MS + fragment.at_ms,
            number,
        )
    });
    same(
        "segments.mp4",
        &[vec![init_segment(&described)], segments.collect()].concat(),
    );

    let mut clip = Clip::new(described);
    for fragment in &fragments {
        clip.push(&fragment.frames, START_TIME_MS + fragment.at_ms);
    }
    let data = fragments
        .iter()
        .flat_map(|fragment| clip.data(&fragment.frames));
    let clip = same("clip.mp4", &[vec![clip.head()], data.collect()].concat());
    let duration = [
        "-show_entries",
        "format=duration",
        "-of",
        "csv=p=0",
        clip.to_str().expect("a path"),
    ];
    let duration: f64 = ffmpeg("ffprobe", &duration)
        .trim()
        .parse()
        .expect("seconds");
    assert!((3.98..4.08).contains(&duration), "{name}: {duration} s");
}

#[test]
fn h264_frames_survive_conversion() {
    check(
        "h264",
        &[PICTURE, &["-c:v", "libx264", "-bf", "0"]].concat(),
        "avc1.f4000d",
    );
}

#[test]
fn h264_with_b_frames_and_audio_survives_conversion() {
    check(
        "h264-b",
        &[
            PICTURE,
            SOUND,
            &["-c:v", "libx264", "-bf", "3", "-pix_fmt", "yuv420p"],
        ]
        .concat(),
        "avc1.64000d,mp4a.40.2",
    );
}

#[test]
fn h265_with_audio_survives_conversion() {
    let encoder = [
        "-c:v",
        "libx265",
        "-pix_fmt",
        "yuv420p",
        "-x265-params",
        "log-level=error",
    ];
    check(
        "h265",
        &[PICTURE, SOUND, &encoder].concat(),
        "hvc1.1.6.L60.90,mp4a.40.2",
    );
}
