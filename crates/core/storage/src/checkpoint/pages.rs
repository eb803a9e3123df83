//! The pages of one state of a partition, and how changes turn them into those of the next state.

use std::sync::Arc;

use bytes::Bytes;
use levada_types::rows::{Changes, Row};

use super::error::CheckpointError;
use super::file::{Extent, PageFile};
use super::page::{NewPage, PAGE_BYTES_MAX, Page, PageId, Paginator};

/// A page, and the start of its key range. The range ends at the next page's first key.
#[derive(Clone)]
pub(super) struct PageRef {
    pub(super) first_key: Bytes,
    pub(super) id: PageId,
    pub(super) location: Location,
}

#[derive(Clone)]
pub(super) enum Location {
    File(Arc<PageFile>, Extent),
    Memory(Page),
}

impl PageRef {
    pub(super) fn read(&self) -> Result<Page, CheckpointError> {
        match &self.location {
            Location::File(file, extent) => file.read(*extent).map(Page),
            Location::Memory(page) => Ok(page.clone()),
        }
    }

    fn rows(&self) -> Result<Vec<Row>, CheckpointError> {
        let malformed = || CheckpointError::Damaged {
            path: self
                .stored_at()
                .map(|(file, _)| file.path())
                .unwrap_or_default(),
            reason: "a page is malformed".to_owned(),
        };
        self.read()?.rows().ok_or_else(malformed)
    }

    pub(super) fn stored_at(&self) -> Option<(&Arc<PageFile>, Extent)> {
        match &self.location {
            Location::File(file, extent) => Some((file, *extent)),
            Location::Memory(_) => None,
        }
    }
}

/// Decides where a new page is kept.
pub(super) type PageSink<'a> = dyn FnMut(&NewPage) -> Result<Location, CheckpointError> + 'a;

/// The pages of one state of a partition, in key order. Their files stay on the disk while this value exists.
#[derive(Clone, Default)]
pub struct Pages(pub(super) Vec<PageRef>);

impl Pages {
    /// The IDs of the pages, in order.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = &PageId> {
        self.0.iter().map(|page| &page.id)
    }

    /// Reads and verifies a page; `None` if there is no page at this index. Blocks the thread.
    pub fn read(&self, index: usize) -> Option<Result<Page, CheckpointError>> {
        self.0.get(index).map(PageRef::read)
    }

    /// Passes all rows to `consume`, with one page in memory at a time. Blocks the thread.
    pub fn read_rows<T>(
        &self,
        consume: impl FnOnce(&mut dyn Iterator<Item = Row>) -> T,
    ) -> Result<T, CheckpointError> {
        let mut failure = None;
        let pages = self
            .0
            .iter()
            .map_while(|page| page.rows().map_err(|error| failure = Some(error)).ok());
        let result = consume(&mut pages.fuse().flatten());
        failure.map_or(Ok(result), Err)
    }

    /// The pages after `changes`, of which the changed ones are kept in memory. Blocks the thread.
    pub fn apply(&self, changes: &Changes) -> Result<Self, CheckpointError> {
        self.merge(changes, &mut |new| Ok(Location::Memory(new.page.clone())))
    }

    /// Each page with the end of its key range.
    fn ranges(&self) -> impl Iterator<Item = (&PageRef, Option<&[u8]>)> {
        let ends = self.0.iter().skip(1).map(|next| Some(&next.first_key[..]));
        self.0.iter().zip(ends.chain([None]))
    }

    /// Roughly the most bytes that [`Self::merge`] can pass to its sink.
    pub(super) fn merge_bytes_max(&self, changes: &Changes) -> u64 {
        let split = self.ranges().filter(|(page, end)| {
            changes.retains_any(&page.first_key, *end)
                && !end.is_some_and(|end| changes.retains_all(&page.first_key, end))
        });
        // A deleted boundary also changes the following page.
        let split_bytes = split
            .filter_map(|(page, _)| page.stored_at())
            .map(|(_, extent)| extent.length as usize + PAGE_BYTES_MAX);
        let row_bytes = changes
            .rows()
            .iter()
            .map(|(key, value)| key.len() + value.len());
        split_bytes.chain(row_bytes).sum::<usize>() as u64
    }

    /// Applies `changes`. Only the pages that they affect are read, and passed to `sink` in their new form.
    pub(super) fn merge(
        &self,
        changes: &Changes,
        sink: &mut PageSink<'_>,
    ) -> Result<Self, CheckpointError> {
        let mut merger = Merger {
            pages: Vec::with_capacity(self.0.len()),
            paginator: Paginator::default(),
            new_rows: changes.rows(),
            sink,
        };
        for (page, end) in self.ranges() {
            merger.push_new_rows(Some(&page.first_key))?;
            if merger.paginator.is_between_pages()
                && end.is_some_and(|end| changes.retains_all(&page.first_key, end))
            {
                merger.pages.push(page.clone());
            } else if changes.retains_any(&page.first_key, end) {
                for row in page.rows()?.iter().filter(|(key, _)| changes.retains(key)) {
                    merger.push_new_rows(Some(&row.0))?;
                    merger.push(row)?;
                }
            }
        }
        merger.push_new_rows(None)?;
        let last = merger.paginator.finish();
        merger.add(last)?;
        Ok(Self(merger.pages))
    }
}

struct Merger<'a, 'b> {
    pages: Vec<PageRef>,
    paginator: Paginator,
    /// The changed rows that have not been pushed yet.
    new_rows: &'a [Row],
    sink: &'a mut PageSink<'b>,
}

impl Merger<'_, '_> {
    fn push_new_rows(&mut self, before: Option<&Bytes>) -> Result<(), CheckpointError> {
        while let [row, rest @ ..] = self.new_rows
            && before.is_none_or(|before| row.0 < *before)
        {
            self.new_rows = rest;
            self.push(row)?;
        }
        Ok(())
    }

    fn push(&mut self, row: &Row) -> Result<(), CheckpointError> {
        let page = self.paginator.push(row);
        self.add(page)
    }

    fn add(&mut self, page: Option<NewPage>) -> Result<(), CheckpointError> {
        if let Some(new) = page {
            let location = (self.sink)(&new)?;
            self.pages.push(PageRef {
                first_key: new.first_key,
                id: new.id,
                location,
            });
        }
        Ok(())
    }
}

#[cfg(feature = "fault")]
impl Pages {
    /// Replaces the first changed page with its earlier version.
    pub(super) fn with_one_page_of(mut self, earlier: &Self) -> Self {
        let mut pairs = self.0.iter_mut().zip(&earlier.0);
        if let Some((page, stale)) =
            pairs.find(|(page, stale)| page.first_key == stale.first_key && page.id != stale.id)
        {
            page.clone_from(stale);
        }
        self
    }
}
