//! A client of Apache Flink: of the REST API by which a cluster's jobs are started, watched and stopped ([`Cluster`]), and of the SQL
//! gateway that makes jobs out of statements ([`SqlGateway`]).
//!
//! Flink asks nobody for a key and runs whatever it is given, so the addresses come from who operates it and never from a caller. This crate
//! knows nothing of a broker: neither streams nor who may do what.

mod address;
mod cluster;
mod error;
mod http;
mod jars;
pub mod limits;
mod problem;
mod savepoints;
mod sql;

pub use self::address::{Address, BadAddress};
pub use self::cluster::{Cluster, Job, JobId, JobState, NoJobId, Overview};
pub use self::error::FlinkError;
pub use self::jars::{Jar, Run};
pub use self::problem::Problem;
pub use self::savepoints::{Savepoint, Trigger};
pub use self::sql::{
    Change, Column, Operation, OperationState, Page, Row, Session, SqlGateway, Statement,
    statements,
};
