//! Reads the identity of the data directory from the file system.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use levada_broker::tier::DirectoryIdentity;

/// The lock file of a data directory, which is never written after its creation.
const LOCK_FILE: &str = "LOCK";
/// Allows for file systems that store modification times in whole seconds.
const TIMESTAMP_PRECISION: Duration = Duration::from_secs(1);

/// Identifies the running kernel. Where that is unavailable, every process counts as another boot.
static BOOT_ID: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").map_or_else(
        |_| format!("{:016x}", rand::random::<u64>()),
        |id| id.trim().to_owned(),
    )
});

pub(crate) fn identity(data_dir: &Path) -> io::Result<DirectoryIdentity> {
    let directory = std::fs::metadata(data_dir)?;
    // The root of every ext4 volume has the same inode number, and the numbers of deleted directories are reused.
    let created = created(data_dir).and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let lock = data_dir.join(LOCK_FILE);
    let modified = std::fs::metadata(&lock).and_then(|lock| lock.modified());
    Ok(DirectoryIdentity {
        inode: format!(
            "{}-{}",
            directory.ino(),
            created.unwrap_or_default().as_nanos()
        ),
        mount: format!("{}-{}", *BOOT_ID, directory.dev()),
        // Tools that preserve modification times cannot preserve creation times.
        was_copied: (modified.ok().zip(self::created(&lock)))
            .is_some_and(|(modified, created)| modified + TIMESTAMP_PRECISION < created),
    })
}

/// Calls `statx` directly, because the standard library does not use it with musl.
#[cfg(target_os = "linux")]
fn created(path: &Path) -> Option<SystemTime> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

    let status = statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok()?;
    let time = (status.stx_mask & StatxFlags::BTIME.bits() != 0).then_some(status.stx_btime)?;
    UNIX_EPOCH.checked_add(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec))
}

#[cfg(not(target_os = "linux"))]
fn created(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).ok()?.created().ok()
}
