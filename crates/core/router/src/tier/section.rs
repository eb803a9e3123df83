//! The section of an object that one request downloads and one cache entry holds.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::ObjectKey;
use levada_engine::proto::TieredObject;
use levada_storage::BlockRecords;
use levada_storage::object::{Chunk, HEADER_BYTES, ObjectError};

use super::cache::Key;
use super::objects::{decode_chunk, decode_header};
use super::store::StoreError;

/// Minimum size charged for a cache entry, which limits the number of entries.
const ENTRY_BYTES_MIN: usize = 64 << 10;

pub(super) enum Span {
    Header,
    Chunk(Chunk),
    Whole,
}

pub(super) struct Section {
    pub(super) object: TieredObject,
    pub(super) key: Option<ObjectKey>,
    pub(super) span: Span,
}

/// A decoded [`Section`].
#[derive(Clone, Default)]
pub(super) struct DecodedSection {
    /// The object's chunks, if the section includes the header.
    pub(super) chunks: Arc<[Chunk]>,
    /// The records of each chunk that the section includes.
    pub(super) records: Arc<[BlockRecords]>,
}

impl Section {
    pub(super) fn range(&self) -> Range<usize> {
        match &self.span {
            Span::Header => 0..HEADER_BYTES,
            Span::Chunk(chunk) => chunk.range.clone(),
            Span::Whole => 0..self.object.bytes as usize,
        }
    }

    pub(super) fn cache_key(&self) -> Key {
        let offset = match self.span {
            // The whole object is keyed by its end offset, at which no other section starts.
            Span::Whole => self.range().end,
            _ => self.range().start,
        };
        (self.object.id, offset)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let records = match &self.span {
            Span::Header => 0,
            Span::Chunk(chunk) => chunk.records as usize,
            Span::Whole => (self.object.last - self.object.first + 1) as usize,
        };
        (self.range().len() + records * size_of::<(u64, Bytes)>()).max(ENTRY_BYTES_MIN)
    }

    pub(super) fn decode(&self, bytes: Bytes) -> Result<DecodedSection, StoreError> {
        let decode = |chunk: &Chunk, bytes| decode_chunk(&self.object, self.key, chunk, bytes);
        let mut content = DecodedSection::default();
        match &self.span {
            Span::Header => content.chunks = decode_header(&self.object, &bytes)?.into(),
            Span::Chunk(chunk) => content.records = [decode(chunk, bytes)?].into(),
            Span::Whole if bytes.len() < self.range().end => {
                return Err(ObjectError::Truncated.into());
            }
            Span::Whole => {
                content.chunks = decode_header(&self.object, &bytes)?.into();
                content.records = (content.chunks.iter())
                    .map(|chunk| decode(chunk, bytes.slice(chunk.range.clone())))
                    .collect::<Result<_, _>>()?;
            }
        }
        Ok(content)
    }
}
