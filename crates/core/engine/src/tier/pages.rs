//! The index of one shard's objects, stored in its encoded form.
//!
//! ```text
//! entry: cluster u64, id u64, first u64, last u64, bytes u32, checksum u32, encrypted u8    (big-endian)
//! ```
//!
//! A page of entries is a snapshot row. A snapshot therefore shares the pages instead of encoding millions of objects,
//! and a checkpoint rewrites only the first and the last page.

use std::collections::VecDeque;

use bytes::{Buf as _, BufMut as _, Bytes};
use levada_types::{PartitionId, ResourceId};

use crate::proto::TieredObject;
use crate::size::{Measure, StateSize};
use crate::snapshot::RestoreError;

const ENTRY_BYTES: usize = 41;
/// Maximum number of entries in a page, which is also the largest batch of deletions.
const PAGE_ENTRIES_MAX: usize = 256;

/// A page of a shard's object index: the encoded entries of one or more objects, oldest first.
#[derive(Clone)]
pub(crate) struct Page {
    partition: PartitionId,
    log: ResourceId,
    entries: Bytes,
}

impl Page {
    pub(crate) fn from_object(object: &TieredObject) -> Self {
        let mut entry = Vec::with_capacity(ENTRY_BYTES);
        for number in [object.cluster, object.id, object.first, object.last] {
            entry.put_u64(number);
        }
        entry.put_u32(object.bytes);
        entry.put_u32(object.checksum);
        entry.put_u8(object.encrypted.into());
        Self {
            partition: PartitionId(object.partition),
            log: levada_types::ResourceId(object.log),
            entries: entry.into(),
        }
    }

    pub(crate) fn decode(
        partition: PartitionId,
        log: ResourceId,
        entries: &[u8],
    ) -> Result<Self, RestoreError> {
        if entries.is_empty() || !entries.len().is_multiple_of(ENTRY_BYTES) {
            return Err(RestoreError::Row("object index"));
        }
        let entries = Bytes::copy_from_slice(entries);
        Ok(Self {
            partition,
            log,
            entries,
        })
    }

    pub(crate) fn encoded(&self) -> Bytes {
        self.entries.clone()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len() / ENTRY_BYTES
    }

    fn get(&self, index: usize) -> TieredObject {
        let mut entry = &self.entries[index * ENTRY_BYTES..];
        TieredObject {
            partition: self.partition.0,
            log: self.log.0,
            cluster: entry.get_u64(),
            id: entry.get_u64(),
            first: entry.get_u64(),
            last: entry.get_u64(),
            bytes: entry.get_u32(),
            checksum: entry.get_u32(),
            encrypted: entry.get_u8() != 0,
        }
    }

    pub(crate) fn oldest(&self) -> TieredObject {
        self.get(0)
    }

    fn newest(&self) -> TieredObject {
        self.get(self.len() - 1)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = TieredObject> + '_ {
        (0..self.len()).map(|index| self.get(index))
    }

    fn object_bytes(&self) -> u64 {
        self.iter().map(|object| u64::from(object.bytes)).sum()
    }
}

/// The objects of one shard, oldest first.
#[derive(Default)]
pub(crate) struct ObjectIndex {
    pages: VecDeque<Page>,
    count: u64,
    bytes: u64,
}

impl ObjectIndex {
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn pages(&self) -> impl Iterator<Item = &Page> {
        self.pages.iter()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = TieredObject> + '_ {
        self.pages.iter().flat_map(Page::iter)
    }

    /// Counts the objects that another cluster owns. They precede all objects that `cluster` owns.
    pub(crate) fn count_inherited_objects(&self, cluster: u64) -> u64 {
        let pages = self
            .pages()
            .take_while(|page| page.oldest().cluster != cluster);
        let counts = pages.map(|page| match page.newest().cluster == cluster {
            true => page
                .iter()
                .filter(|object| object.cluster != cluster)
                .count(),
            false => page.len(),
        });
        counts.sum::<usize>() as u64
    }

    pub(crate) fn push(&mut self, object: &TieredObject) {
        self.count += 1;
        self.bytes += u64::from(object.bytes);
        let new = Page::from_object(object);
        match self.pages.back_mut() {
            Some(page) if page.len() < PAGE_ENTRIES_MAX => {
                page.entries = [&page.entries[..], &new.entries[..]].concat().into();
            }
            _ => self.pages.push_back(new),
        }
    }

    /// Appends a page of a snapshot. All positions must be below `end`.
    pub(crate) fn load(&mut self, page: Page, end: u64) -> Result<(), RestoreError> {
        let mut previous = self.pages.back().map_or(0, |page| page.newest().last);
        for object in page.iter() {
            if !(previous < object.first && object.first <= object.last && object.last < end) {
                return Err(RestoreError::Row("object index"));
            }
            previous = object.last;
        }
        self.count += page.len() as u64;
        self.bytes += page.object_bytes();
        self.pages.push_back(page);
        Ok(())
    }

    /// The first object that ends at or after `position`.
    pub(crate) fn at_or_after(&self, position: u64) -> Option<TieredObject> {
        let page = self
            .pages
            .partition_point(|page| page.newest().last < position);
        self.pages
            .get(page)?
            .iter()
            .find(|object| object.last >= position)
    }

    /// Removes up to a page of the objects that end before `position`.
    pub(crate) fn pop_before(&mut self, position: u64) -> Option<Page> {
        let front = self.pages.front_mut()?;
        let count = front.iter().position(|object| object.last >= position);
        let removed = match count {
            Some(0) => return None,
            Some(count) => Page {
                entries: front.entries.split_to(count * ENTRY_BYTES),
                ..*front
            },
            None => self.pages.pop_front()?,
        };
        self.count -= removed.len() as u64;
        self.bytes -= removed.object_bytes();
        Some(removed)
    }
}

impl Measure for ObjectIndex {
    fn size(&self) -> StateSize {
        let Self {
            bytes: _,
            pages,
            count,
        } = self;
        pages.size() + StateSize::of_memory(count * ENTRY_BYTES as u64)
    }
}
