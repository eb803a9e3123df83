//! Writes events to targets, and stores those that a target did not accept.

pub(crate) mod dispatcher;
pub(crate) mod error;
pub(crate) mod record;
pub(crate) mod retry_queue;
mod trace;
