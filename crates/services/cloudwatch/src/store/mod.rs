//! The time series store.
//!
//! One node, the owner, holds the current hour in memory and in a journal. It flushes finished hours to internal streams, and rolls
//! up finished days to coarser resolutions. Every node reaches it through [`Metrics`].

mod client;
mod head;
mod journal;
mod listing;
mod logs;
mod names;
mod owner;
mod packed;
mod points;
mod records;
pub(crate) mod rpc;
mod runs;
mod seconds;
mod shares;
#[cfg(test)]
mod tests;

pub use client::QueryError;
pub(crate) use client::{Metrics, PutError, RangeQuery, Sample};
