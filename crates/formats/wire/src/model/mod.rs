//! Declares and validates request and response members according to AWS's service models.

mod constraint;
mod pattern;
mod shape;

pub use crate::{input, output, values};
pub use constraint::{Text, list};
pub use constraint::{Values, Violations};
pub use pattern::Pattern;
