//! Packed rows, in which a list's entries are concatenated into rows with consecutive suffixes.
//!
//! A partition is loaded from packed rows, which is faster than from single entries. Releases up to 0.4.0 also store and
//! send them, and split a large value into continuation rows. Each of those has the original row's key followed by a
//! 4-byte index.

use bytes::Bytes;
use levada_types::rows::Row;

use super::key::{BYTES_MARKER, LIST_MARKER};
use super::{Table, Writer};

/// The key of the first row.
pub(crate) const HEADER_KEY: [u8; 2] = [Table::Header as u8, 1];
/// The key of the first row if the rows are packed.
pub(crate) const PACKED_HEADER_KEY: [u8; 1] = [Table::Header as u8];

/// A packed row ends once it has this size. A blob store's index uses its rows as pages.
const PACKED_ROW_BYTES: usize = 2 * 1024;
/// The size of a continuation row. Larger rows would exceed the limit of the checkpoint cache of 0.4.0.
const CONTINUATION_BYTES: usize = 3 * 1024;
/// The length of a resource's key up to and including the section.
const SECTION_KEY_BYTES: usize = 10;
/// The length of the key of a resource's packed row.
const PACKED_KEY_BYTES: usize = 18;

fn is_of_resource(key: &[u8]) -> bool {
    key.first()
        .is_some_and(|table| [Table::Queue as u8, Table::Topic as u8].contains(table))
}

/// The section's key and the marker, if the row is an entry of a list.
fn list_of(key: &[u8]) -> Option<([u8; SECTION_KEY_BYTES], u8)> {
    let (section, rest) = key.split_first_chunk().filter(|_| is_of_resource(key))?;
    let marker = rest
        .first()
        .filter(|marker| [LIST_MARKER, BYTES_MARKER].contains(marker))?;
    Some((*section, *marker))
}

/// Packs the entries of lists. Other rows, including packed ones, are unchanged.
fn pack(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    let mut rows = rows.peekable();
    let mut previous = None;
    std::iter::from_fn(move || {
        let Some(list @ (section, marker)) = list_of(&rows.peek()?.0) else {
            return rows.next();
        };
        let mut packed = Writer::default();
        while packed.0.len() < PACKED_ROW_BYTES
            && let Some((_, value)) = rows.next_if(|(key, _)| list_of(key) == Some(list))
        {
            match marker {
                BYTES_MARKER => packed.bytes(&value),
                _ => packed.0.extend_from_slice(&value),
            }
        }
        let suffix: u64 = match previous {
            Some((of, suffix)) if of == section => suffix + 1,
            _ => 0,
        };
        previous = Some((section, suffix));
        packed.0.shrink_to_fit();
        Some((
            [&section[..], &suffix.to_be_bytes()].concat().into(),
            packed.finish(),
        ))
    })
}

/// Packs rows of any release, and appends each continuation row to the row that it continues.
pub(crate) fn pack_for_loading(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    let mut rows = pack(rows).peekable();
    std::iter::from_fn(move || {
        let (key, value) = rows.next()?;
        let can_continue = key.len() == PACKED_KEY_BYTES && is_of_resource(&key);
        let continues =
            |(next, _): &Row| can_continue && next.len() > key.len() && next.starts_with(&key);
        let Some((_, second)) = rows.next_if(continues) else {
            return Some((key, value));
        };
        let mut slices = vec![value, second];
        while let Some((_, next)) = rows.next_if(continues) {
            slices.push(next);
        }
        Some((key, slices.concat().into()))
    })
}

/// Converts a partition's rows to those that version 0.4.0 reads. Packed rows stay as they are.
pub fn to_packed_rows(rows: &mut dyn Iterator<Item = Row>) -> Vec<Row> {
    let mut packed = Vec::new();
    for (key, mut value) in pack_for_loading(rows) {
        if *key == HEADER_KEY {
            packed.push((Bytes::from_static(&PACKED_HEADER_KEY), value));
            continue;
        }
        // The loader appends continuation rows to any resource's row, whatever its section.
        let is_large = is_of_resource(&key) && value.len() > 2 * CONTINUATION_BYTES;
        let rest = if is_large {
            value.split_off(CONTINUATION_BYTES)
        } else {
            Bytes::new()
        };
        packed.push((key.clone(), value));
        for (index, chunk) in (0_u32..).zip(rest.chunks(CONTINUATION_BYTES)) {
            packed.push((
                [&key[..], &index.to_be_bytes()].concat().into(),
                rest.slice_ref(chunk),
            ));
        }
    }
    packed
}

#[cfg(test)]
mod tests {
    use levada_types::ResourceId;
    use proptest::prelude::*;

    use super::*;
    use crate::snapshot::{Reader, Rows, Selection, list_of_bytes};

    proptest! {
        #[test]
        fn entries_are_restored_from_small_packed_rows(
            sizes in prop::collection::vec((0..4_usize, 0..3_usize), 0..12),
        ) {
            // Generate entries whose lengths are near multiples of the row size.
            let entries: Vec<Bytes> = sizes
                .into_iter()
                .map(|(rows, extra)| (1..rows * CONTINUATION_BYTES + extra).map(|n| (n % 251) as u8).collect())
                .collect();
            let mut rows = Rows::new(Selection::Snapshot);
            for (key, entry) in (0_u64..).zip(&entries) {
                rows.put(((Table::Queue, ResourceId(1)), (list_of_bytes(8), key)), entry);
            }
            let packed = to_packed_rows(&mut rows.finish().into_iter());
            prop_assert!(packed.is_sorted_by(|a, b| a.0 < b.0));
            prop_assert!(packed.iter().all(|(_, value)| value.len() <= 2 * CONTINUATION_BYTES));
            let mut restored = Vec::new();
            for (_, value) in pack_for_loading(packed.into_iter()) {
                let mut reader = Reader::new(&value, "test");
                while !reader.is_empty() {
                    restored.push(value.slice_ref(reader.bytes().unwrap()));
                }
            }
            prop_assert_eq!(restored, entries);
        }
    }
}
