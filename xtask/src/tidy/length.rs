//! The length ratchet: a source file has at most 600 lines, and a longer file that predates the rule may only shrink.
//!
//! `xtask/length-ratchet.txt` lists those files, one per line: `<lines> <path>`. A listed file must have exactly its
//! listed length, so that it cannot grow back. `cargo xtask fix` lowers the numbers, and nothing raises them.

use std::path::Path;

/// The length limit, so that a file can be read in one sitting.
const LINES_MAX: usize = 600;

const RATCHET: &str = "xtask/length-ratchet.txt";

/// Findings for the files given with their lengths.
pub(super) fn check(root: &Path, files: &[(String, usize)]) -> Result<Vec<String>, String> {
    Ok(judge(&read(root)?, files))
}

/// Lowers the listed lengths to the current ones, and removes files that are within the limit. Never adds a file.
pub(super) fn tighten(root: &Path, files: &[(String, usize)]) -> Result<(), String> {
    let listed = read(root)?;
    let text: String = lowered(&listed, files)
        .iter()
        .map(|(path, lines)| format!("{lines} {path}\n"))
        .collect();
    if listed.is_empty() && text.is_empty() {
        return Ok(());
    }
    std::fs::write(root.join(RATCHET), text).map_err(|error| format!("{RATCHET}: {error}"))
}

/// Reads the list. A missing file is an empty list.
fn read(root: &Path) -> Result<Vec<(String, usize)>, String> {
    parse(&std::fs::read_to_string(root.join(RATCHET)).unwrap_or_default())
}

fn parse(text: &str) -> Result<Vec<(String, usize)>, String> {
    let lines = text
        .lines()
        .enumerate()
        .filter(|(_, line)| !line.trim().is_empty());
    lines
        .map(|(index, line)| {
            let entry = line
                .split_once(' ')
                .and_then(|(lines, path)| Some((path.to_owned(), lines.parse().ok()?)));
            entry.ok_or_else(|| {
                format!(
                    "{RATCHET}:{}: expected `<lines> <path>`, found `{line}`",
                    index + 1
                )
            })
        })
        .collect()
}

fn judge(listed: &[(String, usize)], files: &[(String, usize)]) -> Vec<String> {
    let mut findings = Vec::new();
    for (path, lines) in files {
        let limit = listed
            .iter()
            .find(|(listed, _)| listed == path)
            .map(|(_, lines)| *lines);
        match limit {
            None if *lines > LINES_MAX => {
                findings.push(format!(
                    "{path}: {lines} lines, at most {LINES_MAX}; split it"
                ));
            }
            Some(limit) if *lines > limit => {
                findings.push(format!(
                    "{path}: {lines} lines; it had {limit} and may only shrink"
                ));
            }
            Some(limit) if *lines < limit => {
                findings.push(format!(
                    "{path}: shrank from {limit} to {lines} lines; run `cargo xtask fix` to lower its limit"
                ));
            }
            _ => {}
        }
    }
    for (path, _) in listed {
        if !files.iter().any(|(present, _)| present == path) {
            findings.push(format!(
                "{path}: in {RATCHET} but does not exist; run `cargo xtask fix` to remove the entry"
            ));
        }
    }
    findings
}

fn lowered(listed: &[(String, usize)], files: &[(String, usize)]) -> Vec<(String, usize)> {
    let mut retained = Vec::new();
    for (path, limit) in listed {
        if let Some((_, lines)) = files.iter().find(|(present, _)| present == path)
            && *lines > LINES_MAX
        {
            retained.push((path.clone(), *lines.min(limit)));
        }
    }
    retained
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(entries: &[(&str, usize)]) -> Vec<(String, usize)> {
        entries
            .iter()
            .map(|(path, lines)| ((*path).to_owned(), *lines))
            .collect()
    }

    #[test]
    fn file_at_the_limit_passes_and_a_longer_one_fails() {
        assert_eq!(judge(&[], &files(&[("a.rs", LINES_MAX)])).len(), 0);
        assert_eq!(judge(&[], &files(&[("a.rs", LINES_MAX + 1)])).len(), 1);
    }

    #[test]
    fn listed_file_must_have_exactly_its_listed_length() {
        let listed = files(&[("a.rs", 700)]);
        assert_eq!(judge(&listed, &files(&[("a.rs", 700)])).len(), 0);
        assert!(judge(&listed, &files(&[("a.rs", 701)]))[0].contains("may only shrink"));
        assert!(judge(&listed, &files(&[("a.rs", 650)]))[0].contains("to lower its limit"));
        assert!(judge(&listed, &files(&[]))[0].contains("does not exist"));
    }

    #[test]
    fn tightening_lowers_or_removes_entries_and_never_adds_one() {
        let listed = files(&[
            ("a.rs", 700),
            ("b.rs", 700),
            ("gone.rs", 700),
            ("grown.rs", 700),
        ]);
        let now = files(&[
            ("a.rs", 650),
            ("b.rs", 600),
            ("grown.rs", 800),
            ("new.rs", 900),
        ]);
        assert_eq!(
            lowered(&listed, &now),
            files(&[("a.rs", 650), ("grown.rs", 700)])
        );
    }

    #[test]
    fn parse_error_reports_the_line_number() {
        assert_eq!(parse("700 a.rs\n\n").unwrap(), files(&[("a.rs", 700)]));
        assert!(parse("700 a.rs\nmany b.rs\n").unwrap_err().contains(":2:"));
    }
}
