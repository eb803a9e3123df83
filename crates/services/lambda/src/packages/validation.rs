//! Validates an uploaded zip file without unpacking its files.

use std::io::{self, Cursor, Read as _};

use levada_host::Failure;
use levada_wire::lambda::package::{
    Directories, ENTRIES_MAX, PATH_BYTES_MAX, UNZIPPED_BYTES_MAX, entry_path, is_contained_link,
};
use zip::{CompressionMethod, ZipArchive};

use crate::error::invalid;

/// Maximum number of zip directory entry signatures in a file, including those in nested jars. It limits the memory
/// that parsing the directory needs.
const ENTRY_SIGNATURES_MAX: usize = 3 * ENTRIES_MAX;

fn malformed<E>(_: E) -> Failure {
    invalid("Could not unzip uploaded file. Please check your file, then try to upload again.")
}

/// Checks the entries of a deployment package.
///
/// # Errors
/// The file is malformed, exceeds a limit, or has a path that points outside the package.
pub fn check(zip: &[u8]) -> Result<(), Failure> {
    let too_many = || {
        invalid(format!(
            "The uploaded file has more than {ENTRIES_MAX} entries."
        ))
    };
    if memchr::memmem::find_iter(zip, b"PK\x01\x02")
        .nth(ENTRY_SIGNATURES_MAX)
        .is_some()
    {
        return Err(too_many());
    }
    let mut archive = ZipArchive::new(Cursor::new(zip)).map_err(malformed)?;
    if archive.len() > ENTRIES_MAX {
        return Err(too_many());
    }
    let (mut bytes, mut directories) = (0_u64, Directories::new(archive.len()));
    for index in 0..archive.len() {
        let entry = archive.by_index(index).map_err(malformed)?;
        let name = entry.name().map_err(malformed)?.into_owned();
        let escapes = || {
            invalid(format!(
                "The zip entry '{name:.200}' has an invalid path or points outside the package."
            ))
        };
        if !matches!(
            entry.compression(),
            CompressionMethod::Stored | CompressionMethod::Deflated
        ) {
            return Err(invalid(format!(
                "The zip entry '{name:.200}' uses an unsupported compression method. Compress the package with Deflate."
            )));
        }
        let path = entry_path(&name).ok_or_else(escapes)?;
        bytes = entry
            .size()
            .saturating_add(bytes + directories.add(&path, entry.is_dir()));
        if bytes > UNZIPPED_BYTES_MAX {
            return Err(invalid(format!(
                "Unzipped size must be smaller than {UNZIPPED_BYTES_MAX} bytes"
            )));
        }
        if entry.is_symlink() {
            let target =
                io::read_to_string(entry.take(PATH_BYTES_MAX as u64 + 1)).map_err(malformed)?;
            if !is_contained_link(&path, &target) {
                return Err(escapes());
            }
        }
    }
    Ok(())
}
