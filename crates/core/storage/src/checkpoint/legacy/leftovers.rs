//! Deletes the partial files that sled leaves when the process ends while it opens a database.
//!
//! sled reports these files as corruption, although the database is complete without them.

use std::path::Path;
use std::{fs, io};

use crate::checkpoint::directory::if_exists;

/// Must be called before sled opens `dir`.
pub(super) fn delete(dir: &Path) -> io::Result<()> {
    // sled writes `conf` in two steps, and then creates `db`.
    let is_created = super::exists(dir)?;
    for entry in if_exists(fs::read_dir(dir))?.into_iter().flatten() {
        let path = entry?.path();
        // sled writes `snap.N.generating` and renames it, but its next recovery also loads a file with this name.
        let is_snapshot = path.extension().is_some_and(|end| end == "generating");
        if is_snapshot || (!is_created && path.ends_with("conf")) {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}
