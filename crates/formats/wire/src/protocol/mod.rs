//! The AWS protocols: request decoding and response encoding, independent of any service.

pub mod cbor;
mod encode;
pub mod event_stream;
pub mod form;
pub mod gzip;
pub(crate) mod header;
pub mod json;
mod json_text;
pub mod member;
pub mod tree;
pub mod xml;

pub use encode::document;
pub use encode::{Encoded, Output, encode_document, encode_error, encode_output};
pub use encode::{ServiceErrorBody, WriteResult, encode_query};
pub use json_text::write_text;

/// The header that names service and action in the protocols of JSON and CBOR.
pub(crate) const TARGET: &str = "x-amz-target";

/// A wire protocol of AWS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// JSON with `X-Amz-Target`, content type `application/x-amz-json-1.0`.
    Json10,
    /// Like `Json10`, with content type `application/x-amz-json-1.1`.
    Json11,
    /// CBOR with `X-Amz-Target`, content type `application/x-amz-cbor-1.1`.
    Cbor11,
    /// CBOR with the action in the path: Smithy's `rpc-v2-cbor`.
    RpcCbor,
    /// A form or a query string with `Action`, with an XML response.
    Query,
    /// Like `Query`, with a JSON response.
    QueryJson,
    /// JSON, with the action in method and path.
    RestJson,
}

impl Protocol {
    /// The content type of responses.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json10 => "application/x-amz-json-1.0",
            Self::Json11 => "application/x-amz-json-1.1",
            Self::Cbor11 => "application/x-amz-cbor-1.1",
            Self::RpcCbor => "application/cbor",
            Self::Query => "text/xml",
            Self::QueryJson | Self::RestJson => "application/json",
        }
    }

    /// The protocol's label in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Json10 => "json1.0",
            Self::Json11 => "json1.1",
            Self::Cbor11 => "cbor1.1",
            Self::RpcCbor => "rpc-v2-cbor",
            Self::Query => "query",
            Self::QueryJson => "query-json",
            Self::RestJson => "rest-json",
        }
    }

    /// Whether this is the Query protocol, with either response format.
    pub const fn is_query(self) -> bool {
        matches!(self, Self::Query | Self::QueryJson)
    }
}
