//! The static tables that describe operations and their inputs.
//!
//! The generator rejects recursive shapes, so a walk over these tables has a fixed maximum depth.

pub use crate::pattern::Pattern;
pub use crate::violation::{Constraint, ErrorFn, Style, Wording};

/// An action of a service.
#[derive(Debug)]
pub struct Operation {
    /// The name on the wire.
    pub name: &'static str,
    /// The HTTP method in the REST protocol.
    pub method: &'static str,
    /// The path template in the REST protocol, without a trailing slash: `/functions/{Name}`.
    pub path: &'static str,
    /// The `key=value` parameter that distinguishes it from another operation with the same path.
    pub query: Option<&'static str>,
    /// The HTTP status of a success.
    pub status: u16,
    /// The input structure.
    pub input: &'static Shape,
    /// The output members that are not in the body document, or `None` if there is no output.
    pub output: Option<&'static [(&'static str, Location)]>,
    /// The namespace of XML responses.
    pub xmlns: &'static str,
    /// How invalid requests are reported.
    pub style: &'static Style,
}

/// A type with its constraints.
#[derive(Debug)]
pub struct Shape {
    /// The type.
    pub kind: Kind,
    /// In the order in which AWS reports their violations.
    pub constraints: &'static [Constraint],
    /// Whether errors must not quote the value or any part of it.
    pub sensitive: bool,
}

impl Shape {
    pub(crate) const fn members(&self) -> &'static [Member] {
        match self.kind {
            Kind::Structure(members) => members,
            _ => &[],
        }
    }

    pub(crate) const fn is_scalar(&self) -> bool {
        !matches!(
            self.kind,
            Kind::List(_) | Kind::Map(..) | Kind::Structure(_)
        )
    }
}

/// A type in AWS's data model.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A boolean.
    Boolean,
    /// An integer.
    Integer,
    /// A finite floating-point number.
    Double,
    /// A string or an enum.
    String,
    /// Binary data.
    Blob,
    /// A point in time.
    Timestamp,
    /// Any value.
    Document,
    /// A list, with the shape of its elements.
    List(&'static Shape),
    /// A map, with the shapes of its keys and values.
    Map(&'static Shape, &'static Shape),
    /// A structure.
    Structure(&'static [Member]),
}

/// A member of an input structure.
#[derive(Debug)]
pub struct Member {
    /// The name in the model.
    pub name: &'static str,
    /// Its type and constraints.
    pub shape: &'static Shape,
    /// Whether a request must, may or must not set it.
    pub presence: Presence,
    /// Where the REST protocol carries it.
    pub location: Location,
}

/// Whether a request sets a member.
#[derive(Debug)]
pub enum Presence {
    /// It may.
    Optional,
    /// It must.
    Required,
    /// It must not, because the member is not implemented.
    Rejected {
        /// A sentence for the error message.
        reason: &'static str,
        /// Whether an empty or false value is accepted.
        allow_empty: bool,
    },
}

/// The part of a REST message that carries a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// A member of the body document.
    Body,
    /// The whole body.
    Payload,
    /// The path segment with this placeholder, including its braces.
    Label(&'static str),
    /// A query parameter.
    Query(&'static str),
    /// A header, named in lower case.
    Header(&'static str),
    /// The response status.
    Status,
}
