//! The sources from which workers read: queues, shards and timers.

pub(crate) mod internal_queue;
pub(crate) mod queue;
pub(crate) mod stream;
mod timer_scan;
pub(crate) mod timers;
