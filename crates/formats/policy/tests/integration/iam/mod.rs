//! Tests of access policies: elements, conditions, parse errors and the documented examples.

mod authorize;
mod conditions;
mod language;
mod page;
mod properties;
mod refusals;
mod support;
