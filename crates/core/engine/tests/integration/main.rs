//! Tests of the state machine through its public interface. They share one binary, to reduce compile and link time.

mod changes;
mod compressed_batches;
mod conserving_receives;
mod fan_out;
mod listing;
mod model;
mod never_panics;
mod properties;
mod script;
mod sizes;
mod speed;
mod steps;
mod stream_queues;
mod support;
mod tables;
mod topics;
mod topics_of_catalog;
mod transcripts;
