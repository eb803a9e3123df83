//! Finds corrupt checkpoints at startup.
//!
//! Loading reads only the newer of a partition's two checkpoints. Without this scan, a corrupt page in the older one
//! would fail the next checkpoint write, which overwrites it, and would do so again after every restart.

use std::collections::BTreeSet;

use sled::{Db, IVec, Tree};

use super::row::MANIFEST_KEY;
use super::{GENERATIONS, TREE_PREFIX, cache};

/// Maximum number of scans of one tree. If all of them fail, even at different pages, the tree counts as corrupt.
const SCAN_ATTEMPTS_MAX: usize = 16;

/// Returns the names of the trees that have a corrupt page, if all of them can be discarded.
///
/// Returns an empty set if a partition would be left without a checkpoint, so that loading it reports the corruption.
pub(super) fn discardable_corrupt_trees(db: &Db) -> sled::Result<BTreeSet<IVec>> {
    let mut corrupt = BTreeSet::new();
    for name in db.tree_names() {
        if is_corrupt(&db.open_tree(&name)?)? {
            corrupt.insert(name);
        }
    }
    for other in corrupt
        .iter()
        .filter_map(|name| other_generation_tree(name))
    {
        if corrupt.contains(&other) || !db.open_tree(other)?.contains_key(MANIFEST_KEY)? {
            return Ok(BTreeSet::new());
        }
    }
    Ok(corrupt)
}

/// Whether scanning the tree fails twice in a row at the same page. One failure is not proof: a read can make sled
/// relocate a page of another tree, and fail because that page is corrupt.
fn is_corrupt(tree: &Tree) -> sled::Result<bool> {
    let mut previous = None;
    for _ in 0..SCAN_ATTEMPTS_MAX {
        match cache::scan(tree, &[]).try_for_each(|row| row.map(drop)) {
            Err(sled::Error::Corruption { at, .. }) if previous == Some(at) => break,
            Err(sled::Error::Corruption { at, .. }) => previous = Some(at),
            result => return result.map(|()| false),
        }
    }
    Ok(true)
}

/// Given the tree name of one of a partition's two checkpoints, returns that of the other. Returns `None` for sled's
/// default tree, which is always empty.
fn other_generation_tree(name: &[u8]) -> Option<IVec> {
    let (generation, partition @ [TREE_PREFIX, ..]) = name.split_last()? else {
        return None;
    };
    let other = GENERATIONS.into_iter().find(|other| other != generation)?;
    Some([partition, &[other]].concat().into())
}
