//! Distinguishes errors of the operating system from damage.
//!
//! Only stored bytes that fail validation are damage. sled, raft-engine and openraft turn I/O errors into text or into panics,
//! so the text is all that identifies them.

/// `ENOENT`, which counts as damage because a stored file is missing.
const ENOENT_CODE: &str = "2";

/// Whether an error's text quotes an error of the operating system, in its `Display` or `Debug` form.
pub fn is_system_error(text: &str) -> bool {
    let quoted = |prefix| text.split(prefix).skip(1);
    quoted("(os error ")
        .chain(quoted("Os { code: "))
        .any(|rest| rest.split([')', ',']).next() != Some(ENOENT_CODE))
}

#[cfg(test)]
mod tests {
    use std::io;

    use rustix::io::Errno;

    use super::*;

    #[test]
    fn system_errors_are_recognized_in_display_and_debug_text() {
        let errors = [Errno::MFILE, Errno::NOSPC, Errno::IO, Errno::ACCESS];
        for errno in errors.into_iter().chain([Errno::NOENT]) {
            let error = io::Error::from(errno);
            for text in [format!("IO error: {error}"), format!("Err({error:?})")] {
                assert_eq!(is_system_error(&text), errors.contains(&errno), "{text}");
            }
        }
        assert!(!is_system_error("Read corrupted data at file offset 24"));
    }
}
