//! Stores and reads log events. Nothing here authorizes a caller or validates a request.

pub(crate) mod index;
pub(crate) mod progress;
pub(crate) mod records;
pub(crate) mod search;
pub(crate) mod streams;
