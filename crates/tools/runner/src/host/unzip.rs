//! Unpacks deployment packages without trusting their paths or declared sizes.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Cursor, Read as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use levada_wire::lambda::package::{
    Directories, ENTRIES_MAX, PATH_BYTES_MAX, entry_path, is_contained_link,
};
use zip::ZipArchive;

const FILE_TYPE_MASK: u32 = 0o170_000;
const DIRECTORY_TYPE: u32 = 0o040_000;

/// Unpacks zip files into an empty directory. Later files replace earlier ones. Returns the bytes written.
pub(super) fn unzip(zips: &[Bytes], root: &Path, bytes_max: u64) -> io::Result<u64> {
    let (mut written, mut links) = (0, BTreeMap::new());
    let too_large = || io::Error::other("the function and its layers exceed 250 MB when unzipped");
    for zip in zips {
        let mut archive = ZipArchive::new(Cursor::new(zip))?;
        if archive.len() > ENTRIES_MAX {
            return Err(io::Error::other(format!(
                "the package has more than {ENTRIES_MAX} entries"
            )));
        }
        let mut directories = Directories::new(archive.len());
        for index in 0..archive.len() {
            let entry = archive.by_index(index)?;
            let name = entry.name()?.into_owned();
            let escapes =
                || io::Error::other(format!("the entry {name:?} points outside the package"));
            let parts = entry_path(&name).ok_or_else(escapes)?;
            let path = root.join(parts.iter().collect::<PathBuf>());
            written += directories.add(&parts, entry.is_dir());
            if written > bytes_max {
                return Err(too_large());
            }
            let has_directory_mode = entry
                .unix_mode()
                .is_some_and(|mode| mode & FILE_TYPE_MASK == DIRECTORY_TYPE);
            if entry.is_dir()
                || parts.is_empty()
                || (entry.size() == 0 && (has_directory_mode || path.is_dir()))
            {
                create_directory(&path)?;
                continue;
            }
            create_directory(path.parent().unwrap_or(root))?;
            if entry.is_symlink() {
                let target = io::read_to_string(entry.take(PATH_BYTES_MAX as u64 + 1))?;
                if !is_contained_link(&parts, &target) {
                    return Err(escapes());
                }
                links.insert(path, target);
                continue;
            }
            links.remove(&path);
            let mut file = File::create(path)?;
            // Zip files from Windows have no executable bits.
            file.set_permissions(Permissions::from_mode(0o755))?;
            written += io::copy(&mut entry.take(bytes_max - written + 1), &mut file)?;
            if written > bytes_max {
                return Err(too_large());
            }
        }
    }
    // Links are created last, so that nothing is written through one.
    for (path, target) in links {
        if path.is_file() {
            fs::remove_file(&path)?;
        }
        symlink(target, path)?;
    }
    Ok(written)
}

/// Some tools omit the final slash of a directory's entry, which has then been unpacked as an empty file.
fn create_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path).or_else(|error| {
        let is_empty_file = |path: &&Path| {
            path.metadata()
                .is_ok_and(|file| file.is_file() && file.len() == 0)
        };
        fs::remove_file(path.ancestors().find(is_empty_file).ok_or(error)?)?;
        fs::create_dir_all(path)
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use zip::ZipWriter;
    use zip::write::SimpleFileOptions;

    use super::*;

    /// Content that starts with `->` is the target of a link.
    fn package(entries: &[(&str, &str)]) -> Bytes {
        let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in entries {
            if let Some(target) = content.strip_prefix("->") {
                writer
                    .add_symlink(name, target, SimpleFileOptions::default())
                    .unwrap();
            } else {
                writer
                    .start_file(name, SimpleFileOptions::default())
                    .unwrap();
                writer.write_all(content.as_bytes()).unwrap();
            }
        }
        writer.finish().unwrap().into_inner().into()
    }

    #[test]
    fn later_layers_replace_files() {
        let root = tempfile::tempdir().unwrap();
        let layers = [
            package(&[("lib/a", "old"), ("bin/a", "->../lib/a")]),
            package(&[("lib/a", "new")]),
        ];
        assert_eq!(unzip(&layers, root.path(), 6).unwrap(), 6);
        assert_eq!(
            fs::read_to_string(root.path().join("bin/a")).unwrap(),
            "new"
        );
    }

    #[test]
    fn escaping_and_oversized_packages_are_rejected() {
        let cases: [&[(&str, &str)]; 5] = [
            &[("a/b/c/empty", "")],
            &[("../outside", "x")],
            &[("up", "->.."), ("up/outside", "x")],
            &[("here", "->."), ("here/up", "->..")],
            &[("a", "123"), ("b", "456")],
        ];
        for entries in cases {
            let parent = tempfile::tempdir().unwrap();
            assert!(
                unzip(&[package(entries)], &parent.path().join("root"), 5).is_err(),
                "{entries:?}"
            );
            assert!(!parent.path().join("outside").exists());
        }
    }
}
