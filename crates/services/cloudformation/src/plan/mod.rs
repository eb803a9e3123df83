//! Validates a template against the resource types, and compares it with a stack. Nothing here performs I/O.

pub(crate) mod capabilities;
pub(crate) mod changes;
pub(crate) mod check;
pub(crate) mod definition;
pub(crate) mod nested;
pub(crate) mod protections;
pub(crate) mod validate;
