//! Limits the length of source files, so that each has one job.

use super::files::is_source;

const LINES_MAX: usize = 600;

/// The finding for one file, if it is too long.
pub(super) fn check(path: &str, text: &str) -> Option<String> {
    let lines = text.lines().count();
    (is_source(path) && lines > LINES_MAX)
        .then(|| format!("{path}: {lines} lines, at most {LINES_MAX}; split it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_source_file_above_the_limit_is_reported() {
        assert!(check("a.rs", &"\n".repeat(LINES_MAX)).is_none());
        assert!(check("a.rs", &"\n".repeat(LINES_MAX + 1)).is_some());
        assert!(check("a.md", &"\n".repeat(LINES_MAX + 1)).is_none());
    }
}
