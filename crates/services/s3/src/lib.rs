//! S3: built-in buckets (ADR 66), and a webhook for the event notifications of external object stores.

mod access;
mod actions;
mod condition_keys;
mod destination;
mod error;
mod fuzzing;
mod limits;
mod model;
mod normalize;
mod port;
mod protocol;
mod resource_types;
mod seaweed;
mod service;
mod state;
mod storage;
mod target;
mod topology;
mod trace;
mod webhook;
mod workers;

pub use fuzzing::fuzz_parsers;
pub use normalize::{StoreEvents, normalize};
pub use resource_types::RESOURCE_TYPES;
pub use service::API;
pub use state::{ExternalStore, S3, bucket_count};
