//! On Amazon Linux, `/bin/sh` is bash, and functions rely on its extensions. On Debian it is dash.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// The length of an interpreter line that Linux reads.
const LINE_BYTES_MAX: u64 = 256;

/// The system's bash, which is also visible in a sandbox.
pub(super) fn bash() -> Option<&'static Path> {
    ["/bin/bash", "/usr/bin/bash"]
        .into_iter()
        .map(Path::new)
        .find(|path| path.is_file())
}

/// The words to put before a script for `sh`, so that bash runs it as it does under that name. Empty for other programs.
pub(super) fn interpreter_of(program: &Path) -> Vec<OsString> {
    let mut head = Vec::new();
    // Opening a pipe would block. Starting the program reports any error.
    if program.is_file() {
        let _ =
            File::open(program).and_then(|file| file.take(LINE_BYTES_MAX).read_to_end(&mut head));
    }
    let head = String::from_utf8_lossy(&head);
    let line = head.split('\n').next().unwrap_or_default();
    let words = line
        .strip_prefix("#!")
        .unwrap_or_default()
        .split([' ', '\t']);
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    match (bash(), &words[..]) {
        (
            Some(bash),
            ["/bin/sh" | "/usr/bin/sh", options @ ..]
            | ["/usr/bin/env" | "/bin/env", "sh", options @ ..],
        ) => [bash.into(), "--posix".into()]
            .into_iter()
            .chain(options.iter().map(OsString::from))
            .collect(),
        _ => Vec::new(),
    }
}
