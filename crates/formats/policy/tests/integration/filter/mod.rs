//! Filter policies: the language, what is refused, the index, the page; and event patterns, which are nearly the same
//! language.
#![expect(clippy::disallowed_methods, reason = "tests run without a node")]

mod index;
mod never_panics;
mod operators;
mod page;
mod patterns;
mod refusals;
mod support;
