//! Writes events to targets, and stores those that a target did not accept.

pub(crate) mod authorization;
pub(crate) mod destinations;
pub(crate) mod dispatcher;
pub(crate) mod error;
pub(crate) mod retry_queue;
