//! What AWS's models say of the members of requests and answers, for every service whose framework follows them.

mod constraint;
mod pattern;
mod shape;

pub use crate::{input, output, values};
pub use constraint::{Text, list};
pub use constraint::{Values, Violations};
pub use pattern::Pattern;
