//! Restricts a node's files to its user, and to a group with which the directory is deliberately shared.
//!
//! A directory counts as shared with its group if other users have no access to it, if it has the set-group-ID bit
//! (which Kubernetes' `fsGroup` sets), or if its group is not the process's own. The group then also has access to new
//! files in it. All other access is removed from files that this user owns; files of other users are not changed. A
//! failure to change a mode does not prevent startup.

use std::fs::{DirBuilder, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::Path;

const OWNER_BITS: u32 = 0o700;
const GROUP_BITS: u32 = 0o070;
const OTHERS_BITS: u32 = 0o007;
const SET_GROUP_ID: u32 = 0o2000;
const MODE_MASK: u32 = 0o7777;
/// The mode bits that a file inherits from its directory: all except execute.
const FILE_MODE_MASK: u32 = 0o666;

/// The group's mode bits for new entries in a directory.
fn group_bits(dir: &Metadata) -> u32 {
    let is_shared = dir.mode() & OTHERS_BITS == 0
        || dir.mode() & SET_GROUP_ID != 0
        || dir.gid() != rustix::process::getegid().as_raw();
    if is_shared {
        dir.mode() & GROUP_BITS
    } else {
        0
    }
}

fn inherited_mode(dir: &Path) -> u32 {
    OWNER_BITS | std::fs::metadata(dir).map_or(0, |found| group_bits(&found))
}

/// Creates a directory and its missing parents, accessible only to this user.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(OWNER_BITS)
        .create(path)
}

/// Creates a subdirectory, if it is missing, with the user and group permissions of `dir`.
pub(crate) fn create_dir_within(dir: &Path, name: &str) -> io::Result<()> {
    create_dir(&dir.join(name))
}

/// Creates a directory, if it is missing, with the user and group permissions of its parent.
pub fn create_dir(path: &Path) -> io::Result<()> {
    let mode = inherited_mode(path.parent().unwrap_or(Path::new("")));
    DirBuilder::new().recursive(true).mode(mode).create(path)
}

/// Options for creating a file with the user and group permissions of its directory. The caller adds `truncate` or
/// `create_new` to choose how an existing file is handled.
pub fn new_file(path: &Path) -> OpenOptions {
    let mode = inherited_mode(path.parent().unwrap_or(Path::new(""))) & FILE_MODE_MASK;
    let mut options = OpenOptions::new();
    options.write(true).create(true).mode(mode);
    options
}

/// Removes other users' access to a data directory and to the named entries in it.
pub(crate) fn restrict_permissions(dir: &Path, names: &[impl AsRef<Path>]) {
    let Ok(found) = std::fs::metadata(dir) else {
        return;
    };
    let group = group_bits(&found);
    let within = names.iter().map(|name| dir.join(name));
    for path in std::iter::once(dir.to_owned()).chain(within) {
        match remove_bits(&path, OTHERS_BITS | (GROUP_BITS & !group)) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(
                path = %path.display(), %error,
                "failed to restrict file permissions; other users of this machine may be able to read the stored data"
            ),
        }
    }
}

/// Removes other users' access to a directory and to all its entries, which a library or an older release has created.
pub(crate) fn restrict_entries(dir: &Path) {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    restrict_permissions(dir, &Vec::from_iter(entries.map(|entry| entry.file_name())));
}

fn remove_bits(path: &Path, bits: u32) -> io::Result<()> {
    let found = std::fs::metadata(path)?;
    let is_ours = found.uid() == rustix::process::geteuid().as_raw();
    if !is_ours || found.mode() & bits == 0 {
        return Ok(());
    }
    std::fs::set_permissions(
        path,
        Permissions::from_mode(found.mode() & MODE_MASK & !bits),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().mode() & MODE_MASK
    }

    fn set_mode(path: &Path, mode: u32) {
        std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    /// The modes of an existing directory and of a file in it after [`restrict_permissions`].
    fn modes_after_restricting(dir_mode: u32) -> (u32, u32) {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("file"), "x").unwrap();
        set_mode(&dir.join("file"), 0o644);
        set_mode(&dir, dir_mode);
        restrict_permissions(&dir, &["file", "absent"]);
        (mode(&dir), mode(&dir.join("file")))
    }

    #[test]
    fn world_readable_directory_is_restricted_to_owner() {
        assert_eq!(modes_after_restricting(0o755), (0o700, 0o600));
        assert_eq!(modes_after_restricting(0o777), (0o700, 0o600));
        assert_eq!(modes_after_restricting(0o700), (0o700, 0o600));
    }

    #[test]
    fn deliberate_group_access_is_preserved() {
        assert_eq!(modes_after_restricting(0o750), (0o750, 0o640));
        // The mode of a Kubernetes volume with `fsGroup`.
        assert_eq!(modes_after_restricting(0o2775), (0o2770, 0o640));
    }

    #[test]
    fn new_entries_inherit_directory_permissions() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("above").join("data");
        create_dir_all(&dir).unwrap();
        assert_eq!((mode(&dir), mode(dir.parent().unwrap())), (0o700, 0o700));
        for (of_dir, of_sub, of_file) in [(0o700, 0o700, 0o600), (0o750, 0o750, 0o640)] {
            set_mode(&dir, of_dir);
            create_dir_within(&dir, "sub").unwrap();
            let file = dir.join("file");
            drop(new_file(&file).open(&file).unwrap());
            assert_eq!(mode(&dir.join("sub")), of_sub);
            assert_eq!(mode(&dir.join("file")), of_file);
            std::fs::remove_dir(dir.join("sub")).unwrap();
            std::fs::remove_file(dir.join("file")).unwrap();
        }
    }
}
