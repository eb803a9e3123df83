//! Uploads a source to a video stream until it ends, recovering from node and camera failures.

use std::collections::VecDeque;

use levada_types::Backoff;
use thiserror::Error;
use tokio::time::{Instant, sleep, sleep_until};

use crate::api::Nodes;
use crate::connection::{Ack, Connection};
use crate::limits::{
    ACK_TIMEOUT, PROGRESS_INTERVAL, RETRY_DELAY_MAX, RETRY_DELAY_MIN, WAITING_BYTES_MAX,
};
use crate::source::{Fragment, Source, SourceError, SourceReader, now_ms};

/// The source and destination of an upload.
#[derive(Clone, Debug)]
pub struct Config {
    /// A file, or the address of a camera.
    pub source: String,
    /// The video stream.
    pub stream: String,
    /// The retention period in hours, if the stream has to be created.
    pub retention_hours: u32,
    /// Whether a file is sent at playback speed.
    pub as_live: bool,
}

/// Why an upload failed.
#[derive(Debug, Error)]
pub enum PutError {
    /// See [`SourceError`].
    #[error(transparent)]
    Source(#[from] SourceError),
    /// A request failed.
    #[error("{}", .0.with_node_hint())]
    Call(#[from] levada_client::Error),
}

/// Uploads a source and reports progress through the callback. Dropping the future stops it immediately, and
/// unacknowledged fragments are lost.
///
/// # Errors
/// The source cannot be read, or the nodes reject the upload. Retryable errors are retried.
pub async fn put(
    nodes: &Nodes,
    config: &Config,
    report: &(dyn Fn(&str) + Sync),
) -> Result<(), PutError> {
    let source = Source::new(&config.source, config.as_live);
    // Open the source first, so that no stream is created for an unreadable one.
    let mut reading = source.open().await?;
    let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
    let stream_retention_hours = loop {
        match nodes.open(&config.stream, config.retention_hours).await {
            Err(error) if error.is_retryable() => {
                report(&error.with_node_hint());
                nodes.fail_over();
                sleep(backoff.next_jittered(rand::random())).await;
            }
            opened => break opened?,
        }
    };
    let mut sending = Uploader {
        nodes,
        config,
        report,
        source: &source,
        has_retention: stream_retention_hours > 0,
        waiting: VecDeque::new(),
        waiting_bytes: 0,
        sent: 0,
        total: Total::default(),
        reported_at: Instant::now(),
        is_interrupted: false,
    };
    loop {
        let ended = sending.send_all(&mut reading).await;
        let may_return = source.is_live && !config.as_live;
        match ended {
            Ok(()) if !may_return => break,
            Err(PutError::Source(error)) if may_return => report(&error.to_string()),
            ended => ended?,
        }
        drop(reading);
        reading = loop {
            sleep(backoff.next_jittered(rand::random())).await;
            match source.open().await {
                Ok(reading) => break reading,
                Err(error) => report(&error.to_string()),
            }
        };
        report(&format!("reconnected to {}", source.name));
    }
    report(&format!("{}: {}", config.stream, sending.total));
    Ok(())
}

/// Totals of the acknowledged fragments.
#[derive(Default)]
struct Total {
    fragments: u64,
    ms: u64,
    bytes: u64,
}

impl std::fmt::Display for Total {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (minutes, seconds) = (self.ms / 60_000, self.ms / 1000 % 60);
        let megabytes = self.bytes as f64 / 1e6;
        write!(
            f,
            "{minutes}:{seconds:02} min in {} fragments, {megabytes:.1} MB",
            self.fragments
        )
    }
}

struct Uploader<'a> {
    nodes: &'a Nodes,
    config: &'a Config,
    report: &'a (dyn Fn(&str) + Sync),
    source: &'a Source,
    /// Whether the stream retains data. Only then does a node acknowledge fragments as persisted.
    has_retention: bool,
    /// Unacknowledged fragments, in order.
    waiting: VecDeque<Fragment>,
    waiting_bytes: usize,
    /// How many of them were sent on the current connection.
    sent: usize,
    total: Total,
    reported_at: Instant,
    is_interrupted: bool,
}

impl Uploader<'_> {
    /// Sends fragments until the source ends and all are acknowledged.
    async fn send_all(&mut self, reading: &mut SourceReader) -> Result<(), PutError> {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let mut has_ended = false;
        while !has_ended || !self.waiting.is_empty() {
            let Some(first) = self.waiting.front() else {
                match reading.fragments.recv().await {
                    Some(fragment) => self.take(fragment?),
                    None => has_ended = true,
                }
                continue;
            };
            // The first fragment becomes available only after its last frame.
            let played_ms = first.timecode_ms + first.duration_ms;
            let started_at_ms = reading
                .started_at_ms
                .get_or_insert_with(|| now_ms().saturating_sub(played_ms));
            let opened =
                Connection::open(self.nodes, &self.config.stream, *started_at_ms, first).await;
            let why = match opened {
                Ok(connection) => {
                    self.sent = 1;
                    let why = self
                        .send_on_connection(connection, reading, &mut has_ended, &mut backoff)
                        .await?;
                    self.sent = 0;
                    why
                }
                Err(error) if error.is_retryable() => Some(error.with_node_hint()),
                Err(error) => return Err(error.into()),
            };
            if let Some(why) = why {
                let waiting_ms: u64 = self
                    .waiting
                    .iter()
                    .map(|fragment| fragment.duration_ms)
                    .sum();
                (self.report)(&format!(
                    "{why}; {} s of video are waiting to be sent",
                    waiting_ms.div_ceil(1000)
                ));
                self.is_interrupted = true;
                self.nodes.fail_over();
                sleep(backoff.next_jittered(rand::random())).await;
            }
        }
        Ok(())
    }

    /// Sends on one connection and returns why it ended, or `None` if nothing is left to send.
    async fn send_on_connection(
        &mut self,
        connection: Connection,
        reading: &mut SourceReader,
        has_ended: &mut bool,
        backoff: &mut Backoff,
    ) -> Result<Option<String>, PutError> {
        let Connection { body, mut acks } = connection;
        let mut last_ack_at = Instant::now();
        while !*has_ended || !self.waiting.is_empty() {
            let has_capacity = self.source.is_live || self.waiting_bytes < WAITING_BYTES_MAX;
            tokio::select! {
                fragment = reading.fragments.recv(), if has_capacity && !*has_ended => match fragment {
                    Some(fragment) => self.take(fragment?),
                    None => *has_ended = true,
                },
                permit = body.reserve(), if self.sent < self.waiting.len() => match permit {
                    Ok(permit) => {
                        permit.send(self.waiting[self.sent].data.clone());
                        if self.sent == 0 {
                            last_ack_at = Instant::now();
                        }
                        self.sent += 1;
                    }
                    Err(_) => return Ok(Some("the connection was closed".to_owned())),
                },
                ack = acks.next_ack() => match ack {
                    Ok(ack) => {
                        last_ack_at = Instant::now();
                        if self.handle_ack(ack) {
                            backoff.reset();
                        }
                    }
                    Err(why) => return Ok(Some(format!("lost the connection to {} ({why})", self.nodes.endpoint()))),
                },
                () = sleep_until(last_ack_at + ACK_TIMEOUT), if self.sent > 0 => {
                    return Ok(Some(format!("{} stopped responding", self.nodes.endpoint())));
                }
            }
        }
        Ok(None)
    }

    /// Buffers a fragment. For a camera, drops the oldest fragments when the buffer is full.
    fn take(&mut self, fragment: Fragment) {
        self.waiting_bytes += fragment.data.len();
        self.waiting.push_back(fragment);
        let mut lost_ms = 0;
        while self.source.is_live
            && self.waiting_bytes > WAITING_BYTES_MAX
            && self.waiting.len() > 1
        {
            lost_ms += self.drop_first();
        }
        if lost_ms > 0 {
            (self.report)(&format!(
                "dropped {} s of video because the upload fell too far behind",
                lost_ms.div_ceil(1000)
            ));
        }
    }

    /// Removes the oldest fragment and returns its duration in milliseconds.
    fn drop_first(&mut self) -> u64 {
        self.sent = self.sent.saturating_sub(1);
        self.waiting.pop_front().map_or(0, |fragment| {
            self.waiting_bytes -= fragment.data.len();
            fragment.duration_ms
        })
    }

    /// Handles an acknowledgement. Returns whether it confirms a fragment.
    fn handle_ack(&mut self, ack: Ack) -> bool {
        let timecode_ms = match ack {
            Ack::Persisted(timecode_ms) => timecode_ms,
            Ack::Received(timecode_ms) if !self.has_retention => timecode_ms,
            Ack::Rejected { timecode_ms, why } => {
                (self.report)(&format!(
                    "video stream {} rejected a fragment: {why}",
                    self.config.stream
                ));
                // A resent fragment would be rejected again.
                if self
                    .waiting
                    .front()
                    .is_some_and(|first| Some(first.timecode_ms) == timecode_ms)
                {
                    self.drop_first();
                }
                return false;
            }
            _ => return false,
        };
        while self
            .waiting
            .front()
            .is_some_and(|first| first.timecode_ms <= timecode_ms)
        {
            self.total.fragments += 1;
            self.total.bytes += self.waiting[0].data.len() as u64;
            self.total.ms += self.drop_first();
        }
        if std::mem::take(&mut self.is_interrupted) {
            (self.report)(&format!("resumed sending to {}", self.nodes.endpoint()));
        }
        if self.reported_at.elapsed() > PROGRESS_INTERVAL {
            self.reported_at = Instant::now();
            (self.report)(&format!("{}: {}", self.config.stream, self.total));
        }
        true
    }
}
