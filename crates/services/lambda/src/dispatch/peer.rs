//! The RPC messages for a function's owner. Nodes of other versions read them: never reuse a field number.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::dispatch::outcome;
use crate::dispatch::pool::{self, Handoff, Intent, Interruption, Poll, RunResult, Stats};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(oneof = "Operation", tags = "2, 3, 4, 5, 7")]
    pub(crate) operation: Option<Operation>,
    /// Always true. A node of version 0.4.0 then lets the sender follow a running job to its new owner.
    #[prost(bool, tag = "6")]
    pub(crate) follows_handoffs: bool,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Operation {
    #[prost(message, tag = "2")]
    Next(Next),
    #[prost(message, tag = "3")]
    Invoke(Job),
    #[prost(bool, tag = "4")]
    Status(bool),
    #[prost(message, tag = "5")]
    Adopt(Handoff),
    #[prost(message, tag = "7")]
    Processes(Processes),
}

/// The number of processes that a function host reports on one connection.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Processes {
    #[prost(uint64, tag = "1")]
    pub(crate) connection: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) count: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Next {
    #[prost(string, tag = "1")]
    pub(crate) worker: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) completion: Option<Completion>,
    /// Whether the worker is leaving the pool. Also set whenever `is_lost` is.
    #[prost(bool, tag = "3")]
    is_last: bool,
    #[prost(string, tag = "4")]
    group: String,
    #[prost(uint64, tag = "5")]
    connection: u64,
    #[prost(bool, tag = "6")]
    is_resuming: bool,
    #[prost(bool, tag = "7")]
    is_lost: bool,
    /// Whether the poll is only a heartbeat. If so, `is_resuming` is also set.
    #[prost(bool, tag = "8")]
    is_heartbeat: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Completion {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, optional, tag = "2")]
    outcome: Option<Outcome>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Outcome {
    #[prost(bool, tag = "1")]
    is_error: bool,
    #[prost(bytes = "bytes", tag = "2")]
    payload: Bytes,
    #[prost(string, tag = "3")]
    log: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Job {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(bytes = "bytes", tag = "2")]
    event: Bytes,
    #[prost(uint64, tag = "3")]
    timeout_ms: u64,
    #[prost(string, optional, tag = "4")]
    client_context: Option<String>,
    #[prost(string, optional, tag = "5")]
    qualifier: Option<String>,
    #[prost(string, repeated, tag = "6")]
    groups: Vec<String>,
    #[prost(string, tag = "7")]
    trace: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Response {
    /// No worker is available, or the pool is full.
    #[prost(bool, tag = "1")]
    pub(crate) is_rejected: bool,
    #[prost(message, optional, tag = "2")]
    pub(crate) job: Option<Job>,
    #[prost(message, optional, tag = "3")]
    pub(crate) outcome: Option<Outcome>,
    #[prost(message, optional, tag = "4")]
    pub(crate) status: Option<Status>,
    /// Whether the job was rejected because the function has no worker and none is expected.
    #[prost(bool, tag = "5")]
    pub(crate) has_no_host: bool,
    #[prost(message, optional, tag = "6")]
    pub(crate) handoff: Option<Handoff>,
    #[prost(bool, tag = "7")]
    pub(crate) is_lost: bool,
    /// Whether the job was rejected before it started because the function has a new owner.
    #[prost(bool, tag = "8")]
    pub(crate) has_moved: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Status {
    #[prost(uint64, tag = "1")]
    idle: u64,
    #[prost(uint64, tag = "2")]
    busy: u64,
    #[prost(uint64, tag = "3")]
    invocations: u64,
    #[prost(uint64, tag = "4")]
    errors: u64,
    #[prost(uint64, tag = "5")]
    duration_ms: u64,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    log: Vec<Bytes>,
    #[prost(btree_map = "string, string", tag = "7")]
    results: BTreeMap<String, String>,
    #[prost(string, repeated, tag = "8")]
    mappings: Vec<String>,
    #[prost(uint64, optional, tag = "9")]
    processes: Option<u64>,
}

impl Request {
    pub(crate) fn next(key: &str, poll: Poll) -> Self {
        let next = Next {
            worker: poll.worker,
            completion: poll.completion.map(Completion::from),
            is_last: matches!(poll.intent, Intent::Leave | Intent::Disconnect),
            group: poll.group,
            connection: poll.connection,
            is_resuming: matches!(poll.intent, Intent::Resume | Intent::Heartbeat),
            is_heartbeat: poll.intent == Intent::Heartbeat,
            is_lost: poll.intent == Intent::Disconnect,
        };
        Self::new(key, Operation::Next(next))
    }

    pub(crate) fn invoke(key: &str, job: pool::Job) -> Self {
        Self::new(key, Operation::Invoke(job.into()))
    }

    pub(crate) fn status(key: &str) -> Self {
        Self::new(key, Operation::Status(true))
    }

    pub(crate) fn adopt(key: &str, handoff: Handoff) -> Self {
        Self::new(key, Operation::Adopt(handoff))
    }

    pub(crate) fn processes(key: &str, connection: u64, count: u32) -> Self {
        Self::new(key, Operation::Processes(Processes { connection, count }))
    }

    fn new(key: &str, operation: Operation) -> Self {
        Self {
            key: key.to_owned(),
            operation: Some(operation),
            follows_handoffs: true,
        }
    }
}

impl Response {
    pub(crate) fn rejected() -> Self {
        Self {
            is_rejected: true,
            ..Self::default()
        }
    }

    pub(crate) fn job(job: Option<pool::Job>) -> Self {
        Self {
            job: job.map(Job::from),
            ..Self::default()
        }
    }

    pub(crate) fn result(result: RunResult) -> Self {
        let mut response = Self::default();
        match result {
            Ok(outcome) => response.outcome = outcome.map(Outcome::from),
            Err(Interruption::Moved(handoff)) => response.handoff = Some(handoff),
            Err(Interruption::Lost | Interruption::NotStarted) => response.is_lost = true,
        }
        response
    }

    pub(crate) fn into_result(self) -> RunResult {
        match self.handoff {
            Some(handoff) => Err(Interruption::Moved(handoff)),
            None if self.is_lost || self.is_rejected => Err(Interruption::Lost),
            None => Ok(self.outcome.map(outcome::Outcome::from)),
        }
    }

    pub(crate) fn status(status: pool::Status) -> Self {
        Self {
            status: Some(status.into()),
            ..Self::default()
        }
    }
}

impl From<Next> for Poll {
    fn from(next: Next) -> Self {
        let intent = match next {
            Next { is_lost: true, .. } => Intent::Disconnect,
            Next { is_last: true, .. } => Intent::Leave,
            Next {
                is_heartbeat: true, ..
            } => Intent::Heartbeat,
            Next {
                is_resuming: true, ..
            } => Intent::Resume,
            _ => Intent::Work,
        };
        Self {
            worker: next.worker,
            group: next.group,
            connection: next.connection,
            completion: next.completion.map(pool::Completion::from),
            intent,
        }
    }
}

impl From<pool::Job> for Job {
    fn from(job: pool::Job) -> Self {
        Self {
            id: job.id,
            event: job.event,
            timeout_ms: u64::try_from(job.timeout.as_millis()).unwrap_or(u64::MAX),
            client_context: job.client_context,
            qualifier: job.qualifier,
            groups: job.groups,
            trace: job.trace,
        }
    }
}

impl From<Job> for pool::Job {
    fn from(job: Job) -> Self {
        Self {
            id: job.id,
            event: job.event,
            timeout: Duration::from_millis(job.timeout_ms),
            client_context: job.client_context,
            qualifier: job.qualifier,
            groups: job.groups,
            trace: job.trace,
        }
    }
}

impl From<outcome::Outcome> for Outcome {
    fn from(outcome: outcome::Outcome) -> Self {
        Self {
            is_error: outcome.is_error,
            payload: outcome.payload,
            log: outcome.log,
        }
    }
}

impl From<Outcome> for outcome::Outcome {
    fn from(outcome: Outcome) -> Self {
        Self {
            is_error: outcome.is_error,
            payload: outcome.payload,
            log: outcome.log,
        }
    }
}

impl From<pool::Completion> for Completion {
    fn from(completion: pool::Completion) -> Self {
        Self {
            id: completion.id,
            outcome: Some(completion.outcome.into()),
        }
    }
}

impl From<Completion> for pool::Completion {
    fn from(completion: Completion) -> Self {
        Self {
            id: completion.id,
            outcome: completion.outcome.unwrap_or_default().into(),
        }
    }
}

impl From<pool::Status> for Status {
    fn from(status: pool::Status) -> Self {
        let stats = status.stats;
        Self {
            idle: stats.idle as u64,
            busy: stats.busy as u64,
            processes: stats.processes,
            invocations: stats.invocations,
            errors: stats.errors,
            duration_ms: stats.duration_ms,
            log: status.log,
            results: status.results,
            mappings: status.mappings,
        }
    }
}

impl From<Status> for pool::Status {
    fn from(status: Status) -> Self {
        let count = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        Self {
            stats: Stats {
                idle: count(status.idle),
                busy: count(status.busy),
                processes: status.processes,
                invocations: status.invocations,
                errors: status.errors,
                duration_ms: status.duration_ms,
            },
            log: status.log,
            results: status.results,
            mappings: status.mappings,
        }
    }
}
