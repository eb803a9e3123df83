//! Encodes a log as snapshot rows, and restores it.

use bytes::Bytes;

use super::{BlockMeta, Log, POSITION_MAX, TAIL_SPAN_MAX};
use crate::snapshot::{Reader, RestoreError, Rows, list, single};

/// Key prefixes (sections) that identify the kinds of a log's snapshot rows.
pub(crate) const SECTION_HEADER: u8 = 0x02;
pub(crate) const SECTION_BLOCKS: u8 = 0x03;
pub(crate) const SECTION_TIMES: u8 = 0x04;
pub(crate) const SECTION_TAIL: u8 = 0x05;

impl Log {
    /// Writes the log's rows, with `offset` added to each section.
    pub(crate) fn encode(&self, rows: &mut Rows, offset: u8) {
        rows.write(single(offset + SECTION_HEADER), |w| {
            w.u64(self.next);
            if self.skipped > 0 || self.tail_saved_bytes > 0 {
                w.u64(self.skipped);
            }
            if self.tail_saved_bytes > 0 {
                w.u64(self.tail_saved_bytes);
            }
        });
        rows.put_map(
            list(offset + SECTION_BLOCKS),
            &self.blocks,
            |rows, first, meta| {
                rows.write((), |w| {
                    w.u64(*first);
                    w.u64(meta.last);
                    w.u64(u64::from(meta.live));
                });
            },
        );
        let times = (&self.time_index, &self.unchanged_times);
        rows.put_deque(
            list(offset + SECTION_TIMES),
            times,
            |(first, _)| *first,
            |w, (first, interval)| {
                w.u64(*first);
                w.u64(*interval);
            },
        );
        let tail = self.tail_first..self.next;
        rows.put_sequence(
            offset + SECTION_TAIL,
            &self.unchanged_tail,
            tail,
            |rows, positions| {
                let records = self
                    .tail
                    .iter()
                    .skip((positions.start - self.tail_first) as usize);
                for (position, record) in positions.zip(records) {
                    if let Some(record) = record {
                        rows.put(position, record);
                    }
                }
            },
        );
    }

    /// Restores one snapshot row. Rows arrive in key order. `suffix` is the row's index or position.
    pub(crate) fn load(
        &mut self,
        section: u8,
        suffix: u64,
        value: &Bytes,
    ) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "log");
        match section {
            SECTION_HEADER => {
                let next = Some(r.u64()?).filter(|n| (1..POSITION_MAX).contains(n));
                self.next = next.ok_or(RestoreError::Row("log"))?;
                self.skipped = if r.is_empty() { 0 } else { r.u64()? };
                self.tail_saved_bytes = if r.is_empty() { 0 } else { r.u64()? };
                self.tail_first = self.next;
            }
            SECTION_BLOCKS => {
                while !r.is_empty() {
                    self.load_block(r.u64()?, r.u64()?, r.u32()?)?;
                }
            }
            SECTION_TIMES => {
                while !r.is_empty() {
                    self.load_time_index_entry(r.u64()?, r.u64()?)?;
                }
            }
            SECTION_TAIL => self.load_tail(suffix, value)?,
            _ => return Err(RestoreError::Row("log")),
        }
        Ok(())
    }

    fn load_block(&mut self, first: u64, last: u64, live: u32) -> Result<(), RestoreError> {
        let before = self
            .blocks
            .last_key_value()
            .map_or(0, |(_, meta)| meta.last);
        if !(before < first && first <= last && last < self.next && live > 0) {
            return Err(RestoreError::Row("block"));
        }
        self.blocks.insert(first, BlockMeta { last, live });
        Ok(())
    }

    fn load_time_index_entry(&mut self, first: u64, interval: u64) -> Result<(), RestoreError> {
        let rises = self
            .time_index
            .back()
            .is_none_or(|(f, q)| *f < first && *q < interval);
        if !(rises && (1..self.next).contains(&first)) {
            return Err(RestoreError::Row("time"));
        }
        self.time_index.push_back((first, interval));
        Ok(())
    }

    fn load_tail(&mut self, position: u64, record: &Bytes) -> Result<(), RestoreError> {
        if self.tail.is_empty() {
            if self.block_start_of(position).is_some() {
                return Err(RestoreError::Row("tail"));
            }
            self.tail_first = position;
        }
        let span = position
            .checked_sub(self.tail_first)
            .and_then(|s| usize::try_from(s).ok());
        let slot = span.filter(|s| (self.tail.len()..TAIL_SPAN_MAX).contains(s));
        let slot = slot
            .filter(|_| position < self.next)
            .ok_or(RestoreError::Row("tail"))?;
        self.tail.resize(slot, None);
        self.tail_bytes += record.len();
        // A slice would keep the whole page in memory.
        self.tail.push_back(Some(Bytes::copy_from_slice(record)));
        Ok(())
    }

    /// Validates the log and pads its tail, after the last snapshot row is loaded.
    pub(crate) fn finish_load(&mut self) -> Result<(), RestoreError> {
        let span = self
            .next
            .checked_sub(self.tail_first)
            .ok_or(RestoreError::Row("log"))?;
        let span = usize::try_from(span).ok().filter(|s| *s <= TAIL_SPAN_MAX);
        self.tail
            .resize(span.ok_or(RestoreError::Row("tail"))?, None);
        Ok(())
    }
}
