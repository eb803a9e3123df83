//! The metadata of a table's blobs, ordered by key and packed into pages.
//!
//! A map entry for each blob would take more memory than its key and metadata together. Page boundaries depend on the order of
//! writes, so they must not affect any result.
//!
//! Invariants: a page is not empty, is stored under its first key, and holds entries in key order. An entry is a key followed by an
//! encoded [`Blob`] without that key, each with a length prefix. Packed rows have the same layout.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use prost::Message as _;

use crate::proto::Blob;
use crate::size::{Measure, StateSize, allocation};
use crate::snapshot::{ChangeLog, Reader, Rows, Writer};

/// Maximum size of an index page. It is small because each write copies a page. A larger page is split unless it has
/// only one entry.
const PAGE_BYTES_MAX: usize = 4 * 1024;
/// The due time of a blob that is not a timer.
const NEVER_DUE: u64 = u64::MAX;

/// A blob in the index.
#[derive(Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) key: &'a str,
    /// The [`Blob`] without its key.
    pub(super) encoded: &'a [u8],
}

/// The one field of a [`Blob`] that is needed to find timers. Decoding it allocates nothing.
#[derive(prost::Message)]
struct DueTime {
    #[prost(uint64, tag = "6")]
    due_at: u64,
}

impl Entry<'_> {
    /// The blob without its key. Decoding cannot fail, because the index holds only valid entries.
    pub(super) fn metadata(self) -> Blob {
        Blob::decode(self.encoded).unwrap_or_default()
    }

    /// The blob with its key.
    pub(super) fn blob(self) -> Blob {
        Blob {
            key: self.key.to_owned(),
            ..self.metadata()
        }
    }

    pub(super) fn write(self, writer: &mut Writer) {
        writer.bytes(self.key.as_bytes());
        writer.bytes(self.encoded);
    }

    fn due_at(self) -> u64 {
        match DueTime::decode(self.encoded) {
            Ok(DueTime { due_at }) if due_at != 0 => due_at,
            _ => NEVER_DUE,
        }
    }
}

/// The entries in a page's bytes, each with the range that it occupies.
fn entries(bytes: &[u8]) -> impl Iterator<Item = (Range<usize>, Entry<'_>)> {
    let mut reader = Reader::new(bytes, "blob");
    std::iter::from_fn(move || {
        let start = bytes.len() - reader.remaining();
        if reader.is_empty() {
            return None;
        }
        let entry = Entry {
            key: reader.str().ok()?,
            encoded: reader.bytes().ok()?,
        };
        Some((start..bytes.len() - reader.remaining(), entry))
    })
}

struct Page {
    bytes: Box<[u8]>,
    /// The earliest time at which a timer in this page is due; `NEVER_DUE` if the page has no timer.
    first_due_at: u64,
}

impl Page {
    fn new(bytes: Vec<u8>) -> Self {
        let due_times = entries(&bytes).map(|(_, entry)| entry.due_at());
        Self {
            first_due_at: due_times.min().unwrap_or(NEVER_DUE),
            bytes: bytes.into(),
        }
    }

    fn memory(&self, first_key: &str) -> u64 {
        allocation(first_key.len()) + allocation(self.bytes.len())
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        entries(&self.bytes).map(|(_, entry)| entry)
    }
}

#[derive(Default)]
pub(super) struct Index {
    pages: BTreeMap<Box<str>, Page>,
    /// The memory that the keys and values of `pages` own.
    page_bytes: u64,
    len: usize,
    changes: ChangeLog<Box<str>>,
}

impl Index {
    /// The page that holds `key`, or would hold it.
    fn page_for(&self, key: &str) -> Option<(&str, &Page)> {
        let mut up_to_key = self
            .pages
            .range::<str, _>((Bound::Unbounded, Bound::Included(key)));
        let (first_key, page) = up_to_key.next_back().or(self.pages.first_key_value())?;
        Some((first_key, page))
    }

    /// Iterates in key order over the entries from `key` on.
    pub(super) fn iter_from<'a>(&'a self, key: &str) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        let (first_key, skipped) = self.page_for(key).map_or(("", 0), |(first_key, page)| {
            let before = page.entries().take_while(|entry| entry.key < key);
            (first_key, before.count())
        });
        self.pages
            .range::<str, _>((Bound::Included(first_key), Bound::Unbounded))
            .flat_map(|(_, page)| page.entries())
            .skip(skipped)
    }

    fn get(&self, key: &str) -> Option<Entry<'_>> {
        let (_, page) = self.page_for(key)?;
        page.entries().find(|entry| entry.key == key)
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    pub(super) fn last_key(&self) -> Option<&str> {
        let (_, page) = self.pages.last_key_value()?;
        page.entries().last().map(|entry| entry.key)
    }

    /// Adds valid entries whose keys are in order, and greater than [`Self::last_key`].
    pub(super) fn append(&mut self, entries: &[u8]) {
        let page = Page::new(entries.to_vec());
        self.len += page.entries().count();
        self.insert_page(page);
    }

    /// Writes one row for each changed blob.
    pub(super) fn encode(&self, rows: &mut Rows) {
        let changed = rows.changed_keys(&self.changes);
        rows.retain_unchanged(&changed);
        let write = |entry: Entry<'_>| rows.write(entry.key, |w| entry.write(w));
        match changed.keys() {
            Some(keys) => keys.filter_map(|key| self.get(key)).for_each(write),
            None => self.iter_from("").for_each(write),
        }
    }

    /// Adds a blob whose key is not in the index.
    pub(super) fn insert(&mut self, key: &str, blob: &Blob) {
        self.changes.record(self.len, || key.into());
        self.len += 1;
        let encoded = blob.encode_to_vec();
        let entry = Entry {
            key,
            encoded: &encoded,
        };
        let mut writer = Writer::default();
        entry.write(&mut writer);
        let added = writer.finish();
        let Some((first_key, page)) = self.page_for(key) else {
            return self.insert_page(Page::new(added.into()));
        };
        let next = entries(&page.bytes).find(|(_, entry)| entry.key > key);
        let offset = next.map_or(page.bytes.len(), |(range, _)| range.start);
        let (before, after) = page.bytes.split_at(offset);
        let page = Page {
            bytes: [before, &added, after].concat().into(),
            first_due_at: page.first_due_at.min(entry.due_at()),
        };
        self.replace_page(first_key.into(), page);
    }

    /// Removes a blob, and returns it without its key.
    pub(super) fn remove(&mut self, key: &str) -> Option<Blob> {
        let (first_key, page) = self.page_for(key)?;
        let (range, entry) = entries(&page.bytes).find(|(_, entry)| entry.key == key)?;
        let blob = entry.metadata();
        let rest = [&page.bytes[..range.start], &page.bytes[range.end..]].concat();
        let page = if blob.due_at == page.first_due_at {
            Page::new(rest)
        } else {
            Page {
                bytes: rest.into(),
                first_due_at: page.first_due_at,
            }
        };
        self.replace_page(first_key.into(), page);
        self.len -= 1;
        self.changes.record(self.len, || key.into());
        Some(blob)
    }

    fn replace_page(&mut self, first_key: Box<str>, page: Page) {
        let replaced = self.pages.remove(&first_key);
        self.page_bytes -= replaced.map_or(0, |replaced| replaced.memory(&first_key));
        self.insert_page(page);
    }

    /// Adds a page unless it is empty, after splitting it if it is too large.
    fn insert_page(&mut self, page: Page) {
        let length = page.bytes.len();
        if length > PAGE_BYTES_MAX
            && let Some(middle) = entries(&page.bytes)
                .skip(1)
                .map(|(range, _)| range.start)
                .min_by_key(|start| start.abs_diff(length / 2))
        {
            let (left, right) = page.bytes.split_at(middle);
            self.insert_page(Page::new(left.to_vec()));
            return self.insert_page(Page::new(right.to_vec()));
        }
        let first_key = page.entries().next().map(|entry| Box::from(entry.key));
        if let Some(first_key) = first_key {
            self.page_bytes += page.memory(&first_key);
            self.pages.insert(first_key, page);
        }
    }

    /// The first `count_max` timers that are due at or before `due_by`, ordered by due time and then by key.
    pub(super) fn due_timers(&self, due_by: u64, count_max: usize) -> Vec<Entry<'_>> {
        let is_due = |due_at: u64| due_at <= due_by && due_at != NEVER_DUE;
        let mut pages: Vec<_> = self
            .pages
            .values()
            .filter(|page| is_due(page.first_due_at))
            .collect();
        // Only the first `count_max` pages are needed: after this stable sort, each has a timer that precedes all
        // timers of later pages.
        pages.sort_by_key(|page| page.first_due_at);
        let mut timers: Vec<_> = pages
            .into_iter()
            .take(count_max)
            .flat_map(Page::entries)
            .map(|entry| (entry.due_at(), entry))
            .filter(|(due_at, _)| is_due(*due_at))
            .collect();
        timers.sort_by_key(|(due_at, entry)| (*due_at, entry.key));
        timers.truncate(count_max);
        timers.into_iter().map(|(_, entry)| entry).collect()
    }
}

impl Measure for Index {
    fn size(&self) -> StateSize {
        let Self {
            pages,
            page_bytes,
            len,
            changes,
        } = self;
        (pages.size() + StateSize::of_changes(changes.count(*len))).with_contents(
            *page_bytes,
            *len,
            changes.count(*len),
        )
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Generates a key and its new blob, or `None` for a deletion. The value sizes cause frequent page splits.
    fn any_change() -> impl Strategy<Value = (String, Option<Blob>)> {
        let length = prop_oneof![4 => Just(0), 4 => Just(700), 1 => Just(2 * PAGE_BYTES_MAX)];
        let blob = (length, 0..5_u64).prop_map(|(length, due_at)| Blob {
            value: vec![7; length].into(),
            due_at,
            ..Blob::default()
        });
        ("[a-cé]{0,3}", proptest::option::weighted(0.7, blob))
    }

    proptest! {
        #[test]
        fn index_matches_btree_map_model(
            changes in vec(any_change(), 0..200), from in "[a-dé]{0,3}", due_by in 1..6_u64, count_max in 0..12_usize,
        ) {
            let (mut index, mut model) = (Index::default(), BTreeMap::new());
            for (key, blob) in changes {
                prop_assert_eq!(index.contains(&key), model.contains_key(&key));
                prop_assert_eq!(index.remove(&key), model.remove(&key));
                if let Some(blob) = blob {
                    index.insert(&key, &blob);
                    model.insert(key, blob);
                }
            }
            let listed: Vec<_> = index.iter_from(&from).map(|entry| (entry.key, entry.metadata())).collect();
            let expected: Vec<_> = model.range(from..).map(|(key, blob)| (key.as_str(), blob.clone())).collect();
            prop_assert_eq!(listed, expected);

            let mut due_timers: Vec<_> = model.iter().filter(|(_, blob)| (1..=due_by).contains(&blob.due_at)).collect();
            due_timers.sort_by_key(|(_, blob)| blob.due_at);
            let expected: Vec<_> = due_timers.iter().take(count_max).map(|(key, _)| key.as_str()).collect();
            prop_assert_eq!(index.due_timers(due_by, count_max).iter().map(|entry| entry.key).collect::<Vec<_>>(), expected);

            for page in index.pages.values() {
                prop_assert!(page.bytes.len() <= PAGE_BYTES_MAX || page.entries().count() == 1);
            }
        }
    }
}
