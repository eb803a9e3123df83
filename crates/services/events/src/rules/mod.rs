//! Compiles stored rules into the form that matches and transforms events.

pub(crate) mod cache;
pub(crate) mod compiled;
pub(crate) mod target;
pub(crate) mod template;
