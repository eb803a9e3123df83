//! The template language. Nothing here performs I/O.

pub(crate) mod dynamic;
pub(crate) mod evaluate;
mod extensions;
mod for_each;
mod functions;
pub(crate) mod parameters;
pub(crate) mod scalar;
pub(crate) mod sections;
pub(crate) mod syntax;
pub(crate) mod transform;
pub(crate) mod tree;
