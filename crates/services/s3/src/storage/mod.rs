//! Buckets and objects on the broker's blob stores (ADR 66).

pub(crate) mod bucket;
pub(crate) mod capacity;
pub(crate) mod download;
pub(crate) mod encryption;
pub(crate) mod transaction;
pub(crate) mod upload;
