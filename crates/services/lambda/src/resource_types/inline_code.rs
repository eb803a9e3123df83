//! Packages a function's inline source code, together with the module that custom resources use to respond.

use std::io::{Cursor, Write as _};

use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, DateTime, ZipWriter};

/// The paths and contents of the package; `None` if the runtime does not support inline code.
pub(super) fn files<'a>(runtime: &str, source: &'a str) -> Option<Vec<(&'static str, &'a str)>> {
    if runtime.starts_with("python") {
        Some(vec![
            ("index.py", source),
            ("cfnresponse.py", include_str!("cfnresponse.py")),
        ])
    } else if runtime.starts_with("nodejs") {
        // Templates import both `cfn-response` and `./cfn-response`.
        let module = include_str!("cfn-response.js");
        Some(vec![
            ("index.js", source),
            ("cfn-response.js", module),
            ("node_modules/cfn-response.js", module),
        ])
    } else {
        None
    }
}

/// The same files always produce the same bytes, so a repeated step does not change `CodeSha256`.
pub(super) fn package(files: &[(&str, &str)]) -> ZipResult<Vec<u8>> {
    let options = SimpleFileOptions::default()
        .compression_method(CompressionMethod::Stored)
        .last_modified_time(DateTime::default());
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, content) in files {
        archive.start_file(path, options)?;
        archive.write_all(content.as_bytes())?;
    }
    Ok(archive.finish()?.into_inner())
}
