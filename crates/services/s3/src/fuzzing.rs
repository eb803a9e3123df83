//! The entry point of the fuzz target for this crate's parsers.

use bytes::Bytes;
use levada_types::Region;

use crate::model::lifecycle::Lifecycle;
use crate::model::notification::Notifications;
use crate::model::public_access::PublicAccessBlock;
use crate::protocol::chunked::Decoder;
use crate::protocol::request::Request;
use crate::protocol::{range, routes};

/// Runs every parser on the input. Returns whether any of them accepted it.
pub fn fuzz_parsers(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let lifecycle = Lifecycle::parse(&text).map(|rules| rules.expiration("key", 1, 1).is_some());
    lifecycle.is_ok()
        | Notifications::parse(&text, &Region::us_east_1()).is_ok()
        | PublicAccessBlock::parse(&text).is_ok()
        | range::parse(&text, 100).is_some()
        | chunked(Bytes::copy_from_slice(input)).is_some()
        | request(&text).is_some()
}

fn chunked(mut input: Bytes) -> Option<()> {
    let mut decoder = Decoder::new(None);
    while !input.is_empty() {
        decoder.decode(&mut input).ok()?;
    }
    decoder.finish("x-amz-checksum-crc32").ok().map(drop)
}

fn request(uri: &str) -> Option<()> {
    let (head, ()) = http::Request::put(uri).body(()).ok()?.into_parts();
    let request = Request::parse(routes::action(&head).ok()?, &head).ok()?;
    request
        .object_headers()
        .and(request.copy_source())
        .ok()
        .map(drop)
}
