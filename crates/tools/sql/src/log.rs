//! Follows a local Flink's log: retains the last lines for errors, and counts skipped records.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use crate::limits::{LOG_LINE_BYTES_MAX, LOG_LINES_MAX};

/// The connector's message for a record that it cannot deserialize.
const SKIPPED: &str = "Skipping non-deserializable record";
/// The prefix of the stream's name in that message.
const STREAM: &str = "streamName='";

/// The state collected from the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    last: VecDeque<String>,
    skipped: BTreeMap<String, u64>,
}

impl Log {
    /// Reads until the end.
    pub(crate) async fn follow(self, from: impl AsyncRead + Unpin) -> io::Result<()> {
        let mut from = BufReader::new(from);
        let mut line = Vec::new();
        loop {
            line.clear();
            // A longer line is split.
            let read = (&mut from)
                .take(LOG_LINE_BYTES_MAX)
                .read_until(b'\n', &mut line)
                .await?;
            if read == 0 {
                return Ok(());
            }
            self.take(String::from_utf8_lossy(&line).trim_end());
        }
    }

    fn take(&self, line: &str) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if line.contains(SKIPPED) {
            let rest = line.split_once(STREAM).map_or("", |(_, rest)| rest);
            let stream = rest.split('\'').next().unwrap_or_default();
            *known.skipped.entry(stream.to_owned()).or_default() += 1;
        } else if !line.is_empty() && !line.contains("[warning]") {
            known.last.push_back(line.to_owned());
            if known.last.len() > LOG_LINES_MAX {
                known.last.pop_front();
            }
        }
    }

    /// The last lines.
    pub(crate) fn last(&self) -> String {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match known.last.is_empty() {
            true => "no log output".to_owned(),
            false => known
                .last
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>()
                .join("\n"),
        }
    }

    /// The number of skipped records by stream.
    pub(crate) fn skipped(&self) -> BTreeMap<String, u64> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .skipped
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn skipped_records_are_counted() {
        let skipped = "[x] WARN KinesisDataFetcher - Skipping non-deserializable record at 1 of shard StreamShardHandle{streamName='a-b', shard='{}'}.\n";
        let mut text = skipped.repeat(3);
        for n in 0..LOG_LINES_MAX + 1 {
            text.push_str(&format!("line {n}\n\n"));
        }
        let log = Log::default();
        log.clone().follow(text.as_bytes()).await.unwrap();
        assert_eq!(log.skipped(), BTreeMap::from([("a-b".to_owned(), 3)]));
        assert!(log.last().starts_with("line 1\nline 2\n"), "{}", log.last());
    }
}
