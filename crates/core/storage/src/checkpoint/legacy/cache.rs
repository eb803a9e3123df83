//! Scans that stay within sled's cache limit.
//!
//! Each of the cache's 256 shards evicts only at every 64th access, and a scan accesses each page once. A plain scan would
//! therefore load up to 16,384 pages before the first is evicted.

use sled::{IVec, Tree};

/// A scan makes one extra cache access per this many bytes, so that at most 64 MiB await eviction.
const SCAN_BYTES_PER_LOOKUP: usize = 4 << 10;

/// Like [`Tree::scan_prefix`], with the additional lookups that make sled evict pages.
pub(super) fn scan<'a>(
    tree: &'a Tree,
    prefix: &[u8],
) -> impl Iterator<Item = sled::Result<(IVec, IVec)>> + use<'a> {
    let mut bytes = 0;
    tree.scan_prefix(prefix).map(move |row| {
        let (key, value) = row?;
        bytes += key.len() + value.len();
        for _ in 0..bytes / SCAN_BYTES_PER_LOOKUP {
            tree.contains_key(&key)?;
        }
        bytes %= SCAN_BYTES_PER_LOOKUP;
        Ok((key, value))
    })
}
