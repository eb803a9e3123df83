//! `levada video`: sends cameras and files to video streams, and lists the streams.

use std::io::{self, Write as _};

use clap::{Args, Subcommand};
use levada_admin_model::video::VideoList;
use levada_camera::{Config, Nodes, PutError, put};
use levada_client::Signals;
use thiserror::Error;

use crate::connection::ProfileArgs;
use crate::display::print;
use crate::document::or_dash;
use crate::view::{AccountArgs, age, ago, count_or_unknown, table_of};

/// What is to be done.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Send video from a camera or a file to a video stream. Runs until the end of the file, or
    /// until interrupted.
    #[command(after_help = "\
Examples:
  levada video put rtsp://admin:secret@10.0.0.9/stream1 --stream front-door
  levada video put yard.mp4 --stream yard
  levada video put yard.mp4 --stream yard --live   # send in real time, like a camera

Requires ffmpeg. H.264, H.265 and AAC are sent without re-encoding.")]
    Put(PutOptions),
    /// List video streams with their latest activity, recorded duration, retention period and bit
    /// rate.
    #[command(after_help = "\
Columns:
  last received   Time at which the latest fragment arrived
  recorded        Time span from the oldest to the newest stored video
  retention       How long video is stored

Examples:
  levada video list
  levada video list --json | jq '.video[] | select(.heard_ms < now * 1000 - 60000) | .name'")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// What is sent, and where to.
#[derive(Args)]
pub(crate) struct PutOptions {
    /// Video file, or camera URL such as rtsp://HOST/PATH.
    source: String,
    /// Name of the video stream; it is created if it does not exist.
    #[arg(long, value_name = "NAME")]
    stream: String,
    /// Retention period in hours; applies only when the video stream is created.
    #[arg(long, value_name = "HOURS", default_value_t = 24, value_parser = clap::value_parser!(u32).range(0..=87_600))]
    retention: u32,
    /// Send a file at playback speed instead of as fast as possible.
    #[arg(long)]
    live: bool,
    /// URL of a node; repeat the option for failover [default: AWS_ENDPOINT_URL_KINESIS_VIDEO, then
    /// LEVADA_ENDPOINT, AWS_ENDPOINT_URL, the profile's endpoint_url, http://127.0.0.1:4566]
    #[arg(long, visible_alias = "endpoint-url", value_name = "URL")]
    endpoint: Vec<String>,
    /// AWS region of the video stream [default: AWS_REGION, then AWS_DEFAULT_REGION, the profile's
    /// region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
}

/// Why the command failed.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Put(#[from] PutError),
    #[error(transparent)]
    Client(#[from] levada_client::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    View(#[from] crate::error::Error),
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let options = match command {
        Command::Put(options) => options,
        Command::List { args } => {
            let out = args.list(("video/list", "video"), table).await?;
            return Ok(print(&out)?);
        }
    };
    let nodes = Nodes::new(options.aws.clients(
        "kinesis_video",
        &options.endpoint,
        options.region,
    )?);
    let config = Config {
        source: options.source,
        stream: options.stream,
        retention_hours: options.retention,
        as_live: options.live,
    };
    let say = |line: &str| {
        // A closed standard output does not stop the upload.
        let _ = writeln!(io::stdout(), "{line}");
    };
    let mut signals = Signals::new()?;
    tokio::select! {
        ended = put(&nodes, &config, &say) => Ok(ended?),
        () = signals.end() => Ok(()),
    }
}

fn table(document: &VideoList) -> String {
    let columns = [
        "video stream",
        "last received",
        "recorded",
        "retention",
        "kbit/s",
    ];
    table_of(columns, &document.streams, |stream| {
        let recording = stream.recording.as_ref();
        let received_ms = recording.and_then(|recording| recording.last_received_ms);
        let has_ms = stream
            .span_ms()
            .map(|(from_ms, to_ms)| to_ms.saturating_sub(from_ms));
        [
            stream.name.clone(),
            or_dash(received_ms.map(|at_ms| ago(document.origin.at_ms, at_ms))),
            age(has_ms),
            format!("{} h", stream.retention_hours),
            match recording {
                Some(recording) => or_dash(recording.bits_per_s.map(|bits| bits / 1_000)),
                None => count_or_unknown(None),
            },
        ]
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::document::parse;

    #[test]
    fn video_streams_are_formatted_as_table() {
        let document = json!({ "at_ms": 100_000, "video": [
            { "name": "door", "retention_hours": 24, "fragments": 9, "from_ms": 1_000, "to_ms": 91_000, "heard_ms": 98_000,
              "bits_per_s": 4_000_500 },
            { "name": "new", "retention_hours": 0, "fragments": 0 },
            { "name": "lost", "retention_hours": 1 },
        ]});
        let expected = "\
video stream  last received  recorded  retention  kbit/s
door          2000 ms ago    90 s      24 h       4000
new           -              -         0 h        -
lost          -              -         1 h        ?

? = unknown, because a partition leader is not responding; see `levada cluster status`.
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }
}
