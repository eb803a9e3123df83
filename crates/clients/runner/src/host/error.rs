//! Why a hosted function could not start. The caller receives it as a function error.

use std::io;

use crate::child::Ending;
use crate::process::exit_words;

#[derive(Debug)]
pub(super) struct StartError {
    /// The `errorType`.
    pub(super) kind: String,
    pub(super) message: String,
    /// The log tail, if a process was started.
    pub(super) log: Option<Vec<u8>>,
}

impl StartError {
    pub(super) fn new(kind: &str, message: String) -> Self {
        Self {
            kind: kind.to_owned(),
            message,
            log: None,
        }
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
            Ending::Init { kind, message } => Self::new(&kind, message),
            Ending::Early(status) => Self::new("Runtime.ExitError", exit_words(status)),
            other => Self::new("Runtime.ExitError", other.to_string()),
        }
    }
}
