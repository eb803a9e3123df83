//! SQL over streams: a file with a query, and it runs.
//!
//! The engine is Apache Flink, beside Levada and never inside: a process of this machine ([`Place`]), or a cluster that somebody runs. This crate
//! declares the tables that a query names, gives it to Flink's SQL gateway, and shows what comes back. It is a client of AWS's API and of
//! Flink's, and knows nothing of how a broker works.
//!
//! - `tokens` and `names` find the tables of a statement, `edited` brings Flink's complaints back to the user's file.
//! - `stream` looks into a stream; `columns`, `time` and `watermark` say what its table is; `declare` writes that down.
//! - `reference` provides the tables of CSV files, which `csv_table` parses.
//! - `local` starts Flink here; `run` runs the statements, which `prepare` has made ready; `jobs` are those that write; `show` is what people see.
//!
//! The binary's `levada sql` calls [`run`], [`declare`] and [`stop`].

mod columns;
mod csv_table;
mod declare;
mod delivery_stream;
mod edited;
mod error;
mod jobs;
mod limits;
mod local;
mod log;
mod names;
mod prepare;
mod query;
mod reference;
mod run;
mod say;
mod scan;
mod show;
mod sinks;
mod sources;
mod stream;
mod time;
mod tokens;
mod type_check;
mod watermark;

pub use self::declare::{Access, From};
pub use self::error::SqlError;
pub use self::local::{LocalError, POM, Place};
pub use self::query::{Engine, Query};
pub use self::run::{declare, run, stop};
pub use self::show::Form;
