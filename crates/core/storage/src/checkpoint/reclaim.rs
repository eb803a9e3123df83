//! Releases the space of replaced pages, by moving the remaining pages of a few files into a new one.

use std::collections::BTreeSet;

use super::error::CheckpointError;
use super::file::FILE_BYTES;
use super::manifest::{Checkpoint, FileUsage};
use super::page::NewPage;
use super::pages::Pages;
use super::writer::NewFiles;

/// A partition's files may hold one unused byte for this many used ones, and [`DEAD_BYTES_MIN`] more.
const LIVE_BYTES_PER_DEAD_BYTE: u64 = 3;
const DEAD_BYTES_MIN: u64 = 64 << 10;
/// A file with fewer used bytes is small. Small files are merged once a partition has more than [`SMALL_FILES_MAX`].
const SMALL_FILE_BYTES: u64 = 1 << 20;
const SMALL_FILES_MAX: usize = 32;

/// The files to empty in the next step, which writes about one file and at most `spare_bytes`.
pub(super) fn files_to_empty(checkpoint: &Checkpoint, spare_bytes: u64) -> BTreeSet<u64> {
    let mut files: Vec<&FileUsage> = checkpoint.files.values().collect();
    let dead_bytes: u64 = files.iter().map(|usage| usage.dead_bytes()).sum();
    let mut excess_bytes = dead_bytes
        .saturating_sub(checkpoint.live_bytes() / LIVE_BYTES_PER_DEAD_BYTE + DEAD_BYTES_MIN);
    let files_min = if excess_bytes > 0 {
        // Start with the files that free the most for each byte that is copied.
        files.sort_by_key(|usage| (usage.live_bytes << 16) / u64::from(usage.table.offset));
        files.retain(|usage| {
            let is_needed = excess_bytes > 0;
            excess_bytes = excess_bytes.saturating_sub(usage.dead_bytes());
            is_needed
        });
        1
    } else {
        files.retain(|usage| usage.live_bytes < SMALL_FILE_BYTES);
        files.sort_by_key(|usage| usage.live_bytes);
        files.truncate(if files.len() > SMALL_FILES_MAX {
            SMALL_FILES_MAX / 2
        } else {
            0
        });
        2
    };
    let mut bytes = 0;
    let selected = files.into_iter().take_while(|usage| {
        let is_first = bytes == 0;
        bytes += usage.live_bytes;
        bytes <= spare_bytes && (is_first || bytes <= FILE_BYTES.into())
    });
    let selected: BTreeSet<u64> = selected.map(|usage| usage.file.number).collect();
    if selected.len() < files_min {
        BTreeSet::new()
    } else {
        selected
    }
}

/// Copies the pages that are in the files `from`.
pub(super) fn move_pages(
    pages: &Pages,
    from: &BTreeSet<u64>,
    to: &mut NewFiles,
) -> Result<Pages, CheckpointError> {
    let mut pages = pages.clone();
    for page in &mut pages.0 {
        if page
            .stored_at()
            .is_some_and(|(file, _)| from.contains(&file.number))
        {
            page.location = to.append(&NewPage {
                first_key: page.first_key.clone(),
                id: page.id,
                page: page.read()?,
            })?;
        }
    }
    Ok(pages)
}
