//! Sends a function's output to CloudWatch Logs in batches. Invocations never wait for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{LINE_BYTES_MAX, LOG_BATCH_BYTES_MAX, LOG_BATCH_DELAY, LOG_BUFFER_BYTES_MAX};
use crate::node::NodeClient;
use crate::node::requests::ServedFunction;
use crate::output::Output;

/// Counted for each line, so that the byte limits also bound the number of events.
const LINE_OVERHEAD_BYTES: usize = 100;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct StreamId {
    name: Arc<str>,
    version: Arc<str>,
}

/// The events of one request.
#[derive(Default, Serialize)]
struct Batch {
    stream: String,
    version: String,
    timestamps: Vec<u64>,
    messages: Vec<String>,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Default)]
struct Pending {
    batches: BTreeMap<StreamId, Vec<Batch>>,
    bytes: usize,
    dropped: usize,
}

impl Pending {
    fn push(&mut self, id: &StreamId, timestamp_ms: u64, line: &str, is_continuation: bool) {
        let bytes = line.len() + LINE_OVERHEAD_BYTES;
        if self.bytes + bytes > LOG_BUFFER_BYTES_MAX {
            self.dropped += 1;
            return;
        }
        self.bytes += bytes;
        let batches = self.batches.entry(id.clone()).or_default();
        let open = batches.pop_if(|batch| batch.bytes + bytes <= LOG_BATCH_BYTES_MAX);
        let mut batch = open.unwrap_or_else(|| Batch {
            stream: id.name.to_string(),
            version: id.version.to_string(),
            ..Batch::default()
        });
        batch.bytes += bytes;
        match batch.messages.last_mut() {
            Some(last) if is_continuation && last.len() < LINE_BYTES_MAX => {
                last.extend([line, "\n"])
            }
            _ => {
                batch.timestamps.push(timestamp_ms);
                batch.messages.push([line, "\n"].concat());
            }
        }
        batches.push(batch);
    }
}

/// The unsent output of all processes of a function.
#[derive(Default)]
pub(crate) struct LogBuffer {
    pending: Mutex<Pending>,
    has_lines: Notify,
}

impl LogBuffer {
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn stream(self: &Arc<Self>, name: &str, version: &str) -> LogStream {
        LogStream {
            buffer: Arc::clone(self),
            id: StreamId {
                name: name.into(),
                version: version.into(),
            },
        }
    }
}

/// The log stream of one process.
pub(crate) struct LogStream {
    buffer: Arc<LogBuffer>,
    id: StreamId,
}

impl LogStream {
    /// Adds a line as a new event, or as a continuation of the previous event.
    pub(crate) fn push(&self, line: &[u8], is_continuation: bool) {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let now_ms = u64::try_from(now.as_millis()).unwrap_or_default();
        self.buffer.lock().push(
            &self.id,
            now_ms,
            &String::from_utf8_lossy(line),
            is_continuation,
        );
        self.buffer.has_lines.notify_one();
    }
}

/// The task that drains a buffer.
pub(crate) struct LogShipper {
    closing: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl LogShipper {
    pub(crate) fn start(
        buffer: Arc<LogBuffer>,
        mut line: NodeClient,
        served: Arc<ServedFunction>,
        output: Output,
    ) -> Self {
        let closing = CancellationToken::new();
        let closed = closing.clone();
        let task = tokio::spawn(async move {
            let mut is_last = false;
            while !is_last {
                closed
                    .run_until_cancelled(buffer.has_lines.notified())
                    .await;
                is_last = timeout(LOG_BATCH_DELAY, closed.cancelled()).await.is_ok();
                let Pending {
                    batches, dropped, ..
                } = std::mem::take(&mut *buffer.lock());
                let name = &served.name;
                if dropped > 0 {
                    output.print(&format!("{name}: {dropped} lines were not sent to CloudWatch Logs because the buffer was full"));
                }
                for (_, batches) in batches {
                    for batch in batches {
                        let request = served.host_request("/logs", &batch);
                        if let Err(error) = line.send_with_retries(&request).await {
                            output.print_failure(&format!(
                                "{name}: failed to write to CloudWatch Logs: {error}"
                            ));
                        }
                    }
                }
            }
        });
        Self {
            closing,
            task: AbortOnDropHandle::new(task),
        }
    }

    /// Sends the remaining lines, unless no node responds in time.
    pub(crate) async fn finish(self, time_max: Duration) {
        self.closing.cancel();
        let _ = timeout(time_max, self.task).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continued_lines_form_one_event() {
        let buffer = Arc::new(LogBuffer::default());
        let stream = buffer.stream("s", "1");
        for (line, is_continuation) in [("a", true), ("b", true), ("c", false)] {
            stream.push(line.as_bytes(), is_continuation);
        }
        assert_eq!(
            buffer.lock().batches[&stream.id][0].messages,
            ["a\nb\n", "c\n"]
        );
    }

    #[test]
    fn every_line_is_batched_or_counted() {
        let buffer = Arc::new(LogBuffer::default());
        let stream = buffer.stream("s", "1");
        (0..1_000).for_each(|_| stream.push(&[b'x'; 20_000], false));
        let pending = buffer.lock();
        let batches = &pending.batches[&stream.id];
        assert!(
            pending.dropped > 0
                && batches
                    .iter()
                    .all(|batch| batch.bytes <= LOG_BATCH_BYTES_MAX)
        );
        assert_eq!(
            batches
                .iter()
                .map(|batch| batch.messages.len())
                .sum::<usize>()
                + pending.dropped,
            1_000
        );
    }
}
