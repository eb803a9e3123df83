//! The deduplication IDs that were sent to a FIFO queue, or published to a FIFO topic, in the last five minutes.
//!
//! An ID's five-minute deduplication window starts at its first send, and a duplicate does not extend it. Deleting the
//! message does not end the window, but purging the queue does. A duplicate send returns the first message's ID and
//! position.
//!
//! A busy queue has millions of entries, so they are stored in one list in time order, with a hash table of indexes
//! into that list. Nothing depends on the iteration order of the hash table.

use std::collections::VecDeque;

use hashbrown::HashTable;
use levada_types::{Timestamp, limits};
use sha2::{Digest, Sha256};

use crate::size::{Measure, StateSize, release_unused, reserve_one};
use crate::snapshot::{Reader, RestoreError, Rows, UnchangedRange, list};
use crate::transfer::{hash_group, hash_u64};

/// A hash of a deduplication ID. It also covers the message group if the `DeduplicationScope` is `messageGroup`.
pub(crate) type Key = [u8; 16];

/// The deduplication key of a send. `None` without a deduplication ID, which only messages from an outbox omit.
pub(crate) fn dedup_key(deduplication: &[u8], group: Option<&str>) -> Option<Key> {
    let id: Key = deduplication.try_into().ok()?;
    let Some(group) = group else { return Some(id) };
    let hash = Sha256::new()
        .chain_update(id)
        .chain_update(group)
        .finalize();
    hash.first_chunk().copied()
}

/// The message that was first sent with a deduplication id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstSend {
    pub(crate) position: u64,
    pub(crate) message_id: [u8; 16],
}

#[derive(Debug)]
struct Entry {
    key: Key,
    first: FirstSend,
    /// A hash of the message group if the key does not include the group; 0 if it was not recorded.
    group_hash: u64,
}

fn nonzero_group_hash(group: &str) -> u64 {
    hash_group(group).max(1)
}

/// The number of consecutive entries that share one send time.
#[derive(Debug)]
struct TimeBucket {
    at: Timestamp,
    sends: usize,
}

/// The deduplication table of one queue or topic partition.
#[derive(Debug, Default)]
pub(crate) struct Deduplication {
    /// In send order.
    entries: VecDeque<Entry>,
    unchanged: UnchangedRange,
    /// The send times of `entries`, in the same order.
    buckets: VecDeque<TimeBucket>,
    /// The sequence numbers of the entries, truncated to 32 bits, which is enough to locate one.
    numbers: HashTable<u32>,
    /// The sequence number of `entries[0]`.
    first_number: u32,
    /// The number of entries that store a hash of their message group.
    group_hash_count: usize,
}

/// Hashes a key for the hash table. Keys are normally hashes already, but mixing both halves also spreads other keys.
fn hash_key(key: &Key) -> u64 {
    let number = u128::from_le_bytes(*key);
    // The casts truncate on purpose: they extract the upper and the lower half.
    hash_u64((number >> 64) as u64 ^ number as u64)
}

impl Deduplication {
    /// The first message that was sent with this key, if that was less than five minutes ago.
    pub(crate) fn first(&self, key: &Key) -> Option<FirstSend> {
        Some(self.find(key)?.first)
    }

    /// Finds a message with this ID and group that was sent before the `DeduplicationScope` changed. `by_group` is
    /// whether the current scope is the message group.
    pub(crate) fn find_in_other_scope(
        &self,
        id: &[u8],
        group: &str,
        by_group: bool,
    ) -> Option<FirstSend> {
        if by_group && self.group_hash_count > 0 {
            let entry = self.find(&dedup_key(id, None)?)?;
            (entry.group_hash == nonzero_group_hash(group)).then_some(entry.first)
        } else if !by_group && self.group_hash_count < self.entries.len() {
            self.first(&dedup_key(id, Some(group))?)
        } else {
            None
        }
    }

    fn find(&self, key: &Key) -> Option<&Entry> {
        let same = |number: &u32| self.entry(*number).is_some_and(|entry| entry.key == *key);
        let number = self.numbers.find(hash_key(key), same)?;
        self.entry(*number)
    }

    fn entry(&self, number: u32) -> Option<&Entry> {
        self.entries
            .get(number.wrapping_sub(self.first_number) as usize)
    }

    /// Records a first send. `at` must not decrease, and the key must not be in the table.
    pub(crate) fn insert(&mut self, at: Timestamp, key: Key, first: FirstSend) {
        self.push(at, key, first, 0);
    }

    /// Like [`Self::insert`], for a key that excludes the group. Also stores a hash of the group, so that duplicates
    /// are still found if the `DeduplicationScope` changes.
    pub(crate) fn insert_with_group(
        &mut self,
        at: Timestamp,
        key: Key,
        first: FirstSend,
        group: &str,
    ) {
        self.push(at, key, first, nonzero_group_hash(group));
    }

    fn push(&mut self, at: Timestamp, key: Key, first: FirstSend, group_hash: u64) {
        let Ok(index) = u32::try_from(self.entries.len()) else {
            return; // the `u32` index overflows only at four billion sends in five minutes
        };
        let number = self.first_number.wrapping_add(index);
        reserve_one(&mut self.entries);
        self.entries.push_back(Entry {
            key,
            first,
            group_hash,
        });
        self.group_hash_count += usize::from(group_hash != 0);
        match self.buckets.back_mut() {
            Some(bucket) if bucket.at == at => bucket.sends += 1,
            _ => self.buckets.push_back(TimeBucket { at, sends: 1 }),
        }
        let (entries, first_number) = (&self.entries, self.first_number);
        self.numbers
            .insert_unique(hash_key(&key), number, |number| {
                let entry = entries.get(number.wrapping_sub(first_number) as usize);
                entry.map_or(0, |entry| hash_key(&entry.key))
            });
    }

    /// Evicts the entries that are at least five minutes old.
    pub(crate) fn evict_expired(&mut self, at: Timestamp) {
        let old =
            |bucket: &TimeBucket| at.millis_since(bucket.at) >= limits::DEDUPLICATION_WINDOW_MS;
        if self.buckets.back().is_some_and(old) {
            *self = Self::default(); // also frees the memory
            return;
        }
        while let Some(bucket) = self.buckets.pop_front_if(|bucket| old(bucket)) {
            for _ in 0..bucket.sends {
                self.evict_oldest();
            }
            release_unused(&mut self.entries);
        }
    }

    fn evict_oldest(&mut self) {
        let Some(entry) = self.entries.pop_front() else {
            return;
        };
        self.group_hash_count -= usize::from(entry.group_hash != 0);
        let first_number = self.first_number;
        let found = self
            .numbers
            .find_entry(hash_key(&entry.key), |number| *number == first_number);
        if let Ok(found) = found {
            found.remove();
        }
        self.first_number = first_number.wrapping_add(1);
    }

    /// When the newest entry expires.
    pub(crate) fn last_expiry(&self) -> Option<Timestamp> {
        Some(
            self.buckets
                .back()?
                .at
                .plus_millis(limits::DEDUPLICATION_WINDOW_MS),
        )
    }

    /// The positions from the oldest entry's message to the newest one's.
    fn extent(&self) -> std::ops::Range<u64> {
        let position = |entry: Option<&Entry>| entry.map(|entry| entry.first.position);
        let end = position(self.entries.back()).map_or(0, |last| last.saturating_add(1));
        position(self.entries.front()).unwrap_or(0)..end
    }

    /// Writes one row for each new entry, keyed by the position of its message.
    pub(crate) fn encode(&self, rows: &mut Rows, section: u8) {
        let position = |entry: &Entry| entry.first.position;
        rows.put_sequence(
            list(section),
            &self.unchanged,
            self.extent(),
            |rows, changed| {
                // Iterate backwards, because entries are added only at the end.
                let times = self
                    .buckets
                    .iter()
                    .rev()
                    .flat_map(|bucket| std::iter::repeat_n(bucket.at, bucket.sends));
                let newest_first = times.zip(self.entries.iter().rev());
                for (at, entry) in
                    newest_first.take_while(|(_, entry)| changed.contains(&position(entry)))
                {
                    rows.write(position(entry), |w| {
                        w.u64(entry.group_hash);
                        w.time(at);
                        w.bytes(&entry.key);
                        w.u64(entry.first.position);
                        w.bytes(&entry.first.message_id);
                    });
                }
            },
        );
    }

    /// Reads the next entry from a snapshot row.
    pub(crate) fn restore(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        self.restore_with_group_hash(0, r)
    }

    /// Reads the next entry from a snapshot row, after the caller has read its message group hash.
    pub(crate) fn restore_with_group_hash(
        &mut self,
        group_hash: u64,
        r: &mut Reader<'_>,
    ) -> Result<(), RestoreError> {
        const INVALID_ROW: RestoreError = RestoreError::Row("deduplication table");
        let at = r.time()?;
        let key = r.bytes()?.try_into().map_err(|_| INVALID_ROW)?;
        let position = r.u64()?;
        let message_id = r.bytes()?.try_into().map_err(|_| INVALID_ROW)?;
        let later = self.buckets.back().is_none_or(|last| last.at <= at);
        if !later || self.first(&key).is_some() {
            return Err(INVALID_ROW);
        }
        let first = FirstSend {
            position,
            message_id,
        };
        self.push(at, key, first, group_hash);
        Ok(())
    }
}

impl Measure for Deduplication {
    fn size(&self) -> StateSize {
        let Self {
            first_number: _,
            group_hash_count: _,
            entries,
            buckets,
            numbers,
            unchanged,
        } = self;
        entries.size()
            + buckets.size()
            + StateSize::of_memory(numbers.allocation_size() as u64)
            + StateSize::of_changes(unchanged.changed_count(self.extent(), entries.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_expires_five_minutes_after_the_first_send() {
        let mut table = Deduplication::default();
        let first = FirstSend {
            position: 7,
            message_id: [1; 16],
        };
        table.insert(Timestamp::from_millis(1_000), [9; 16], first);
        table.evict_expired(Timestamp::from_millis(300_999));
        assert_eq!(table.first(&[9; 16]), Some(first));
        table.evict_expired(Timestamp::from_millis(301_000));
        assert_eq!(table.first(&[9; 16]), None);
    }

    #[test]
    fn entries_are_found_after_sequence_numbers_wrap_around() {
        let mut table = Deduplication {
            first_number: u32::MAX - 500,
            ..Default::default()
        };
        let key = |n: u64| u128::from(n).to_be_bytes();
        for n in 0..2_000 {
            let at = Timestamp::from_millis(n * 1_000);
            table.evict_expired(at);
            table.insert(
                at,
                key(n),
                FirstSend {
                    position: n,
                    message_id: [0; 16],
                },
            );
            let oldest = n.saturating_sub(299);
            assert_eq!(
                table.first(&key(oldest)).map(|first| first.position),
                Some(oldest)
            );
            assert!(oldest == 0 || table.first(&key(oldest - 1)).is_none());
            assert_eq!(table.numbers.len() as u64, n - oldest + 1);
        }
        assert_eq!(table.entries.len(), 300);
        table.evict_expired(Timestamp::from_millis(10_000_000));
        assert_eq!(
            (
                table.entries.len(),
                table.numbers.len(),
                table.last_expiry()
            ),
            (0, 0, None)
        );
    }

    #[test]
    fn key_includes_the_group_only_with_group_scope() {
        let id = [3; 16];
        assert_eq!(dedup_key(&id, None), Some(id));
        assert_ne!(dedup_key(&id, Some("a")), dedup_key(&id, Some("b")));
        assert_eq!(dedup_key(b"", Some("a")), None);
    }
}
