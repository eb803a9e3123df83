//! Groups a log and its rotated files into a series by their names: `app.log`, `app.log.1`, `app.log-20260131`,
//! `app.log.old`.
//!
//! The result is only a hint. A file counts as another's successor only if a rename or a truncation was observed.

/// What separates a name from the number or date that a rotation adds.
const SEPARATORS: &[char] = &['.', '-', '_', 'T', ':'];
const WORDS: &[&str] = &["~", ".old", ".bak"];
/// Endings of compressed files. They are never followed, and only a rotated `.gz` file is read.
const COMPRESSED: &[&str] = &[
    ".gz", ".bz2", ".xz", ".zst", ".zip", ".Z", ".lz4", ".lzo", ".tgz", ".7z",
];
/// First bytes of compressed files, which may have any name: gzip, bzip2, xz, zstd.
const COMPRESSED_HEADS: &[&[u8]] = &[
    b"\x1f\x8b\x08",
    b"BZh",
    b"\xfd7zXZ\x00",
    b"\x28\xb5\x2f\xfd",
];

/// The name without the suffixes of rotations.
pub(crate) fn series(name: &str) -> &str {
    let mut name = name;
    loop {
        let shorter = without_word(name).or_else(|| without_number(name));
        match shorter {
            Some(shorter) if !shorter.is_empty() => name = shorter,
            _ => return name,
        }
    }
}

/// Whether a file, which may be compressed, belongs to the series of `log`. Logging libraries put the date before the
/// extension, as in `app-2026-01-31.0.log.gz`. That form counts only if it is compressed and has a year, because `app-2.log`
/// and its archive can belong to another log.
pub(crate) fn is_rotation_of(name: &str, log: &str) -> bool {
    let Some(name) = uncompressed_name(name) else {
        return series(name) == series(log);
    };
    let has_inner_date = || {
        let (stem, extension) = log.rsplit_once('.')?;
        let dated = name.strip_suffix(extension)?.strip_suffix('.')?;
        let date = dated.strip_prefix(stem)?.strip_prefix(SEPARATORS)?;
        let has_year = date
            .get(..4)?
            .parse::<u16>()
            .is_ok_and(|year| (2000..2200).contains(&year));
        Some(has_year && date.len() >= "20260131".len() && series(dated) == series(stem))
    };
    series(name) == series(log) || has_inner_date() == Some(true)
}

/// The name that a compressed file had before. `None` for any other file.
pub(crate) fn uncompressed_name(name: &str) -> Option<&str> {
    COMPRESSED
        .iter()
        .find_map(|ending| name.strip_suffix(ending))
}

/// Whether a file's first bytes are those of a compressed format.
pub(crate) fn is_compressed_head(head: &[u8]) -> bool {
    COMPRESSED_HEADS.iter().any(|magic| head.starts_with(magic))
}

fn without_word(name: &str) -> Option<&str> {
    WORDS.iter().find_map(|word| name.strip_suffix(word))
}

fn without_number(name: &str) -> Option<&str> {
    let rest = name.trim_end_matches(|c: char| c.is_ascii_digit());
    if rest.len() == name.len() {
        return None;
    }
    rest.strip_suffix(SEPARATORS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_suffixes_are_removed() {
        for name in [
            "app.log",
            "app.log.1",
            "app.log.12",
            "app.log-20260131",
            "app.log-2026-01-31T10:00",
            "app.log.2026-01-31.3",
            "app.log.old",
            "app.log~",
            "app.log-1769850000",
        ] {
            assert_eq!(series(name), "app.log", "{name}");
        }
        for name in ["worker-1.log", "log", "7", ".1", "a.7z"] {
            assert_eq!(series(name), name, "{name}");
        }
    }

    #[test]
    fn archives_belong_to_their_log() {
        for name in [
            "app.log.gz",
            "app.log.1.xz",
            "app.log-20260131.gz",
            "app.2026-01-31.0.log.gz",
        ] {
            assert!(is_rotation_of(name, "app.log"), "{name}");
        }
        for name in [
            "app-2.log.gz",
            "app-2080.log.gz",
            "app-2026-01-31.log",
            "app-b.log.1.gz",
        ] {
            assert!(!is_rotation_of(name, "app.log"), "{name}");
        }
    }

    #[test]
    fn compressed_files_are_detected_by_name_and_magic_bytes() {
        assert_eq!(uncompressed_name("app.log.2.gz"), Some("app.log.2"));
        assert_eq!(uncompressed_name("app.log"), None);
        assert!(is_compressed_head(b"\x1f\x8b\x08\x00") && !is_compressed_head(b"2026"));
    }
}
