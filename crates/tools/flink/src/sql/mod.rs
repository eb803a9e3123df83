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
use crate::limits::{CALL_MAX, POLL_BACKOFF};

/// The oldest version that writes rows as JSON, which Flink has since 1.17.
const VERSION: &str = "v2";

/// A SQL gateway of Flink.
#[derive(Clone, Debug)]
pub struct SqlGateway {
    http: Http,
}

/// A session at a gateway: its settings, tables and views. The gateway forgets it after ten minutes in which nobody asks.
#[derive(Clone, Debug)]
pub struct Session {
    http: Http,
    handle: String,
}

/// A statement that was given to a gateway.
#[derive(Clone, Debug)]
pub struct Operation {
    http: Http,
    session: String,
    handle: String,
}

/// How far a statement is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum OperationState {
    /// It was taken.
    Initialized,
    /// It waits for its turn.
    Pending,
    /// It is being run.
    Running,
    /// It has results: those of a query may go on without end.
    Finished,
    /// Somebody has cancelled it.
    Canceled,
    /// Somebody has closed it.
    Closed,
    /// It failed. Its results say why.
    Error,
    /// It took longer than it was given.
    Timeout,
}

impl SqlGateway {
    /// The one at an address. Nothing is asked yet.
    ///
    /// # Errors
    /// This process can speak to nobody.
    pub fn new(address: Address) -> Result<Self, FlinkError> {
        let http = Http::new(address, "Flink SQL Gateway")?;
        Ok(Self { http })
    }

    /// Where it is.
    pub fn address(&self) -> &Address {
        &self.http.address
    }

    /// The gateway's version of Flink, such as 1.20.3.
    ///
    /// # Errors
    /// It does not answer, or is no gateway.
    #[boxed]
    pub async fn version(&self) -> Result<String, FlinkError> {
        let answer = self.http.get::<Value>(&[VERSION, "info"]).await;
        let answer = answer.map_err(|error| self.http.foreign_if_unknown(error))?;
        let version = answer["version"].as_str();
        let version = version.ok_or_else(|| {
            self.http
                .foreign("the response contains no Flink version".to_owned())
        })?;
        Ok(version.to_owned())
    }

    /// Opens a session. `properties` are Flink's settings for what runs in it.
    ///
    /// # Errors
    /// The gateway does not answer.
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
    /// Gives a statement to the gateway, without the semicolon at its end.
    ///
    /// # Errors
    /// The gateway does not answer, or has forgotten the session.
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

    /// Runs a statement, and answers the first page of its results when there is one. That of an `INSERT` has the job's id: the job
    /// goes on. Who must not wait without end puts a time on it.
    ///
    /// # Errors
    /// The statement is wrong, or the gateway does not answer.
    #[boxed]
    pub async fn run(&self, statement: &str) -> Result<Page, FlinkError> {
        let operation = self.submit(statement).await?;
        operation.finished().await?;
        operation.page(0).await
    }

    /// Keeps the gateway from forgetting the session.
    ///
    /// # Errors
    /// It has, or does not answer.
    #[boxed]
    pub async fn touch(&self) -> Result<(), FlinkError> {
        let path = [VERSION, "sessions", &self.handle, "heartbeat"];
        self.http.post::<Value>(&path, json!({})).await.map(drop)
    }

    /// Closes the session. Queries end with it; jobs that write into a table go on.
    ///
    /// # Errors
    /// The gateway does not answer.
    #[boxed]
    pub async fn close(&self) -> Result<(), FlinkError> {
        let path = [VERSION, "sessions", &self.handle];
        let url = self.http.address.join(&path, &[]);
        let closed = self
            .http
            .ask(Method::DELETE, url, Body::None, CALL_MAX)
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

    /// How far it is.
    ///
    /// # Errors
    /// The gateway does not answer, or has forgotten it.
    #[boxed]
    pub async fn state(&self) -> Result<OperationState, FlinkError> {
        #[derive(Deserialize)]
        struct Status {
            status: OperationState,
        }
        let status: Status = self.http.get(&self.path(&["status"])).await?;
        Ok(status.status)
    }

    /// Waits until there are results, or there is a reason why there are none.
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

    /// A page of the results, from number 0. The same one can be read again until the next one was.
    ///
    /// # Errors
    /// The statement failed, or the gateway does not answer.
    #[boxed]
    pub async fn page(&self, number: u64) -> Result<Page, FlinkError> {
        let number = number.to_string();
        let path = ["result", &number];
        let url = self
            .http
            .address
            .join(&self.path(&path), &[("rowFormat", "JSON")]);
        let answer = self
            .http
            .read(Method::GET, url, Body::None, CALL_MAX)
            .await?;
        Ok(results::page(answer))
    }

    /// Ends it, and the job of a query with it.
    ///
    /// # Errors
    /// The gateway does not answer.
    #[boxed]
    pub async fn close(&self) -> Result<(), FlinkError> {
        let url = self.http.address.join(&self.path(&["close"]), &[]);
        let closed = self
            .http
            .ask(Method::DELETE, url, Body::None, CALL_MAX)
            .await;
        closed.map(drop)
    }
}
