//! Collects the rows of a partition: all of them, or those that have changed.
//!
//! A row that is neither written nor explicitly retained is deleted. State without change tracking is therefore always
//! correct: it is written whenever its owner has changed.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use levada_types::rows::{Changes, Row};
use prost::Message;

use super::tracked::{ChangeLog, ChangedKeys, TrackedMap, UnchangedRange};
use super::{RowKey, Writer};

/// Keys and small values are slices of buffers of this size, which avoids two allocations per row.
const BUFFER_BYTES: usize = 16 * 1024;

/// Which rows to collect. All but `Snapshot` mark the state as unchanged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// All rows, without an effect on change tracking.
    Snapshot,
    All,
    Changed,
    None,
}

/// Collects rows. Each key that is passed to a method is appended to those of the enclosing calls.
pub(crate) struct Rows {
    selection: Selection,
    prefix: Vec<u8>,
    value: Writer,
    buffer: BytesMut,
    rows: Vec<Row>,
    retained: Vec<Range<Bytes>>,
}

impl Rows {
    pub(crate) fn new(selection: Selection) -> Self {
        Self {
            selection,
            prefix: Vec::new(),
            value: Writer::default(),
            buffer: BytesMut::new(),
            rows: Vec::new(),
            retained: Vec::new(),
        }
    }

    /// Runs `encode` with `key` appended to the prefix.
    pub(crate) fn within(&mut self, key: impl RowKey, encode: impl FnOnce(&mut Self)) {
        self.within_ref(&key, encode);
    }

    fn within_ref(&mut self, key: &impl RowKey, encode: impl FnOnce(&mut Self)) {
        let len = self.prefix.len();
        key.append_to(&mut self.prefix);
        encode(self);
        self.prefix.truncate(len);
    }

    fn full_key(&mut self, key: &impl RowKey) -> Bytes {
        let len = self.prefix.len();
        key.append_to(&mut self.prefix);
        let full = copy_into(&mut self.buffer, &self.prefix);
        self.prefix.truncate(len);
        full
    }

    /// Adds a row that shares its value with the state.
    pub(crate) fn put(&mut self, key: impl RowKey, value: &Bytes) {
        if self.selection != Selection::None {
            let key = self.full_key(&key);
            self.rows.push((key, value.clone()));
        }
    }

    /// Adds a row whose value `write` encodes.
    pub(crate) fn write(&mut self, key: impl RowKey, write: impl FnOnce(&mut Writer)) {
        if self.selection != Selection::None {
            self.value.0.clear();
            write(&mut self.value);
            let row = (
                self.full_key(&key),
                copy_into(&mut self.buffer, &self.value.0),
            );
            self.rows.push(row);
        }
    }

    /// Adds a row whose value is a protobuf message.
    pub(crate) fn put_message(&mut self, key: impl RowKey, message: &impl Message) {
        // Encoding into a `Vec` cannot run out of space.
        self.write(key, |w| message.encode(&mut w.0).unwrap_or_default());
    }

    /// The keys whose rows must be collected. Call it once for each collection.
    pub(crate) fn changed_keys<K: Ord>(&self, changes: &ChangeLog<K>) -> ChangedKeys<K> {
        if self.selection == Selection::Snapshot {
            return ChangedKeys::All;
        }
        let changed = changes.take();
        if self.selection == Selection::Changed {
            changed
        } else {
            ChangedKeys::All
        }
    }

    /// Calls `encode` within the key of each changed entry, and retains the rows of the others.
    pub(crate) fn put_map<K: Ord + RowKey, V>(
        &mut self,
        prefix: impl RowKey,
        map: &TrackedMap<K, V>,
        encode: impl FnMut(&mut Self, &K, &V),
    ) {
        let changed = self.changed_keys(&map.changes);
        self.put_changed(prefix, map, &changed, encode);
    }

    /// Like [`Self::put_map`], for a map with rows under several prefixes.
    pub(crate) fn put_changed<K: Ord + RowKey, V>(
        &mut self,
        prefix: impl RowKey,
        map: &BTreeMap<K, V>,
        changed: &ChangedKeys<K>,
        encode: impl FnMut(&mut Self, &K, &V),
    ) {
        self.within(prefix, |rows| {
            rows.retain_unchanged(changed);
            rows.visit_changed(map, changed, encode);
        });
    }

    /// Calls `encode` within the key of each changed entry.
    pub(crate) fn visit_changed<K: Ord + RowKey, V>(
        &mut self,
        map: &BTreeMap<K, V>,
        changed: &ChangedKeys<K>,
        mut encode: impl FnMut(&mut Self, &K, &V),
    ) {
        let mut visit =
            |(key, value): (&K, &V)| self.within_ref(key, |rows| encode(rows, key, value));
        match changed.keys() {
            Some(keys) => keys
                .filter_map(|key| map.get_key_value(key))
                .for_each(&mut visit),
            None => map.iter().for_each(&mut visit),
        }
    }

    /// Retains all rows under the prefix, except those of the changed keys.
    pub(crate) fn retain_unchanged<K: RowKey>(&mut self, changed: &ChangedKeys<K>) {
        let Some(keys) = changed.keys() else { return };
        let mut start = self.full_key(&());
        let end = prefix_end(&start);
        for key in keys {
            let key = self.full_key(key);
            let next = if K::IS_PREFIX_FREE {
                prefix_end(&key)
            } else {
                [&key[..], &[0]].concat().into()
            };
            self.retained.push(std::mem::replace(&mut start, next)..key);
        }
        self.retained.push(start..end);
    }

    /// Retains the unchanged rows of a sequence whose keys lie in `keys`, and calls `encode` for the ranges around them.
    pub(crate) fn put_sequence(
        &mut self,
        prefix: impl RowKey,
        unchanged: &UnchangedRange,
        keys: Range<u64>,
        mut encode: impl FnMut(&mut Self, Range<u64>),
    ) {
        let retained =
            (self.selection != Selection::Snapshot).then(|| unchanged.take(keys.clone()));
        self.within(prefix, |rows| match retained {
            _ if rows.selection == Selection::None => {}
            Some(retained) if rows.selection == Selection::Changed && !retained.is_empty() => {
                let range = rows.full_key(&retained.start)..rows.full_key(&retained.end);
                rows.retained.push(range);
                encode(rows, keys.start..retained.start);
                encode(rows, retained.end..keys.end);
            }
            _ => encode(rows, keys),
        });
    }

    /// Like [`Self::put_sequence`], with one row for each entry. `key` must increase from entry to entry.
    pub(crate) fn put_deque<T>(
        &mut self,
        prefix: impl RowKey,
        (entries, unchanged): (&VecDeque<T>, &UnchangedRange),
        key: impl Fn(&T) -> u64,
        write: impl Fn(&mut Writer, &T),
    ) {
        let keys = entries.front().map_or(0, &key)
            ..entries.back().map_or(0, |last| key(last).saturating_add(1));
        self.put_sequence(prefix, unchanged, keys, |rows, keys| {
            let [start, end] = [keys.start, keys.end]
                .map(|bound| entries.partition_point(|entry| key(entry) < bound));
            for entry in entries.range(start..end.max(start)) {
                rows.write(key(entry), |w| write(w, entry));
            }
        });
    }

    pub(crate) fn into_changes(self) -> Changes {
        Changes::new(self.rows, self.retained)
    }

    /// The collected rows in key order.
    pub(crate) fn finish(mut self) -> Vec<Row> {
        self.rows.sort_by(|a, b| a.0.cmp(&b.0));
        self.rows
    }
}

fn copy_into(buffer: &mut BytesMut, bytes: &[u8]) -> Bytes {
    if buffer.capacity() < bytes.len() {
        *buffer = BytesMut::with_capacity(BUFFER_BYTES.max(bytes.len()));
    }
    buffer.extend_from_slice(bytes);
    buffer.split().freeze()
}

/// The lowest key after all that start with `prefix`. One exists, because no key starts with 0xff.
fn prefix_end(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while end.pop_if(|byte| *byte == 0xff).is_some() {}
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}
