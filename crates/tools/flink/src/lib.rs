//! An Apache Flink client: the REST API that starts, monitors and stops jobs ([`Cluster`]), and the SQL gateway
//! ([`SqlGateway`]).
//!
//! Flink has no authentication and runs any submitted code, so its addresses must come from the operator, never from a
//! caller. This crate knows nothing about streams or permissions.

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
pub use self::cluster::{Cluster, InvalidJobId, Job, JobId, JobState, Overview};
pub use self::error::FlinkError;
pub use self::jars::{Jar, Run};
pub use self::problem::Problem;
pub use self::savepoints::{Savepoint, Trigger};
pub use self::sql::{
    Change, Column, Operation, OperationState, Page, Row, Session, SqlGateway, Statement,
    statements,
};
