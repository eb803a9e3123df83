//! Parses XML requests and builds responses.

use http::{HeaderName, HeaderValue, StatusCode, header};
use levada_host::web::response::{self, HttpResponse};
use levada_types::AccountId;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::s3::XML;
use quick_xml::events::Event;
use serde::de::DeserializeOwned;

use crate::error::{Code, Error, Result};

pub(crate) const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
/// Maximum XML elements in a request, enough for the longest list of parts. The deserializer buffers even the elements
/// that it skips.
const ELEMENTS_MAX: usize = 50_000;
const DEPTH_MAX: usize = 16;

pub(crate) fn malformed(cause: impl std::fmt::Display) -> Error {
    let cause = cause.to_string();
    Code::MalformedXML.error(format!("The XML you provided was not well-formed or did not validate against our published schema: {cause:.300}"))
}

/// Checks that a document is well-formed, has the expected root, and is within the limits.
pub(crate) fn check(text: &str, root: &str) -> Result<()> {
    let mut reader = quick_xml::Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let (mut depth, mut elements) = (0_usize, 0);
    while depth <= DEPTH_MAX && elements <= ELEMENTS_MAX {
        match reader.read_event().map_err(malformed)? {
            Event::Start(tag)
                if depth > 0 || (elements == 0 && tag.local_name().as_ref() == root) =>
            {
                (depth, elements) = (depth + 1, elements + 1);
            }
            Event::End(_) => depth = depth.saturating_sub(1),
            Event::Eof if depth == 0 && elements > 0 => return Ok(()),
            Event::Start(_) | Event::DocType(_) | Event::Eof => {
                return Err(malformed(format!("expected one {root} element")));
            }
            _ => {}
        }
    }
    Err(malformed("too many elements"))
}

pub(crate) fn parse<T: DeserializeOwned>(text: &str, root: &str) -> Result<T> {
    check(text, root)?;
    quick_xml::de::from_str(text).map_err(malformed)
}

pub(crate) fn encode(root: &str, write: impl FnOnce(&mut XmlWriter<'_>)) -> Vec<u8> {
    let mut body = Vec::new();
    XmlWriter::new(&mut body).document(root, NAMESPACE, write);
    body
}

pub(crate) fn document(root: &str, write: impl FnOnce(&mut XmlWriter<'_>)) -> HttpResponse {
    response::page(StatusCode::OK, XML, encode(root, write))
}

/// Writes an element whose children contain only text.
pub(crate) fn element(xml: &mut XmlWriter<'_>, name: &str, children: &[(&str, &str)]) {
    xml.open(name);
    for (child, text) in children {
        xml.text_element(child, text);
    }
    xml.close(name);
}

/// S3 reports whole seconds, so that a listing agrees with `Last-Modified`.
pub(crate) fn timestamp(ms: u64) -> String {
    levada_host::clock::iso_ms(ms - ms % 1_000)
}

pub(crate) fn owner(xml: &mut XmlWriter<'_>, account: AccountId) {
    element(xml, "Owner", &[("ID", &account.to_string())]);
}

pub(crate) fn empty(status: StatusCode) -> HttpResponse {
    let mut response = response::page(status, XML, "");
    response.headers_mut().remove(header::CONTENT_TYPE);
    response
}

/// Sets a header, unless HTTP cannot represent it.
pub(crate) fn set_header(response: &mut HttpResponse, name: &str, value: &str) {
    set_header_bytes(response, name, value.as_bytes());
}

pub(crate) fn set_header_bytes(response: &mut HttpResponse, name: &str, value: &[u8]) {
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
        response.headers_mut().insert(name, value);
    }
}
