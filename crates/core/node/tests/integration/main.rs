//! Tests of whole nodes. They share one binary, because each binary is compiled and linked separately.

mod caches;
mod cluster;
mod shared_store;
mod stream_queues;
mod three_nodes;
mod topics;
mod topics_speed;
