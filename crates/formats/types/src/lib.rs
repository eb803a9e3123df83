//! Ids, names, time and limits that every layer shares.
//!
//! This crate is level 0: it depends on nothing of Levada and does no I/O, except that `clock` reads the time and
//! `text_file` reads files.

pub mod attribute;
mod backoff;
pub mod calendar;
pub mod clock;
mod hex;
pub mod ids;
pub mod json;
pub mod limits;
pub mod memory;
pub mod names;
pub mod number;
mod opaque;
mod rate_limiter;
pub mod rows;
mod scoped_name;
mod span;
pub mod text_file;
pub mod time;

/// Boxes an async function's future. For async methods that other crates call: without it the method's body, and all
/// that it awaits, is compiled again in each of those crates.
pub use async_recursion::async_recursion as boxed;
pub use attribute::{AttributeValue, Item};
pub use backoff::Backoff;
pub use hex::{from_hex, hex, write_hex};
pub use ids::{NodeId, PartitionId, Receipt, ResourceId};
pub use names::{AccountId, QueueArn, QueueName, Region, is_fifo_or_standard_name};
pub use number::Number;
pub use opaque::OpaqueArc;
pub use rate_limiter::RateLimiter;
pub use span::SpanContext;
pub use text_file::{NotText, bom_len, read_text, read_text_from, text_of};
pub use time::Timestamp;
