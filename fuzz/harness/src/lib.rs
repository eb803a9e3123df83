//! Feeds arbitrary bytes to the parsers that read user input. `fuzz/targets` and `tests/mutations.rs` call these functions.
//!
//! Each function panics on a bug, and returns whether a parser accepted the input, so that a test notices outdated seeds.
//! An input with several parts separates them by a NUL byte.

mod documents;
mod expressions;
mod http_requests;
mod private;
mod records;
mod stored;
mod templates;
mod uploads;

pub use documents::{metric_math, policies, sql, text};
pub use expressions::{patterns, schedules_and_pipes, transformers};
pub use http_requests::{dynamodb, requests, signatures};
pub use records::{agent, events, firehose, media};
pub use stored::{backup_delta, tiered_object};
pub use templates::templates;
pub use uploads::{s3, zips};

// The paths under which the included modules import each other.
use private as dispatch;
use private::{bounded_json, columns, csv_table, limits, tokens, words};
