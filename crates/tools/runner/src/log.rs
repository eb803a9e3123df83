//! A child's output, which goes to the supervisor's output line by line, and to each invocation's log tail.
//!
//! Standard output and standard error share one pipe, so that their lines stay in order. Output written before a result
//! is already in the pipe when the result arrives, and is read before the result is forwarded.

use std::convert::Infallible;
use std::io;

use tokio::net::unix::pipe;
use tokio::task::coop::consume_budget;

use crate::limits::{LINE_BYTES_MAX, LOG_READ_BYTES_MAX, LOG_TAIL_BYTES};
use crate::log_shipper::LogStream;
use crate::output::{LineSource, Output};

/// Bytes of one read: what a pipe holds at most.
const READ_BYTES: usize = 64 * 1024;

/// The log of one child.
pub(crate) struct Log {
    pipe: pipe::Receiver,
    is_open: bool,
    buffer: Vec<u8>,
    lines: Lines,
}

/// Splits the output into lines.
struct Lines {
    output: Output,
    slot: usize,
    /// The current incomplete line.
    partial_line: Vec<u8>,
    /// The number of bytes dropped from that line.
    left_out: usize,
    /// Whether the last line ended with a carriage return, so that a following line feed is skipped.
    has_returned: bool,
    /// The invocation's recent output, which may exceed the tail size.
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
                partial_line: Vec::new(),
                left_out: 0,
                has_returned: false,
                tail: Vec::new(),
                stream,
                is_continuation: false,
            },
        }
    }

    /// Reads output as it arrives. Never returns.
    pub(crate) async fn follow(&mut self) -> Infallible {
        while self.is_open {
            // Yield, so that a child that never stops writing does not starve other tasks.
            consume_budget().await;
            let read = match self.pipe.readable().await {
                Ok(()) => self.pipe.try_read(&mut self.buffer),
                Err(error) => Err(error),
            };
            self.take(read);
        }
        std::future::pending().await
    }

    /// Reads the available output directly from the OS, because the runtime may not have seen the readiness event yet.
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

    /// Processes the result of a read, and returns the byte count.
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

    /// Starts a new invocation, whose tail excludes earlier output.
    pub(crate) fn start_invocation(&mut self, line: &str) {
        self.read();
        self.lines.end_line();
        self.lines.tail.clear();
        self.note(line);
    }

    /// Adds a supervisor line to both the output and the log.
    pub(crate) fn write_line(&mut self, line: &str) {
        self.lines.write_line(line.as_bytes());
    }

    /// Adds a line that is left out of the log group, which has only the lines that it would have on AWS.
    pub(crate) fn notice(&mut self, line: &str) {
        let stream = self.lines.stream.take();
        self.write_line(line);
        self.lines.stream = stream;
    }

    /// Adds a line that is left out of the standard output.
    pub(crate) fn note(&mut self, line: &str) {
        self.lines.append_to_tail(line.as_bytes());
    }

    /// Reads all output so far, and ends any incomplete line.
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
    /// Lines end with LF, CR or both. Python's client separates traceback lines with CR alone, so that they form one
    /// log event.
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

    fn extend(&mut self, chunk: &[u8]) {
        let remaining = LINE_BYTES_MAX - self.partial_line.len();
        let (taken, left) = chunk.split_at(chunk.len().min(remaining));
        self.partial_line.extend_from_slice(taken);
        self.left_out += left.len();
    }

    /// Ends the incomplete line, if any.
    fn end_line(&mut self) {
        if !self.partial_line.is_empty() {
            self.emit();
        }
        self.is_continuation = false;
    }

    fn emit(&mut self) {
        let mut line = std::mem::take(&mut self.partial_line);
        if self.left_out > 0 {
            let left_out = std::mem::take(&mut self.left_out);
            line.extend_from_slice(format!(" … ({left_out} more bytes truncated)").as_bytes());
        }
        self.write_line(&line);
        line.clear();
        self.partial_line = line;
    }

    fn write_line(&mut self, line: &[u8]) {
        self.output.line(LineSource::Slot(self.slot), line);
        self.append_to_tail(line);
    }

    fn append_to_tail(&mut self, line: &[u8]) {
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
    async fn tail_has_only_lines_of_its_invocation() {
        let (mut log, mut writer) = log();
        writer.write_all(b"before\nbegun").unwrap();
        log.start_invocation("START");
        writer.write_all(b"one\r\ntwo").unwrap();
        log.catch_up();
        log.note("END");
        assert_eq!(log.tail(), b"START\none\ntwo\nEND\n");
        log.start_invocation("START");
        assert_eq!(log.tail(), b"START\n");
    }

    #[tokio::test]
    async fn carriage_returns_split_traceback_lines() {
        let (mut log, mut writer) = log();
        log.start_invocation("START");
        for chunk in ["[ERROR] boom\rTraceback:\r", "\n\nnext\r", "\r\nlast"] {
            writer.write_all(chunk.as_bytes()).unwrap();
            log.read();
        }
        log.catch_up();
        assert_eq!(
            log.tail(),
            b"START\n[ERROR] boom\nTraceback:\n\nnext\n\nlast\n"
        );
    }

    #[tokio::test]
    async fn long_log_is_truncated_to_tail() {
        let (mut log, mut writer) = log();
        log.start_invocation("START");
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
    async fn overlong_line_is_truncated_with_notice() {
        let (mut log, mut writer) = log();
        log.start_invocation("START");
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
    async fn closed_pipe_is_no_longer_read() {
        let (mut log, writer) = log();
        drop(writer);
        log.read();
        assert!(!log.is_open);
    }
}
