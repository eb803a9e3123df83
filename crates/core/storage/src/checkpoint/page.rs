//! A page: consecutive rows of a partition, identified by their SHA-256.
//!
//! ```text
//! row    { bytes shared with the previous key, length of the rest of the key, length of the value: varints,
//!          rest of the key, value }
//! ```
//!
//! Where a page ends depends only on the rows, and not on the order in which they were written. Replicas therefore have
//! equal pages wherever their rows are equal, and an insertion moves no boundary beyond its neighborhood.

use bytes::Bytes;
use levada_types::rows::Row;
use prost::encoding::{decode_varint, encode_varint};
use sha2::{Digest as _, Sha256};

/// Pages have about 2^14 bytes on average. Changing this makes the pages of two versions differ, but stays correct.
const PAGE_BYTES_LOG2: u32 = 14;
/// A page ends once it has this size, whatever its keys are.
pub(super) const PAGE_BYTES_MAX: usize = 64 << 10;
/// The typical size of an encoded row without its value.
const ROW_OVERHEAD_BYTES: usize = 8;

/// The SHA-256 of a page.
pub type PageId = [u8; 32];

/// Encoded rows, in key order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page(pub Bytes);

impl Page {
    /// Computes the page's ID.
    pub fn id(&self) -> PageId {
        Sha256::digest(&self.0).into()
    }

    /// Decodes the rows, whose values share the page's memory. Returns `None` if the page is malformed.
    pub fn rows(&self) -> Option<Vec<Row>> {
        let (mut rest, mut keys, mut rows) = (&self.0[..], Vec::new(), Vec::new());
        let mut key = 0..0;
        while !rest.is_empty() {
            let mut length = || usize::try_from(decode_varint(&mut rest).ok()?).ok();
            let (shared, suffix, value) = (length()?, length()?, length()?);
            if shared > key.len() {
                return None;
            }
            let start = keys.len();
            keys.extend_from_within(key.start..key.start + shared);
            keys.extend_from_slice(rest.split_off(..suffix)?);
            key = start..keys.len();
            rows.push((key.clone(), self.0.slice_ref(rest.split_off(..value)?)));
        }
        let keys = Bytes::from(keys);
        Some(
            rows.into_iter()
                .map(|(key, value)| (keys.slice(key), value))
                .collect(),
        )
    }
}

/// A page that has not been stored yet.
pub(super) struct NewPage {
    pub(super) first_key: Bytes,
    pub(super) id: PageId,
    pub(super) page: Page,
}

/// Divides rows into pages.
#[derive(Default)]
pub(super) struct Paginator {
    first_key: Bytes,
    last_key: Vec<u8>,
    bytes: Vec<u8>,
}

impl Paginator {
    pub(super) fn is_between_pages(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Adds the next row, and returns the page if the row ends it.
    pub(super) fn push(&mut self, (key, value): &Row) -> Option<NewPage> {
        if self.is_between_pages() {
            // A slice would keep the buffer of many keys in memory.
            self.first_key = Bytes::copy_from_slice(key);
            self.last_key.clear();
        }
        let shared = self
            .last_key
            .iter()
            .zip(key)
            .take_while(|(a, b)| a == b)
            .count();
        for length in [shared, key.len() - shared, value.len()] {
            encode_varint(length as u64, &mut self.bytes);
        }
        self.bytes.extend_from_slice(&key[shared..]);
        self.bytes.extend_from_slice(value);
        key[..].clone_into(&mut self.last_key);
        // The probability that a row ends its page is proportional to its size.
        let hash = u64::from(crc32c::crc32c(key)).wrapping_mul(0x9E37_79B9_7F4A_7C15)
            >> (u64::BITS - PAGE_BYTES_LOG2);
        let is_last =
            hash < (value.len() + ROW_OVERHEAD_BYTES) as u64 || self.bytes.len() >= PAGE_BYTES_MAX;
        is_last.then(|| self.finish())?
    }

    /// Ends the current page, if it has rows.
    pub(super) fn finish(&mut self) -> Option<NewPage> {
        if self.is_between_pages() {
            return None;
        }
        let page = Page(Bytes::copy_from_slice(&self.bytes));
        self.bytes.clear();
        Some(NewPage {
            first_key: std::mem::take(&mut self.first_key),
            id: page.id(),
            page,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pages_decode_to_their_rows(rows in btree_map(vec(0..3_u8, 0..6), vec(any::<u8>(), 0..3_000), 0..30)) {
            let rows: Vec<Row> = rows.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
            let mut paginator = Paginator::default();
            let mut pages: Vec<_> = rows.iter().filter_map(|row| paginator.push(row)).collect();
            pages.extend(paginator.finish());
            let decoded: Vec<Row> = pages.iter().flat_map(|new| new.page.rows().unwrap()).collect();
            prop_assert_eq!(decoded, rows);
        }

        #[test]
        fn arbitrary_bytes_never_yield_more_values_than_the_page_has(bytes in vec(0..6_u8, 0..40)) {
            let page = Page(bytes.into());
            let value_bytes: usize = page.rows().iter().flatten().map(|(_, value)| value.len()).sum();
            prop_assert!(value_bytes <= page.0.len());
        }
    }
}
