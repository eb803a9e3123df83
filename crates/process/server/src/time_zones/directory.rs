//! Reads a directory of TZif files, as `zic` and the `tzdata` packages lay it out.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use levada_host::time_zones::Database;

/// The source of all zones, which starts with the version.
const SOURCE_FILE: &str = "tzdata.zi";
/// The version, on macOS and NetBSD.
const VERSION_FILE: &str = "+VERSION";
/// The longest first line that is read for a version.
const VERSION_BYTES_MAX: u64 = 64;
/// Directory entries that are visited. A release has about 650.
const ENTRIES_MAX: usize = 4_096;
/// The deepest names have three components, such as `America/Indiana/Knox`.
const DEPTH_MAX: usize = 3;
/// The maximum bytes read from a zone's file. The largest has 4 KiB.
const ZONE_BYTES_MAX: u64 = 32 << 10;
/// The maximum bytes read from [`SOURCE_FILE`], which has about 110 KiB.
const SOURCE_BYTES_MAX: u64 = 1 << 20;

/// The directory's IANA release, or `unknown`.
pub(super) fn version(dir: &Path) -> String {
    let read_version = |file, prefix| {
        let start = read(&dir.join(file), VERSION_BYTES_MAX).ok()?;
        let text = String::from_utf8_lossy(&start);
        let version = text.lines().next()?.strip_prefix(prefix)?.trim();
        let is_printable = version.bytes().all(|byte| byte.is_ascii_graphic());
        (is_printable && !version.is_empty()).then(|| version.to_owned())
    };
    read_version(SOURCE_FILE, "# version ")
        .or_else(|| read_version(VERSION_FILE, ""))
        .unwrap_or_else(|| "unknown".to_owned())
}

/// Reads the start of a file. Opening a FIFO would block.
fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    if fs::metadata(path)?.is_file() {
        File::open(path)?.take(bytes_max).read_to_end(&mut data)?;
    }
    Ok(data)
}

/// The inode, size and change time of each file, by name. It differs after any update.
#[derive(PartialEq, Eq)]
pub(super) struct Listing(BTreeMap<String, (u64, u64, i64, i64)>);

impl Listing {
    pub(super) fn scan(dir: &Path) -> Result<Self, String> {
        Self::walk(dir).map_err(|error| error.to_string())
    }

    fn walk(dir: &Path) -> io::Result<Self> {
        let (mut files, mut prefixes, mut visited) = (BTreeMap::new(), vec![String::new()], 0);
        while let Some(prefix) = prefixes.pop() {
            for entry in fs::read_dir(dir.join(&prefix))? {
                visited += 1;
                if visited > ENTRIES_MAX {
                    return Err(io::Error::other(format!(
                        "it has more than {ENTRIES_MAX} entries"
                    )));
                }
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                // This excludes `posix`, `right`, `localtime`, tables, and the internal files of a Kubernetes volume.
                let is_zone =
                    name.starts_with(|c: char| c.is_ascii_uppercase()) && !name.contains('.');
                if !is_zone && name != SOURCE_FILE && name != VERSION_FILE {
                    continue;
                }
                let name = format!("{prefix}{name}");
                let file = fs::metadata(entry.path())
                    .map_err(|error| io::Error::other(format!("{name}: {error}")))?;
                if file.is_file() {
                    files.insert(
                        name,
                        (file.ino(), file.len(), file.ctime(), file.ctime_nsec()),
                    );
                } else if file.is_dir() && name.split('/').count() < DEPTH_MAX {
                    prefixes.push(name + "/");
                }
            }
        }
        Ok(Self(files))
    }

    pub(super) fn load(&self, dir: &Path) -> Result<Database, String> {
        let (mut zones, embedded) = (BTreeMap::new(), Database::embedded());
        for name in self.0.keys() {
            let data = read(&dir.join(name), ZONE_BYTES_MAX)
                .map_err(|error| format!("{name}: {error}"))?;
            // A damaged zone is an error, but a file such as `README` is not.
            if data.starts_with(b"TZif") || embedded.get(name).is_some() {
                zones.insert(name.clone(), data);
            }
        }
        if zones.is_empty() {
            return Err("it contains no time zones".to_owned());
        }
        // Debian omits the files of old names such as `US/Eastern`, which must follow the zones that they stand for.
        let source = read(&dir.join(SOURCE_FILE), SOURCE_BYTES_MAX).unwrap_or_default();
        let source = String::from_utf8_lossy(&source);
        let links = source
            .lines()
            .filter_map(|line| line.strip_prefix("L ")?.split_once(' '));
        for (target, name) in links.take(ENTRIES_MAX) {
            if let Some(data) = zones.get(target).cloned() {
                zones.entry(name.to_owned()).or_insert(data);
            }
        }
        Database::from_files(&version(dir), &zones).map_err(|error| error.to_string())
    }
}
