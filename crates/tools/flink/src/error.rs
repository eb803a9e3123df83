//! The errors of requests to Flink.

use thiserror::Error;

use crate::problem::Problem;

/// Why a request to Flink failed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum FlinkError {
    /// No response was received. Flink may still have executed the request.
    #[error("Flink at {address} is not responding: {why}")]
    Unreachable {
        /// The server's address.
        address: String,
        /// The innermost cause.
        why: String,
    },
    /// Flink rejected the request.
    #[error("{0}")]
    Rejected(Problem),
    /// The job, session or JAR does not exist.
    #[error("{0}")]
    Unknown(Problem),
    /// The server is not the expected kind of Flink endpoint.
    #[error("the server at {address} is not a {expected}: {why}")]
    UnexpectedServer {
        /// The server's address.
        address: String,
        /// `Flink` or `SQL gateway of Flink`.
        expected: &'static str,
        /// What was unexpected about the response.
        why: String,
    },
    /// A size limit was exceeded.
    #[error("{what} exceeds the limit of {limit} bytes")]
    TooLong {
        /// What is too long.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
}
