//! Converts a script that was saved on Windows to the form that a shell can run.

/// Converts line endings, unless the script has a binary payload.
pub(crate) fn normalize(bytes: &[u8]) -> Vec<u8> {
    if bytes.contains(&0) {
        return bytes.to_vec();
    }
    let has_line_feeds = bytes.contains(&b'\n');
    let converted =
        bytes
            .iter()
            .enumerate()
            .filter_map(|(index, &byte)| match (byte, bytes.get(index + 1)) {
                (b'\r', Some(b'\n') | None) => None,
                (b'\r', _) if !has_line_feeds => Some(b'\n'),
                _ => Some(byte),
            });
    converted.collect()
}
