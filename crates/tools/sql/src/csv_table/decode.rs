//! Detects the encoding of a CSV file, and normalizes its line endings.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use levada_types::{NotText, bom_len, text_file};

use super::diagnostic::Diagnostic;

const HINT: &str = "save the file as UTF-8, or set the table option 'csv.encoding'";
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
    text_file::decode(bytes, encoding).map_err(invalid)
}

fn invalid(NotText { line, encoding }: NotText) -> Diagnostic {
    Diagnostic::new(line, format!("invalid {encoding}; {HINT}"))
}

fn detect(bytes: &[u8], warnings: &mut Vec<Diagnostic>) -> Result<String, Diagnostic> {
    // Cells may be padded with NUL, but at the start it indicates UTF-16 without a byte-order mark.
    if bytes.iter().take(2).any(|byte| *byte == 0) {
        return Err(Diagnostic::new(
            1,
            format!("the file starts with NUL; {HINT}"),
        ));
    }
    let error = match text_file::decode(bytes, UTF_8) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    // A Western European domain makes the detector prefer Windows-1252 when the text is ambiguous.
    let is_western = detector.guess(Some(b"de"), Utf8Detection::Deny) == WINDOWS_1252;
    let is_partly_utf8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    if !is_western || is_partly_utf8 || bom_len(bytes) > 0 {
        return Err(invalid(error));
    }
    warnings.push(Diagnostic::new(
        error.line,
        format!("assuming Windows-1252; if letters look wrong, {HINT}"),
    ));
    text_file::decode(bytes, WINDOWS_1252).map_err(invalid)
}

#[cfg(test)]
mod tests {
    use encoding_rs::{GBK, SHIFT_JIS, WINDOWS_1251, WINDOWS_1253};

    use super::*;

    #[test]
    fn only_windows_1252_is_assumed_for_invalid_utf8() {
        let detected = |bytes: &[u8]| detect(bytes, &mut Vec::new()).ok();
        for text in [
            "t1;José;1.200",
            "5 €;£3",
            "Größe;Müller",
            "Søren;Århus",
            "µg",
            "São João",
        ] {
            assert_eq!(
                detected(&WINDOWS_1252.encode(text).0).as_deref(),
                Some(text)
            );
        }
        for (encoding, text) in [
            (WINDOWS_1251, "Москва"),
            (WINDOWS_1253, "Αθήνα"),
            (
                SHIFT_JIS,
                "東京都千代田区にある倉庫へ、あしたの朝に届けてください",
            ),
            (GBK, "北京市"),
        ] {
            assert_eq!(detected(&encoding.encode(text).0), None, "{text}");
        }
        assert_eq!(detected(b"Jos\xc3\xa9,Jos\xe9"), None);
        assert_eq!(detected(b"a\0,\0b\0"), None);
    }
}
