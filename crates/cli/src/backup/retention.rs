//! Deletes old full backups for `--keep`.

use std::collections::BTreeMap;

use super::log;
use crate::backup_location::{BackupLocation, BackupStatus};
use crate::error::Error;

/// Whether a name has the form that `--keep` gives to a full backup.
pub(super) fn is_timestamp_name(name: &str) -> bool {
    let is_fit = |(index, b): (usize, u8)| match index {
        8 => b == b'T',
        15 => b == b'Z',
        _ => b.is_ascii_digit(),
    };
    name.len() == 16 && name.bytes().enumerate().all(is_fit)
}

/// Deletes the expired backups. Names that are not timestamps are ignored.
pub(super) async fn delete_old(all: &BackupLocation, keep: u32) -> Result<(), Error> {
    for name in expired_backups(&all.backups().await?, keep) {
        all.delete(name).await?;
        log(&format!("deleted old backup {name}"));
    }
    Ok(())
}

/// The backups that are older than the last `keep` complete ones, and the incomplete ones beyond their own last `keep`.
fn expired_backups(backups: &BTreeMap<String, BackupStatus>, keep: u32) -> Vec<&str> {
    let (mut complete, mut incomplete) = (0, 0);
    let newest_first = backups
        .iter()
        .rev()
        .filter(|(name, _)| is_timestamp_name(name));
    let old = newest_first.filter(|(_, status)| {
        let is_incomplete = **status == BackupStatus::Incomplete;
        let is_old = complete >= keep || (is_incomplete && incomplete >= keep);
        complete += u32::from(**status == BackupStatus::Complete);
        incomplete += u32::from(is_incomplete);
        is_old
    });
    old.map(|(name, _)| name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::BackupStatus::{Complete, Incomplete, Unfinished};
    use super::*;

    #[test]
    fn retention_preserves_latest_complete_backups() {
        let backups = [
            ("20261201T000000Z", Complete),
            ("20261202T000000Z", Unfinished),
            ("20261203T000000Z", Complete),
            ("20261204T000000Z", Unfinished),
            ("20261205T000000Z", Complete),
            ("20261206T000000Z", Incomplete),
            ("20261207T000000Z", Incomplete),
            ("20261208T000000Z", Incomplete),
            ("2026-11-24", Complete),
            ("notes", Unfinished),
        ];
        let backups = backups
            .map(|(name, status)| (name.to_owned(), status))
            .into();
        let expired = ["20261206T000000Z", "20261202T000000Z", "20261201T000000Z"];
        assert_eq!(expired_backups(&backups, 2), expired);
        assert!(expired_backups(&backups, 3).is_empty());
    }
}
