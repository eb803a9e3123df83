//! Tests of filter policies and event patterns: operators, parse errors, the index and the documented examples.
#![expect(clippy::disallowed_methods, reason = "tests run without a node")]

mod doc_examples;
mod index;
mod never_panics;
mod operators;
mod parse_errors;
mod patterns;
mod support;
