//! Detects the encoding of a CSV file, and normalizes its line endings.

use encoding_rs::{Encoding, WINDOWS_1252};
use levada_types::{NotText, text_of};

use super::diagnostic::Diagnostic;

const HINT: &str = "save the file as UTF-8, or set the table option 'csv.encoding'";
/// Western European text rarely has this many consecutive non-ASCII letters; other scripts usually do.
const NON_LATIN_RUN: usize = 3;
/// The first bytes of ZIP (including XLSX), XLS and gzip files.
const BINARY_SIGNATURES: [&[u8]; 3] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"\x1f\x8b"];

pub(super) fn decode(
    bytes: &[u8],
    label: Option<&str>,
    warnings: &mut Vec<Diagnostic>,
) -> Result<String, Diagnostic> {
    if BINARY_SIGNATURES
        .iter()
        .any(|signature| bytes.starts_with(signature))
    {
        return Err(Diagnostic::new(
            1,
            "the file is a workbook or an archive; export or extract it as CSV",
        ));
    }
    let text = match label {
        Some(label) => decode_as(bytes, label)?,
        None => detect(bytes, warnings)?,
    };
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn decode_as(bytes: &[u8], label: &str) -> Result<String, Diagnostic> {
    let encoding = Encoding::for_label(label.as_bytes()).ok_or_else(|| {
        Diagnostic::new(
            1,
            format!("unknown encoding {label:?}; use a name such as windows-1251 or shift_jis"),
        )
    })?;
    let (text, encoding, has_errors) = encoding.decode(bytes);
    if has_errors {
        let valid = text
            .split(char::REPLACEMENT_CHARACTER)
            .next()
            .unwrap_or_default();
        return Err(Diagnostic::new(
            1 + valid.matches('\n').count(),
            format!("invalid {}; {HINT}", encoding.name()),
        ));
    }
    Ok(text.into_owned())
}

fn detect(bytes: &[u8], warnings: &mut Vec<Diagnostic>) -> Result<String, Diagnostic> {
    let line = match text_of(bytes.to_vec()) {
        Ok(text) => return Ok(text),
        Err(NotText::NotUtf8 { line, .. }) => line,
        Err(error) => return Err(Diagnostic::new(1, error.to_string())),
    };
    let is_partly_utf8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    if is_partly_utf8
        || bytes
            .split(u8::is_ascii)
            .any(|run| run.len() >= NON_LATIN_RUN)
    {
        return Err(Diagnostic::new(
            line,
            format!("invalid UTF-8, and the encoding could not be detected; {HINT}"),
        ));
    }
    warnings.push(Diagnostic::new(
        line,
        format!("assuming Windows-1252; if letters look wrong, {HINT}"),
    ));
    Ok(WINDOWS_1252
        .decode_without_bom_handling(bytes)
        .0
        .into_owned())
}
