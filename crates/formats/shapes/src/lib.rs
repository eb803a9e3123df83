//! The runtime of the types that `scripts/codegen` generates from AWS's service models. See `docs/internals/codegen.md`.
//!
//! A request in any protocol is parsed into a [`Value`], validated against static [`schema`] tables, and moved into a
//! struct. Responses and stored rows pass through the same tree, so the code compiled for each struct stays small.
//! This crate names no service and does no I/O.

mod convert;
mod decode;
mod encode;
mod macros;
mod parse;
mod pattern;
mod route;
pub mod schema;
mod typed;
mod validate;
mod value;
mod violation;

pub use bytes::Bytes;
pub use convert::{Convert, merge};
pub use decode::{Source, parse_body};
pub use levada_types::Timestamp;
pub use serde_json::Value as Document;
pub use typed::{FromValue, ToValue, lenient};
pub use value::{Value, parse_timestamp};
pub use violation::{Constraint, Violation};

/// Items that only generated code uses.
#[doc(hidden)]
pub mod runtime {
    pub use http::{Method, Uri};
    pub use levada_wire::{AwsError, Encoded, Fault, Protocol};
    pub use serde;

    pub use crate::convert::Rename;
    pub use crate::decode::decode;
    pub use crate::encode::encode;
    pub use crate::route::route;
    pub use crate::typed::{Fields, Structure, build, structure};
    pub use crate::value::debug;
}
