//! Why a call to Flink gave nothing.

use thiserror::Error;

use crate::problem::Problem;

/// A call to Flink gave nothing.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum FlinkError {
    /// Nobody answers there. The call may have been heard all the same.
    #[error("Flink at {address} is not responding: {why}")]
    Unanswered {
        /// Where.
        address: String,
        /// The innermost cause.
        why: String,
    },
    /// Flink has something against it.
    #[error("{0}")]
    Refused(Problem),
    /// Flink does not know what was asked for: a job, a session, a JAR.
    #[error("{0}")]
    Unknown(Problem),
    /// What answers is no Flink, or one of another kind than expected.
    #[error("the server at {address} is not a {expected}: {why}")]
    Foreign {
        /// Where.
        address: String,
        /// `Flink` or `SQL gateway of Flink`.
        expected: &'static str,
        /// What it answers.
        why: String,
    },
    /// More than the limit that is named.
    #[error("{what} exceeds the limit of {limit} bytes")]
    TooLong {
        /// What is too long.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
}
