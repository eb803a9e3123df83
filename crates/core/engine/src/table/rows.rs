//! Snapshot encoding of a table: its configuration, and its items in key order. Keys and indexes are rebuilt from the
//! items.

use levada_types::attribute::decode_item;

use super::{Row, Table, key};
use crate::snapshot::{Reader, RestoreError, Rows, list_of_bytes, single};

/// The section tags in the keys of a table's snapshot rows. They differ from the tags of queues and shards.
pub(crate) const SECTION_TABLE: u8 = 0x07;
pub(crate) const SECTION_TABLE_ROWS: u8 = 0x08;

impl Table {
    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_message(single(SECTION_TABLE), &self.config);
        rows.put_map(
            list_of_bytes(SECTION_TABLE_ROWS),
            &self.rows,
            |rows, _, row| rows.put((), &row.item),
        );
        self.blobs.encode(rows);
    }

    /// Loads the items in one snapshot row, and adds them to the indexes.
    pub(crate) fn load(&mut self, value: &[u8]) -> Result<(), RestoreError> {
        const INVALID_ROW: RestoreError = RestoreError::Row("table");
        let mut reader = Reader::new(value, "table");
        while !reader.is_empty() {
            let item = decode_item(reader.bytes()?).map_err(|_| INVALID_ROW)?;
            let row_key = key::encode_key(&self.schema(), &item).ok_or(INVALID_ROW)?;
            self.add_to_indexes(&item, &row_key);
            if self.replace_row(&row_key, Some(Row::new(&item))) {
                return Err(INVALID_ROW);
            }
        }
        Ok(())
    }
}
