//! How hosts and supervisors start processes, and how many.

use std::ffi::OsString;

use levada_runner::CONCURRENCY_MAX;

pub(super) fn parse_concurrency(text: &str) -> Result<usize, String> {
    let number = text.parse().ok();
    let number = number.filter(|number| (1..=CONCURRENCY_MAX).contains(number));
    number.ok_or_else(|| format!("expected a number from 1 to {CONCURRENCY_MAX}"))
}

/// The arguments that make a command exit with this process. They run this executable, even if its file has been replaced.
pub(crate) fn launcher() -> Vec<OsString> {
    if !cfg!(target_os = "linux") {
        return Vec::new();
    }
    let parent = std::process::id().to_string();
    let words = [
        "/proc/self/exe",
        "functions",
        "child",
        "--of",
        &parent,
        "--",
    ];
    words.map(OsString::from).to_vec()
}
