//! Builds the SigV4 canonical request. Source: "Create a signed AWS API request" in the IAM user guide.

use std::fmt::Write as _;

use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};

/// Up to this many headers, which is more than SDKs send, a linear scan is faster than parsing and hashing a name.
const FEW_HEADERS: usize = 24;

/// The components of a request that a signature covers.
#[derive(Clone, Copy, Debug)]
pub struct Signed<'a> {
    /// The HTTP method.
    pub method: &'a Method,
    /// The URI as received.
    pub uri: &'a Uri,
    /// The headers as received.
    pub headers: &'a HeaderMap,
    /// The body as received, before any decompression.
    pub body: &'a [u8],
    /// Whether the body is streamed. The signature then covers a placeholder instead of the body's hash.
    pub is_streamed: bool,
}

/// The names in a signature's list of headers.
pub(super) fn names(signed_headers: &str) -> impl Iterator<Item = &[u8]> {
    let list = signed_headers.as_bytes();
    let ends = memchr::memchr_iter(b';', list).chain([list.len()]);
    let mut start = 0;
    ends.map(move |end| &list[std::mem::replace(&mut start, end + 1)..end])
}

impl Signed<'_> {
    /// The canonical request, with `host` as the host that the client called.
    pub(super) fn canonical(&self, signed_headers: &str, host: &[u8], body_hash: &[u8]) -> Vec<u8> {
        self.canonical_with(
            |text| write_path(text, self.uri.path()),
            signed_headers,
            host,
            body_hash,
        )
    }

    /// Like [`Self::canonical`], with a custom canonical path.
    pub(super) fn canonical_with(
        &self,
        write_path: impl FnOnce(&mut String),
        signed_headers: &str,
        host: &[u8],
        body_hash: &[u8],
    ) -> Vec<u8> {
        let mut text = String::with_capacity(512);
        text.push_str(self.method.as_str());
        text.push('\n');
        write_path(&mut text);
        text.push('\n');
        write_query(&mut text, self.uri.query().unwrap_or(""));
        text.push('\n');
        let mut text = text.into_bytes();
        for name in names(signed_headers) {
            text.extend_from_slice(name);
            text.push(b':');
            self.write_header(&mut text, name, host);
            text.push(b'\n');
        }
        for line in [signed_headers.as_bytes(), body_hash] {
            text.push(b'\n');
            text.extend_from_slice(line);
        }
        text
    }

    /// Writes the values of a header in the order received.
    fn write_header(&self, text: &mut Vec<u8>, name: &[u8], host: &[u8]) {
        // HTTP/2 calls this header `:authority`, and some clients sign it under that name.
        if matches!(name, b"host" | b":authority") {
            return text.extend_from_slice(host);
        }
        let mut is_found = false;
        let mut write = |value: &HeaderValue| {
            if std::mem::replace(&mut is_found, true) {
                text.push(b',');
            }
            write_value(text, value.as_bytes());
        };
        if self.headers.len() <= FEW_HEADERS {
            for (found, value) in self.headers {
                let found = found.as_str().as_bytes();
                // The exact comparison is the common case, and is faster.
                if found == name || found.eq_ignore_ascii_case(name) {
                    write(value);
                }
            }
        } else if let Ok(name) = HeaderName::from_bytes(name) {
            self.headers.get_all(name).iter().for_each(write);
        }
        // A proxy may have forwarded the body with chunked encoding.
        if !is_found && name == b"content-length" {
            text.extend(self.body.len().to_string().bytes());
        }
    }
}

/// Whether a header value is already canonical, because it is ASCII without spaces.
fn is_word(value: &[u8]) -> bool {
    value.iter().fold(true, |all, b| all & b.is_ascii_graphic())
}

/// Writes a header value, trimmed and with runs of spaces collapsed.
fn write_value(text: &mut Vec<u8>, value: &[u8]) {
    if is_word(value) {
        return text.extend_from_slice(value);
    }
    let value = crate::protocol::header::text(value);
    for (n, word) in value.split_ascii_whitespace().enumerate() {
        if n > 0 {
            text.push(b' ');
        }
        text.extend_from_slice(word.as_bytes());
    }
}

/// Writes a path without dot segments or repeated slashes, and percent-encodes it again. All services except S3 sign
/// this form.
fn write_path(text: &mut String, path: &str) {
    if path == "/" || path.is_empty() {
        return text.push('/');
    }
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            named => segments.push(named),
        }
    }
    for segment in &segments {
        text.push('/');
        encode(text, segment.as_bytes());
    }
    let ends_open = ["/", "/.", "/.."].iter().any(|end| path.ends_with(end));
    if segments.is_empty() || ends_open {
        text.push('/');
    }
}

/// Writes the sorted query parameters, except the signature.
fn write_query(text: &mut String, query: &str) {
    if query.is_empty() {
        return;
    }
    let encoded = |part: &str| {
        let mut text = String::with_capacity(part.len());
        encode(&mut text, part.as_bytes());
        text
    };
    let mut pairs: Vec<(String, String)> = form_urlencoded::parse(query.as_bytes())
        .filter(|(name, _)| name != "X-Amz-Signature")
        .map(|(name, value)| (encoded(&name), encoded(&value)))
        .collect();
    pairs.sort_unstable();
    for (n, (name, value)) in pairs.iter().enumerate() {
        if n > 0 {
            text.push('&');
        }
        text.push_str(name);
        text.push('=');
        text.push_str(value);
    }
}

/// Percent-encodes everything except letters, digits and `-._~`.
pub(super) fn encode(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(byte) {
            text.push(char::from(*byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canonical_headers_do_not_depend_on_header_count() {
        for others in [0, FEW_HEADERS] {
            let mut headers = HeaderMap::new();
            for (name, value) in [("b", "2"), ("a", " x  y "), ("b", "1"), ("empty", "")] {
                headers.append(name, HeaderValue::from_static(value));
            }
            for n in 0..others {
                headers.append(HeaderName::try_from(format!("x-{n}")).unwrap(), n.into());
            }
            let request = Signed {
                method: &Method::POST,
                uri: &Uri::from_static("/"),
                headers: &headers,
                body: b"abc",
                is_streamed: false,
            };
            let signed = "a;B;content-length;empty;host;missing;no name";
            let lines = "a:x y\nB:2,1\ncontent-length:3\nempty:\nhost:h\nmissing:\nno name:\n";
            assert_eq!(
                String::from_utf8(request.canonical(signed, b"h", b"hash")).unwrap(),
                format!("POST\n/\n\n{lines}\n{signed}\nhash")
            );
        }
    }

    #[test]
    fn paths_and_queries_are_canonicalized() {
        for (path, canonical) in [
            ("", "/"),
            ("/", "/"),
            ("//", "/"),
            ("/./a/../b//c/", "/b/c/"),
            ("/a/..", "/"),
            ("/000000000000/my%20queue", "/000000000000/my%2520queue"),
            ("/a-b_c.d~e", "/a-b_c.d~e"),
        ] {
            let mut text = String::new();
            write_path(&mut text, path);
            assert_eq!(text, canonical, "{path}");
        }
        for (query, canonical) in [
            ("", ""),
            ("b=2&a=1&a=0", "a=0&a=1&b=2"),
            ("name", "name="),
            ("a+b=c%20d&X-Amz-Signature=00", "a%20b=c%20d"),
            ("A=1&a=2&%C3%A9=/", "%C3%A9=%2F&A=1&a=2"),
        ] {
            let mut text = String::new();
            write_query(&mut text, query);
            assert_eq!(text, canonical, "{query}");
        }
    }
}
