//! Turns the bytes that were read from a file into records, and counts every record that is changed on the way.

use std::io;
use std::time::Instant;

use serde_json::Value;
use tracing::warn;

use super::Tailer;
use super::source::Source;
use crate::batch::{Batch, Record};
use crate::config::{KeyRule, Target};
use crate::convert::convert;
use crate::limits;
use crate::split::{Ending, RecordSpan};
use crate::status::Counters;
use crate::text::{FileEncoding, replace_forbidden};

/// How a record differs from the file. It is counted only once it is in a batch, because it is otherwise read again.
#[derive(Default)]
struct Changes {
    is_piece: bool,
    is_unconverted: bool,
    has_extra_values: bool,
    has_replacements: bool,
    is_skipped: bool,
}

impl Tailer {
    /// Adds the records of some bytes to the batch. Returns how many bytes they took, `None` if the batch is full.
    pub(super) fn take(
        &mut self,
        index: usize,
        bytes: &[u8],
        is_at_end: bool,
        batch: &mut Batch,
        now: Instant,
    ) -> Option<usize> {
        let source = &self.sources[index];
        let (encoding, ending) = (
            FileEncoding::of(&source.head),
            self.ending(source, is_at_end, now),
        );
        let has_header = encoding.is_start(source.offset) && self.flow.skip_header_lines > 0;
        let mut taken = encoding.padding(source.offset).min(bytes.len());
        let text = encoding.decode(&bytes[taken..], is_at_end && source.is_final(now));
        let mut text = &*text;
        if taken > 0 {
            self.advance(index, taken, batch);
        }
        if has_header {
            match after_lines(text, self.flow.skip_header_lines) {
                Some(after) => {
                    let len = encoding.encoded_len(&text[..after]);
                    self.advance(index, len, batch);
                    (taken, text) = (taken + len, &text[after..]);
                }
                // The header is not complete yet. If it were longer than this read, it would be no header.
                None if is_at_end => {
                    if ending == Ending::Final && !text.is_empty() {
                        let path = self.sources[index].log_path.clone();
                        let cause = io::Error::other("a line must end with LF or CRLF");
                        self.log_error(&path, "has fewer lines than skip_header_lines", &cause);
                    }
                    return Some(taken);
                }
                None => {}
            }
        }
        while let Some(cut) = self.flow.splitter.next(text, ending) {
            let whole = &text[..cut.len];
            // The replacement of an incomplete last character can stand for a single byte.
            let len = encoding.encoded_len(whole).min(bytes.len() - taken);
            let (record, mut changes) = self.record(index, whole, &cut);
            changes.has_replacements |= encoding.is_malformed(&bytes[taken..taken + len]);
            if record.is_some_and(|record| batch.add(record, now).is_err()) {
                return None;
            }
            self.count(index, &changes);
            self.advance(index, len, batch);
            (taken, text) = (taken + len, &text[cut.len..]);
            if batch.is_full() {
                return None;
            }
        }
        Some(taken)
    }

    fn ending(&self, source: &Source, is_at_end: bool, now: Instant) -> Ending {
        let quiet = source.quiet(now);
        if !is_at_end {
            Ending::Open
        } else if source.is_final(now) || quiet >= self.flow.torn_line_wait {
            Ending::Final
        } else if quiet >= self.flow.multiline_wait {
            Ending::Lines
        } else {
            Ending::Open
        }
    }

    fn advance(&mut self, index: usize, bytes: usize, batch: &mut Batch) {
        let source = &mut self.sources[index];
        source.offset += bytes as u64;
        batch.set_end(source.key, source.offset);
    }

    /// Counts the changes to the record at the file's offset. The first replacement in each file is logged.
    fn count(&mut self, index: usize, changes: &Changes) {
        let (counters, source) = (&self.counters, &mut self.sources[index]);
        for (counter, is_changed) in [
            (&counters.pieces, changes.is_piece),
            (&counters.unfit, changes.is_unconverted),
            (&counters.extra_values, changes.has_extra_values),
            (&counters.replaced, changes.has_replacements),
            (&counters.empty, changes.is_skipped),
        ] {
            if is_changed {
                Counters::add(counter, 1);
            }
        }
        if changes.has_replacements && !std::mem::replace(&mut source.has_replacements, true) {
            warn!(
                "{}: replaced invalid or forbidden characters in the record at byte {} of {}; the status line counts further \
                 such records. Write UTF-8, or UTF-16 with a byte-order mark, and no control characters if the destination is a queue",
                self.flow.title,
                source.offset,
                source.log_path.display()
            );
        }
    }

    /// Builds the record to send. There is none for an empty message, which queues reject.
    fn record(&self, index: usize, whole: &[u8], cut: &RecordSpan) -> (Option<Record>, Changes) {
        let (source, raw) = (&self.sources[index], &whole[cut.body.clone()]);
        let mut changes = Changes {
            is_piece: cut.is_piece,
            ..Changes::default()
        };
        let mut data = match convert(&self.flow.conversions, raw) {
            Ok(converted) if converted.data.len() <= self.flow.splitter.record_bytes_max => {
                changes.has_extra_values = converted.has_extra_values;
                converted.data.into_owned()
            }
            _ => {
                changes.is_unconverted = true;
                raw.to_vec()
            }
        };
        let is_queue = matches!(self.flow.target, Target::Queue(_));
        if is_queue && data.is_empty() {
            changes.is_skipped = true;
            return (None, changes);
        }
        let key = self.key(source, &data);
        if self.flow.includes_line_ends && whole.ends_with(b"\n") {
            data.push(b'\n');
        }
        let deduplication_id = self.flow.target.is_fifo().then(|| {
            let place = format!(
                "{} {} {} {} ",
                source.id.device, source.id.inode, source.generation, source.offset
            );
            sha256_hex(&[place.as_bytes(), &data].concat())
        });
        if is_queue && let Some(replaced) = replace_forbidden(&data) {
            (data, changes.has_replacements) = (replaced.into_bytes(), true);
        }
        let record = Record {
            data,
            key,
            deduplication_id,
        };
        (Some(record), changes)
    }

    fn key(&self, source: &Source, data: &[u8]) -> Option<String> {
        let of_file = || {
            let path = source.log_path.to_string_lossy();
            // A message group's id can't have every character of a path.
            let is_group = matches!(self.flow.target, Target::Queue(_));
            if is_group || path.chars().count() > limits::PARTITION_KEY_CHARS_MAX {
                sha256_hex(path.as_bytes())
            } else {
                path.into_owned()
            }
        };
        match &self.flow.key {
            KeyRule::Absent => None,
            KeyRule::Random => Some(format!("{:016x}", rand::random::<u64>())),
            KeyRule::File => Some(of_file()),
            KeyRule::Record => Some(sha256_hex(data)),
            KeyRule::Field(name) => Some(field(data, name).map_or_else(of_file, |value| {
                // A value that not every service accepts as a key is hashed.
                let is_plain = !value.is_empty()
                    && value.len() <= 128
                    && value.chars().all(|c| c.is_ascii_graphic());
                if is_plain {
                    value
                } else {
                    sha256_hex(value.as_bytes())
                }
            })),
        }
    }
}

/// The offset after the first `count` lines.
fn after_lines(bytes: &[u8], count: u32) -> Option<usize> {
    let last = usize::try_from(count).ok()?.checked_sub(1)?;
    memchr::memchr_iter(b'\n', bytes).nth(last).map(|at| at + 1)
}

/// A member of a record that is a JSON object.
fn field(data: &[u8], name: &str) -> Option<String> {
    let record: Value = serde_json::from_slice(data).ok()?;
    match record.get(name)? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

fn sha256_hex(bytes: &[u8]) -> String {
    levada_types::hex(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}
