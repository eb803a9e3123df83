//! The SQL gateway: sessions, and statements that run in them.

mod results;
mod script;

use std::collections::BTreeMap;

use levada_types::boxed;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

pub use self::results::{Change, Column, Page, Row};
pub use self::script::{Statement, statements};
use crate::address::Address;
use crate::error::FlinkError;
use crate::http::{Body, Http};
use crate::limits::{POLL_BACKOFF, REQUEST_TIMEOUT};

/// The oldest version that writes rows as JSON, which Flink has since 1.17.
const VERSION: &str = "v2";

/// A SQL gateway of Flink.
#[derive(Clone, Debug)]
pub struct SqlGateway {
    http: Http,
}

/// A gateway session, with its settings, tables and views. It expires after ten idle minutes.
#[derive(Clone, Debug)]
pub struct Session {
    http: Http,
    handle: String,
}

/// A submitted statement.
#[derive(Clone, Debug)]
pub struct Operation {
    http: Http,
    session: String,
    handle: String,
}

/// The state of a submitted statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum OperationState {
    /// The statement was accepted.
    Initialized,
    /// The statement is queued.
    Pending,
    /// The statement is running.
    Running,
    /// Results are available. Those of a query may be unbounded.
    Finished,
    /// The statement was cancelled.
    Canceled,
    /// The statement was closed.
    Closed,
    /// The statement failed. Fetching its results returns the error.
    Error,
    /// The statement timed out.
    Timeout,
}

impl SqlGateway {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// The HTTP client cannot be created.
    pub fn new(address: Address) -> Result<Self, FlinkError> {
        let http = Http::new(address, "Flink SQL Gateway")?;
        Ok(Self { http })
    }

    /// The gateway's address.
    pub fn address(&self) -> &Address {
        &self.http.address
    }

    /// The gateway's version of Flink, such as 1.20.3.
    ///
    /// # Errors
    /// The server is unreachable, or is not a gateway.
    #[boxed]
    pub async fn version(&self) -> Result<String, FlinkError> {
        let response = self.http.get::<Value>(&[VERSION, "info"]).await;
        let response = response.map_err(|error| self.http.foreign_if_unknown(error))?;
        let version = response["version"].as_str();
        let version = version.ok_or_else(|| {
            self.http
                .foreign("the response contains no Flink version".to_owned())
        })?;
        Ok(version.to_owned())
    }

    /// Opens a session. `properties` are Flink's settings for what runs in it.
    ///
    /// # Errors
    /// The gateway is unreachable.
    #[boxed]
    pub async fn open(&self, properties: &BTreeMap<String, String>) -> Result<Session, FlinkError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Opened {
            session_handle: String,
        }
        let body = json!({"properties": properties});
        let opened: Opened = self.http.post(&[VERSION, "sessions"], body).await?;
        Ok(Session {
            http: self.http.clone(),
            handle: opened.session_handle,
        })
    }
}

impl Session {
    /// Submits a statement, which must not end in a semicolon.
    ///
    /// # Errors
    /// The gateway is unreachable, or the session has expired.
    #[boxed]
    pub async fn submit(&self, statement: &str) -> Result<Operation, FlinkError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Submitted {
            operation_handle: String,
        }
        let path = [VERSION, "sessions", &self.handle, "statements"];
        let submitted: Submitted = self
            .http
            .post(&path, json!({"statement": statement}))
            .await?;
        Ok(Operation {
            http: self.http.clone(),
            session: self.handle.clone(),
            handle: submitted.operation_handle,
        })
    }

    /// Runs a statement and returns the first page of its results. For an `INSERT`, the page has the ID of the job,
    /// which continues to run. The caller must apply its own timeout.
    ///
    /// # Errors
    /// The statement is wrong, or the gateway is unreachable.
    #[boxed]
    pub async fn run(&self, statement: &str) -> Result<Page, FlinkError> {
        let operation = self.submit(statement).await?;
        operation.finished().await?;
        operation.page(0).await
    }

    /// Sends a heartbeat, so that the session does not expire.
    ///
    /// # Errors
    /// The gateway is unreachable, or the session has expired.
    #[boxed]
    pub async fn touch(&self) -> Result<(), FlinkError> {
        let path = [VERSION, "sessions", &self.handle, "heartbeat"];
        self.http.post::<Value>(&path, json!({})).await.map(drop)
    }

    /// Closes the session and its queries. Jobs that write to a table continue.
    ///
    /// # Errors
    /// The gateway is unreachable.
    #[boxed]
    pub async fn close(&self) -> Result<(), FlinkError> {
        let path = [VERSION, "sessions", &self.handle];
        let url = self.http.address.join(&path, &[]);
        let closed = self
            .http
            .request(Method::DELETE, url, Body::None, REQUEST_TIMEOUT)
            .await;
        closed.map(drop)
    }
}

impl Operation {
    fn path<'a>(&'a self, last: &'a [&'a str]) -> Vec<&'a str> {
        let operation = [
            VERSION,
            "sessions",
            &self.session,
            "operations",
            &self.handle,
        ];
        [&operation[..], last].concat()
    }

    /// Fetches the statement's state.
    ///
    /// # Errors
    /// The gateway is unreachable, or no longer knows the operation.
    #[boxed]
    pub async fn state(&self) -> Result<OperationState, FlinkError> {
        #[derive(Deserialize)]
        struct Status {
            status: OperationState,
        }
        let status: Status = self.http.get(&self.path(&["status"])).await?;
        Ok(status.status)
    }

    /// Waits until the statement has results or has failed.
    ///
    /// # Errors
    /// As [`Operation::state`].
    #[boxed]
    pub async fn finished(&self) -> Result<OperationState, FlinkError> {
        let mut backoff = POLL_BACKOFF;
        loop {
            match self.state().await? {
                OperationState::Initialized | OperationState::Pending | OperationState::Running => {
                    sleep(backoff.next_delay()).await
                }
                state => return Ok(state),
            }
        }
    }

    /// Fetches a page of results, numbered from 0. A page can be re-read until the next one is fetched.
    ///
    /// # Errors
    /// The statement failed, or the gateway is unreachable.
    #[boxed]
    pub async fn page(&self, number: u64) -> Result<Page, FlinkError> {
        let number = number.to_string();
        let path = ["result", &number];
        let url = self
            .http
            .address
            .join(&self.path(&path), &[("rowFormat", "JSON")]);
        let response = self
            .http
            .read(Method::GET, url, Body::None, REQUEST_TIMEOUT)
            .await?;
        Ok(results::page(response))
    }

    /// Closes the operation, which also ends a query's job.
    ///
    /// # Errors
    /// The gateway is unreachable.
    #[boxed]
    pub async fn close(&self) -> Result<(), FlinkError> {
        let url = self.http.address.join(&self.path(&["close"]), &[]);
        let closed = self
            .http
            .request(Method::DELETE, url, Body::None, REQUEST_TIMEOUT)
            .await;
        closed.map(drop)
    }
}
