//! Harnesses for S3 requests and function packages.

/// A URL, a range, a chunked body or a configuration document.
pub fn s3(data: &[u8]) -> bool {
    levada_s3::fuzz_parsers(data)
}

/// A zip file.
pub fn zips(data: &[u8]) -> bool {
    levada_lambda::check_package(data).is_ok()
}
