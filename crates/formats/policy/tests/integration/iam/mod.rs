//! Tests of access policies: elements, conditions, parse errors and the documented examples.

mod authorize;
mod conditions;
mod doc_examples;
mod language;
mod parse_errors;
mod properties;
mod support;
