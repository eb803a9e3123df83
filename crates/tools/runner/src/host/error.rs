//! Why a hosted function could not start. The caller receives it as a function error.

use std::io;

use bytes::Bytes;
use serde_json::{Map, Value};

use crate::child::Ending;
use crate::process::describe_exit;

#[derive(Debug)]
pub(super) struct StartError {
    /// The `errorType`.
    pub(super) kind: String,
    pub(super) message: String,
    /// The log tail, if a process was started.
    pub(super) log: Option<Vec<u8>>,
    /// The error that the runtime client reported, if any.
    reported: Bytes,
}

impl StartError {
    pub(super) fn new(kind: &str, message: String) -> Self {
        Self {
            kind: kind.to_owned(),
            message,
            log: None,
            reported: Bytes::new(),
        }
    }

    /// The response to the caller, which retains the runtime client's other members, such as the stack trace.
    pub(super) fn payload(&self) -> Bytes {
        let mut members: Map<_, _> = serde_json::from_slice(&self.reported).unwrap_or_default();
        members.insert("errorType".to_owned(), self.kind.as_str().into());
        members.insert("errorMessage".to_owned(), self.message.as_str().into());
        Value::Object(members).to_string().into()
    }
}

impl From<io::Error> for StartError {
    fn from(error: io::Error) -> Self {
        Self::new(
            "Runtime.Unknown",
            format!("The function host failed to prepare the function: {error}"),
        )
    }
}

impl From<levada_client::Error> for StartError {
    fn from(error: levada_client::Error) -> Self {
        match error {
            levada_client::Error::Service { code, message, .. } => Self::new(&code, message),
            other => Self::new("Runtime.Unknown", other.to_string()),
        }
    }
}

impl From<Ending> for StartError {
    fn from(ending: Ending) -> Self {
        match ending {
            Ending::Init {
                kind,
                message,
                payload,
            } => Self {
                reported: payload,
                ..Self::new(&kind, message)
            },
            Ending::Early(status) => Self::new("Runtime.ExitError", describe_exit(status)),
            other => Self::new("Runtime.ExitError", other.to_string()),
        }
    }
}
