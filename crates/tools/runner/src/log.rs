//! What a child writes: to the supervisor's output line by line, and the end of each invocation's log to its caller.
//!
//! Standard output and standard error are one pipe, so that their lines keep their order. What a function wrote before it
//! answered is in the pipe by the time that its answer is here, and is read before the answer goes on.

use std::convert::Infallible;
use std::io;

use tokio::net::unix::pipe;
use tokio::task::coop::consume_budget;

use crate::limits::{LINE_BYTES_MAX, LOG_READ_BYTES_MAX, LOG_TAIL_BYTES};
use crate::log_shipper::LogStream;
use crate::output::{Output, Voice};

/// Bytes of one read: what a pipe holds at most.
const READ_BYTES: usize = 64 * 1024;

/// The log of one child.
pub(crate) struct Log {
    pipe: pipe::Receiver,
    is_open: bool,
    buffer: Vec<u8>,
    lines: Lines,
}

/// What was read, cut into lines.
struct Lines {
    output: Output,
    slot: usize,
    /// A line that has not ended.
    begun: Vec<u8>,
    /// Bytes of it that were left out.
    left_out: usize,
    /// The last line ended with a carriage return: a line feed behind it ends no other.
    has_returned: bool,
    /// What is said during the invocation; some more than its end.
    tail: Vec<u8>,
    stream: Option<LogStream>,
    /// Whether the next line belongs to the previous log event.
    is_continuation: bool,
}

impl Log {
    pub(crate) fn new(
        pipe: pipe::Receiver,
        output: Output,
        slot: usize,
        stream: Option<LogStream>,
    ) -> Self {
        Self {
            pipe,
            is_open: true,
            buffer: vec![0; READ_BYTES],
            lines: Lines {
                output,
                slot,
                begun: Vec::new(),
                left_out: 0,
                has_returned: false,
                tail: Vec::new(),
                stream,
                is_continuation: false,
            },
        }
    }

    /// Reads as it comes; ends never.
    pub(crate) async fn follow(&mut self) -> Infallible {
        while self.is_open {
            // One that never stops writing leaves time to the others.
            consume_budget().await;
            let read = match self.pipe.readable().await {
                Ok(()) => self.pipe.try_read(&mut self.buffer),
                Err(error) => Err(error),
            };
            self.take(read);
        }
        std::future::pending().await
    }

    /// Reads what is there. It asks the system, as the runtime may not have heard yet that there is something.
    pub(crate) fn read(&mut self) {
        let mut total = 0;
        while self.is_open && total < LOG_READ_BYTES_MAX {
            let read = rustix::io::read(&self.pipe, &mut self.buffer);
            match self.take(read.map_err(io::Error::from)) {
                0 => break,
                count => total += count,
            }
        }
    }

    /// Takes what a read brought; says how much that was.
    fn take(&mut self, read: io::Result<usize>) -> usize {
        match read {
            Ok(count) if count > 0 => {
                self.lines.add(&self.buffer[..count]);
                count
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            Ok(_) | Err(_) => {
                self.is_open = false;
                0
            }
        }
    }

    /// A new invocation begins; what was written before is not its own.
    pub(crate) fn begin(&mut self, line: &str) {
        self.read();
        self.lines.end_line();
        self.lines.tail.clear();
        self.note(line);
    }

    /// Adds a line of the supervisor's, for both.
    pub(crate) fn tell(&mut self, line: &str) {
        self.lines.tell(line.as_bytes());
    }

    /// Adds a line that is left out of the log group, which has only the lines that it would have on AWS.
    pub(crate) fn notice(&mut self, line: &str) {
        let stream = self.lines.stream.take();
        self.tell(line);
        self.lines.stream = stream;
    }

    /// Adds a line that is left out of the standard output.
    pub(crate) fn note(&mut self, line: &str) {
        self.lines.keep(line.as_bytes());
    }

    /// All that was written until now, as lines.
    pub(crate) fn catch_up(&mut self) {
        self.read();
        self.lines.end_line();
    }

    /// The end of the invocation's log.
    pub(crate) fn tail(&mut self) -> Vec<u8> {
        let surplus = self.lines.tail.len().saturating_sub(LOG_TAIL_BYTES);
        self.lines.tail.split_off(surplus)
    }
}

impl Lines {
    /// Lines end with a line feed, a carriage return or both: Python's client separates the lines of a traceback by the second
    /// alone, so that they are one entry of a log.
    fn add(&mut self, mut bytes: &[u8]) {
        while let Some(end) = memchr::memchr2(b'\n', b'\r', bytes) {
            let is_second = end == 0 && self.has_returned && bytes[0] == b'\n';
            if !is_second {
                self.extend(&bytes[..end]);
                self.emit();
            }
            self.has_returned = bytes[end] == b'\r';
            self.is_continuation = self.has_returned;
            bytes = &bytes[end + 1..];
        }
        if !bytes.is_empty() {
            self.has_returned = false;
        }
        self.extend(bytes);
    }

    fn extend(&mut self, part: &[u8]) {
        let room = LINE_BYTES_MAX - self.begun.len();
        let (taken, left) = part.split_at(part.len().min(room));
        self.begun.extend_from_slice(taken);
        self.left_out += left.len();
    }

    /// Ends a line that was begun, if there is one.
    fn end_line(&mut self) {
        if !self.begun.is_empty() {
            self.emit();
        }
        self.is_continuation = false;
    }

    fn emit(&mut self) {
        let mut line = std::mem::take(&mut self.begun);
        if self.left_out > 0 {
            let left_out = std::mem::take(&mut self.left_out);
            line.extend_from_slice(format!(" … ({left_out} more bytes truncated)").as_bytes());
        }
        self.tell(&line);
        line.clear();
        self.begun = line;
    }

    fn tell(&mut self, line: &[u8]) {
        self.output.line(Voice::Slot(self.slot), line);
        self.keep(line);
    }

    fn keep(&mut self, line: &[u8]) {
        if let Some(stream) = &self.stream {
            stream.push(line, self.is_continuation);
        }
        let needed = &line[line.len().saturating_sub(LOG_TAIL_BYTES)..];
        if self.tail.len() + needed.len() > 4 * LOG_TAIL_BYTES {
            let surplus = self.tail.len().saturating_sub(LOG_TAIL_BYTES);
            self.tail.drain(..surplus);
        }
        self.tail.extend_from_slice(needed);
        self.tail.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// A log, and what writes into it.
    fn log() -> (Log, io::PipeWriter) {
        let (reader, writer) = io::pipe().unwrap();
        let reader = pipe::Receiver::from_owned_fd(reader.into()).unwrap();
        (Log::new(reader, Output::to(io::sink()), 1, None), writer)
    }

    #[tokio::test]
    async fn an_invocation_has_the_lines_written_while_it_ran() {
        let (mut log, mut writer) = log();
        writer.write_all(b"before\nbegun").unwrap();
        log.begin("START");
        writer.write_all(b"one\r\ntwo").unwrap();
        log.catch_up();
        log.note("END");
        assert_eq!(log.tail(), b"START\none\ntwo\nEND\n");
        log.begin("START");
        assert_eq!(log.tail(), b"START\n");
    }

    #[tokio::test]
    async fn a_traceback_has_lines() {
        let (mut log, mut writer) = log();
        log.begin("START");
        for part in ["[ERROR] boom\rTraceback:\r", "\n\nnext\r", "\r\nlast"] {
            writer.write_all(part.as_bytes()).unwrap();
            log.read();
        }
        log.catch_up();
        assert_eq!(
            log.tail(),
            b"START\n[ERROR] boom\nTraceback:\n\nnext\n\nlast\n"
        );
    }

    #[tokio::test]
    async fn a_tail_is_the_end_of_a_long_log() {
        let (mut log, mut writer) = log();
        log.begin("START");
        for number in 0..10_000 {
            writeln!(writer, "{number}").unwrap();
            log.read();
        }
        log.note("END");
        let tail = log.tail();
        assert_eq!(tail.len(), LOG_TAIL_BYTES);
        assert!(tail.ends_with(b"\n9998\n9999\nEND\n"));
    }

    #[tokio::test]
    async fn a_line_without_end_is_cut_with_a_word() {
        let (mut log, mut writer) = log();
        log.begin("START");
        for _ in 0..48 {
            writer.write_all(&vec![b'x'; LINE_BYTES_MAX / 32]).unwrap();
            log.read();
        }
        writer.write_all(b"\nnext\n").unwrap();
        log.catch_up();
        let tail = String::from_utf8(log.tail()).unwrap();
        let said = format!("x … ({} more bytes truncated)\nnext\n", LINE_BYTES_MAX / 2);
        assert!(tail.ends_with(&said), "{}", &tail[tail.len() - 80..]);
    }

    #[tokio::test]
    async fn a_closed_log_is_followed_no_further() {
        let (mut log, writer) = log();
        drop(writer);
        log.read();
        assert!(!log.is_open);
    }
}
