//! What AWS's models say of the members of requests and answers, for every service whose framework follows them.

mod constraint;
mod pattern;
mod shape;

pub(crate) use constraint::{Text, list};
pub use constraint::{Values, Violations};
pub(crate) use pattern::Pattern;
pub(crate) use shape::{input, output, values};
