//! Computes how a new checkpoint differs from the generation that it overwrites, and writes that in bounded batches.
//!
//! sled needs many times a batch's size in memory: a million rows in one batch took ten gigabytes, and longer than a
//! thousand batches of a thousand. But only a single batch is atomic. A save that needs several therefore first removes
//! the generation's manifest. Until the new manifest is written, that generation counts as missing, and the other one
//! is intact.

use std::cmp::Ordering;

use levada_types::rows::Row;
use sled::{Batch, Db, IVec, Tree};

use super::cache;
use super::row::{self, MANIFEST_KEY, ROW_PREFIX};

/// Maximum number of rows in one batch.
const BATCH_ROWS_MAX: usize = 1_000;
/// Target size of one batch in bytes. The last row may exceed it.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The changes that make a sled tree hold exactly the rows of a new checkpoint.
#[derive(Debug, Default)]
pub(super) struct Difference {
    /// Positions of the rows that are new or have changed.
    changed: Vec<usize>,
    /// The sled keys of the rows to remove.
    removed: Vec<IVec>,
}

impl Difference {
    /// Compares a tree with rows that are sorted by key.
    pub(super) fn between(tree: &Tree, rows: &[Row]) -> sled::Result<Self> {
        let mut difference = Self::default();
        let mut at = 0;
        for stored in cache::scan(tree, ROW_PREFIX) {
            let (stored_key, stored) = stored?;
            let key = &stored_key[ROW_PREFIX.len()..];
            while rows.get(at).is_some_and(|row| row.0[..] < *key) {
                difference.changed.push(at);
                at += 1;
            }
            match rows.get(at).map(|row| (row.0[..].cmp(key), &row.1)) {
                Some((Ordering::Equal, value)) => {
                    if !row::is_encoding_of(&stored, key, value) {
                        difference.changed.push(at);
                    }
                    at += 1;
                }
                _ => difference.removed.push(stored_key),
            }
        }
        difference.changed.extend(at..rows.len());
        Ok(difference)
    }

    /// Writes all batches but the last, and returns the last one so that the caller can add the manifest to it.
    pub(super) fn write(&self, db: &Db, tree: &Tree, rows: &[Row]) -> sled::Result<Batch> {
        let mut batches = BatchWriter::new(db, tree);
        for key in &self.removed {
            batches.batch_for(key.len())?.remove(key);
        }
        for (key, value) in self.changed.iter().filter_map(|at| rows.get(*at)) {
            let batch = batches.batch_for(key.len() + value.len())?;
            batch.insert(row::encode_key(key), row::encode_value(key, value));
        }
        Ok(batches.last)
    }
}

/// Writes changes to a tree in batches.
struct BatchWriter<'a> {
    db: &'a Db,
    tree: &'a Tree,
    last: Batch,
    rows: usize,
    bytes: usize,
    /// True until the first batch is written.
    is_first: bool,
}

impl<'a> BatchWriter<'a> {
    fn new(db: &'a Db, tree: &'a Tree) -> Self {
        Self {
            db,
            tree,
            last: Batch::default(),
            rows: 0,
            bytes: 0,
            is_first: true,
        }
    }

    /// Returns the batch to which a row of `bytes` should be added. If the current batch is full, it is written first.
    fn batch_for(&mut self, bytes: usize) -> sled::Result<&mut Batch> {
        if self.rows >= BATCH_ROWS_MAX || self.bytes >= BATCH_BYTES_MAX {
            if self.is_first {
                self.tree.remove(MANIFEST_KEY)?;
                self.db.flush()?;
                self.is_first = false;
            }
            self.tree.apply_batch(std::mem::take(&mut self.last))?;
            // sled can free the memory of a batch only after a flush.
            self.db.flush()?;
            (self.rows, self.bytes) = (0, 0);
        }
        self.rows += 1;
        self.bytes += bytes;
        Ok(&mut self.last)
    }
}
