//! Rules for one committed file: its header, forbidden content, and its mode.

use std::path::Path;

/// Whether the file is source code. The length limit applies to these files.
pub(super) fn is_source(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    match name.rsplit_once('.') {
        Some((_, extension)) => {
            matches!(
                extension,
                "rs" | "py" | "sh" | "proto" | "go" | "js" | "mjs" | "ts" | "java"
            )
        }
        None => in_script_folder(path),
    }
}

/// All rules for one file. `executable` is its mode in the working tree.
pub(super) fn check(path: &str, text: &str, executable: bool) -> Vec<String> {
    let mut findings = Vec::new();
    if path.ends_with(".rs") && !text.starts_with("//!") {
        findings.push(format!(
            "{path}:1: add a `//!` comment that describes the file's purpose and callers"
        ));
    }
    findings.extend(mode(path, text, executable));
    for (index, line) in text.lines().enumerate() {
        let number = index + 1;
        if let Some(found) = machine_path(line) {
            findings.push(format!(
                "{path}:{number}: {found} is a machine-specific path"
            ));
        }
        if let Some(word) = marker_without_issue(line) {
            findings.push(format!("{path}:{number}: {word} without an issue number"));
        }
    }
    findings
}

/// The size limit of binary files, because every clone stores each of their versions in full.
const BINARY_KIB_MAX: usize = 110;

/// Checks the size of a binary file.
pub(super) fn check_binary(path: &str, bytes: usize) -> Option<String> {
    let kib = bytes.div_ceil(1024);
    (kib > BINARY_KIB_MAX).then(|| {
        format!("{path}: {kib} KiB exceeds the {BINARY_KIB_MAX} KiB limit for binary files")
    })
}

/// Whether the file's owner may execute it.
#[cfg(unix)]
pub(super) fn executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    std::fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o100 != 0)
}

/// This platform has no file modes, so the rule is checked only on those that do.
#[cfg(not(unix))]
pub(super) fn executable(_path: &Path) -> bool {
    true
}

fn in_script_folder(path: &str) -> bool {
    path.starts_with("scripts/") || path.starts_with(".ci/")
}

fn mode(path: &str, text: &str, executable: bool) -> Option<String> {
    // `#![` starts a Rust attribute, not a shebang line.
    let script = text.starts_with("#!") && !text.starts_with("#![");
    // A shell library that scripts source has an extension and no shebang line.
    if in_script_folder(path) && is_extensionless(path) && !script {
        return Some(format!("{path}:1: a script must start with `#!`"));
    }
    (script && !executable)
        .then(|| format!("{path}: a script must be executable (git update-index --chmod=+x)"))
}

fn is_extensionless(path: &str) -> bool {
    !path.rsplit('/').next().unwrap_or(path).contains('.')
}

/// Absolute paths that are specific to one machine. The literals are split, so that this file does not match itself.
const MACHINE_PATHS: &[&str] = &[
    concat!("/ho", "me/"),
    concat!("/ro", "ot/"),
    concat!("/Us", "ers/"),
    concat!("/wo", "rk/"),
];

fn machine_path(line: &str) -> Option<&'static str> {
    MACHINE_PATHS.iter().copied().find(|path| {
        line.match_indices(path).any(|(at, _)| {
            // `target/work/` and `$DIR/home/` are relative to another directory; a machine path starts at the root.
            let before = line[..at].chars().next_back();
            before.is_none_or(|before| !(before.is_alphanumeric() || "_-.}/~".contains(before)))
        })
    })
}

/// Markers of unfinished work. The literals are split, so that this file does not match itself.
const WORK_MARKERS: &[&str] = &[concat!("TO", "DO"), concat!("FIX", "ME")];

fn marker_without_issue(line: &str) -> Option<&'static str> {
    let word = WORK_MARKERS.iter().copied().find(|word| {
        line.match_indices(word).any(|(at, _)| {
            let inside_word = |c: char| c.is_alphanumeric() || c == '_';
            !line[..at].chars().next_back().is_some_and(inside_word)
                && !line[at + word.len()..]
                    .chars()
                    .next()
                    .is_some_and(inside_word)
        })
    })?;
    let numbered = line
        .split('#')
        .skip(1)
        .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    (!numbered).then_some(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> usize {
        check(path, text, false).len()
    }

    #[test]
    fn rust_file_must_start_with_a_module_comment() {
        assert_eq!(found("a.rs", "//! Why.\nfn main() {}\n"), 0);
        assert_eq!(found("a.rs", "fn main() {}\n"), 1);
        assert_eq!(found("a.rs", "\n//! Too late.\n"), 1);
        assert_eq!(found("a.rs", ""), 1);
        assert_eq!(found("a.py", "pass\n"), 0);
    }

    #[test]
    fn machine_specific_paths_are_reported() {
        for line in [
            concat!("see /ho", "me/ann/x"),
            concat!("/ro", "ot/.cargo"),
            concat!("\"/Us", "ers/bo\""),
        ] {
            assert_eq!(found("a.md", line), 1, "{line}");
        }
        for line in [
            "target/work/x",
            "$HOME/x",
            "https://example.org/home/",
            "/homework/x",
            "/tmp/x",
        ] {
            assert_eq!(found("a.md", line), 0, "{line}");
        }
    }

    #[test]
    fn unfinished_work_marker_must_name_an_issue() {
        assert_eq!(found("a.md", concat!("TO", "DO: later")), 1);
        assert_eq!(found("a.md", concat!("FIX", "ME(ann) # soon")), 1);
        assert_eq!(found("a.md", concat!("TO", "DO(#12): later")), 0);
        assert_eq!(found("a.md", concat!("mas", "TO", "DON")), 0);
    }

    #[test]
    fn large_binary_files_are_reported() {
        assert_eq!(check_binary("a.png", BINARY_KIB_MAX * 1024), None);
        assert!(check_binary("a.png", BINARY_KIB_MAX * 1024 + 1).is_some());
    }

    #[test]
    fn scripts_must_be_executable() {
        assert_eq!(check("scripts/x", "#!/usr/bin/env bash\n", true).len(), 0);
        assert_eq!(check("scripts/x", "#!/usr/bin/env bash\n", false).len(), 1);
        assert_eq!(check("scripts/x", "echo hi\n", true).len(), 1);
        assert_eq!(check("scripts/lib.sh", "f() { :; }\n", false).len(), 0);
        assert_eq!(check("tests/clients/run", "#!/bin/sh\n", false).len(), 1);
        assert_eq!(check("notes", "plain\n", false).len(), 0);
    }

    #[test]
    fn source_files_are_distinguished_from_other_text() {
        for path in [
            "a/b.rs",
            "scripts/test",
            ".ci/run",
            "tests/x.py",
            "proto/a.proto",
        ] {
            assert!(is_source(path), "{path}");
        }
        for path in ["README.md", "Cargo.lock", "LICENSE", "a.toml", "notes/x"] {
            assert!(!is_source(path), "{path}");
        }
    }
}
