//! Tests of access policies: elements, conditions, parse errors and the documented examples.

mod authorize;
mod conditions;
mod language;
mod page;
mod parse_errors;
mod properties;
mod support;
