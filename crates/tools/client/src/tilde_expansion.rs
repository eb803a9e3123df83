//! Expands `~` in paths that no shell has seen: those in files, in variables and in `--option=value`.

use std::path::{Path, PathBuf};

/// Replaces a leading `~` with the user's home directory.
///
/// A path that exists as it is written is not changed, because earlier releases stored data in a directory named `~`.
///
/// # Errors
/// The path starts with `~USER`, or the home directory is unknown. The error says what was expected.
pub fn expand_home(path: &Path) -> Result<PathBuf, &'static str> {
    if !path.as_os_str().as_encoded_bytes().starts_with(b"~") || path.exists() {
        return Ok(path.to_owned());
    }
    let Ok(relative) = path.strip_prefix("~") else {
        return Err("a path that starts with ~/ or /; ~USER is not supported");
    };
    let home = std::env::home_dir().filter(|home| home.is_absolute());
    let home = home.ok_or("a path without ~, because HOME is not an absolute path")?;
    Ok(home.join(relative))
}
