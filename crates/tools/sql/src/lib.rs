//! Runs SQL scripts over streams.
//!
//! The engine is Apache Flink, which always runs outside Levada: as a local process ([`FlinkInstallation`]), or as a
//! cluster. This crate declares the tables that a query names, submits it to Flink's SQL gateway, and displays the
//! results. It is only a client of AWS's and Flink's APIs.
//!
//! - `tokens` and `names` find a statement's tables; `edited` maps Flink's error positions to the user's file.
//! - `stream` samples a stream; `columns`, `time` and `watermark` infer its table; `declare` generates the declaration.
//! - `scan` reads the stream again, so that `type_check` can stop a query that would change a value in its `used_columns`.
//! - `reference` provides the tables of CSV files, which `csv_table` parses.
//! - `local` starts Flink; `prepare` rewrites statements and `run` runs them; `jobs` manages `INSERT` jobs; `show`
//!   displays results.
//!
//! The binary's `levada sql` calls [`run`], [`declare`] and [`stop`].

mod columns;
mod csv_table;
mod declare;
mod delivery_stream;
mod edited;
mod error;
mod jobs;
mod late;
mod limits;
mod local;
mod log;
mod names;
mod prepare;
mod print_status;
mod query;
mod reference;
mod run;
mod scan;
mod show;
mod sinks;
mod sources;
mod stream;
mod time;
mod tokens;
mod type_check;
mod used_columns;
mod watermark;

pub use self::declare::{Access, From};
pub use self::error::SqlError;
pub use self::local::{FlinkInstallation, LocalError, POM};
pub use self::query::{Engine, Query};
pub use self::run::{declare, run, stop};
pub use self::show::Form;
