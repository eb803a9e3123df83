//! The standard output of the supervisor and its children. A separate thread writes it, so that a blocked reader (a
//! pager, a full disk) does not delay functions.

use std::io::Write as _;
use std::mem;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use levada_types::calendar::utc;

use crate::limits::{
    FAILURE_REPORT_INTERVAL, OUTPUT_END_MAX, OUTPUT_WAITING_BYTES_MAX, REPORTED_FAILURES_MAX,
};

/// The source of a line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LineSource {
    /// The supervisor.
    Supervisor,
    /// The child in this slot.
    Slot(usize),
}

#[derive(Default)]
struct Waiting {
    text: Vec<u8>,
    left_out: usize,
    is_writing: bool,
    /// Recently reported failures, with their times.
    failures: Vec<(String, Instant)>,
}

#[derive(Default)]
struct Shared {
    waiting: Mutex<Waiting>,
    more: Condvar,
    written: Condvar,
}

/// A handle to the shared output. The string is the prefix of slot numbers.
#[derive(Clone)]
pub(crate) struct Output(Arc<Shared>, Arc<str>);

impl Output {
    /// Writes to the standard output from now on.
    pub(crate) fn standard() -> Self {
        Self::to(std::io::stdout())
    }

    /// Writes to another sink.
    pub(crate) fn to(mut sink: impl std::io::Write + Send + 'static) -> Self {
        let shared = Arc::new(Shared::default());
        let output = Self(Arc::clone(&shared), Arc::default());
        // The thread is never joined, because its reader may be blocked.
        std::thread::spawn(move || {
            let mut batch = Vec::new();
            loop {
                shared.take(&mut batch);
                // A closed output does not stop functions.
                let _ = sink.write_all(&batch).and_then(|()| sink.flush());
                batch.clear();
            }
        });
        output
    }

    /// The same output, with a function's name in the lines of its processes.
    pub(crate) fn labeled(&self, function: &str) -> Self {
        Self(Arc::clone(&self.0), format!("{function} ").into())
    }

    /// Adds a line. It never waits.
    pub(crate) fn line(&self, voice: LineSource, line: &[u8]) {
        let mut waiting = self.0.lock();
        if waiting.text.len() + line.len() > OUTPUT_WAITING_BYTES_MAX {
            waiting.left_out += 1;
            return;
        }
        let now = format_timestamp(SystemTime::now());
        let text = &mut waiting.text;
        // Writing into memory does not fail.
        let _ = match voice {
            LineSource::Supervisor => write!(text, "{now} [levada] "),
            LineSource::Slot(number) => write!(text, "{now} [{}{number}] ", self.1),
        };
        text.extend_from_slice(line);
        text.push(b'\n');
        drop(waiting);
        self.0.more.notify_one();
    }

    /// Prints a supervisor line.
    pub(crate) fn print(&self, text: &str) {
        self.line(LineSource::Supervisor, text.as_bytes());
    }

    /// Prints a failure that all slots may share, with a rate limit.
    pub(crate) fn print_failure(&self, text: &str) {
        let mut waiting = self.0.lock();
        let failures = &mut waiting.failures;
        failures.retain(|(_, at)| at.elapsed() < FAILURE_REPORT_INTERVAL);
        if failures.len() < REPORTED_FAILURES_MAX
            && !failures.iter().any(|(reported, _)| reported == text)
        {
            failures.push((text.to_owned(), Instant::now()));
            drop(waiting);
            self.print(text);
        }
    }

    /// Waits, with a timeout, until all output is written.
    pub(crate) fn end(&self) {
        self.end_within(OUTPUT_END_MAX);
    }

    fn end_within(&self, max: Duration) {
        let is_busy = |waiting: &mut Waiting| waiting.is_writing || !waiting.text.is_empty();
        drop(
            self.0
                .written
                .wait_timeout_while(self.0.lock(), max, is_busy),
        );
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for lines, and takes them all.
    fn take(&self, batch: &mut Vec<u8>) {
        let mut waiting = self.lock();
        waiting.is_writing = false;
        self.written.notify_all();
        while waiting.text.is_empty() {
            waiting = self
                .more
                .wait(waiting)
                .unwrap_or_else(PoisonError::into_inner);
        }
        waiting.is_writing = true;
        mem::swap(batch, &mut waiting.text);
        let left_out = mem::take(&mut waiting.left_out);
        drop(waiting);
        if left_out > 0 {
            let now = format_timestamp(SystemTime::now());
            let _ = writeln!(
                batch,
                "{now} [levada] {left_out} log lines were dropped because the output was blocked"
            );
        }
    }
}

/// Formats a log timestamp: `2026-01-31T12:00:00.000Z`.
pub(crate) fn format_timestamp(at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let ms = i64::try_from(since.as_millis()).unwrap_or_default();
    format!("{:.3}Z", utc(ms))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

    use super::*;

    /// A sink that blocks until the test reads from it.
    struct Slow(SyncSender<String>);

    impl std::io::Write for Slow {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            let _ = self.0.send(String::from_utf8_lossy(bytes).into_owned());
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn slow() -> (Output, Receiver<String>) {
        let (sender, taken) = sync_channel(0);
        (Output::to(Slow(sender)), taken)
    }

    #[test]
    fn timestamps_are_formatted_as_iso_8601() {
        let at = UNIX_EPOCH + Duration::from_millis(1_440_938_160_007);
        assert_eq!(format_timestamp(at), "2015-08-30T12:36:00.007Z");
    }

    #[test]
    fn lines_are_prefixed_with_their_source() {
        let (output, taken) = slow();
        output.line(LineSource::Slot(3), b"hello");
        assert!(taken.recv().unwrap().ends_with("Z [3] hello\n"));
        output.print("well");
        assert!(taken.recv().unwrap().ends_with("Z [levada] well\n"));
        output.end();
    }

    #[test]
    fn blocked_output_does_not_block_writers() {
        let (output, taken) = slow();
        let line = vec![b'x'; OUTPUT_WAITING_BYTES_MAX / 4];
        (0..20).for_each(|_| output.line(LineSource::Slot(1), &line));
        output.end_within(Duration::ZERO);
        let mut all = taken.recv().unwrap();
        while !all.contains("log lines were dropped") {
            all.push_str(&taken.recv().unwrap());
        }
        assert!(all.len() < 2 * OUTPUT_WAITING_BYTES_MAX);
    }

    #[test]
    fn repeated_failure_is_reported_once() {
        let (output, taken) = slow();
        output.print("first");
        taken.recv().unwrap();
        (0..100).for_each(|_| output.print_failure("no node"));
        output.print_failure("another");
        let mut all = String::new();
        while !all.contains("another") {
            all.push_str(&taken.recv().unwrap());
        }
        assert_eq!(all.matches("no node").count(), 1);
    }
}
