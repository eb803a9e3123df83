//! Polls for one hosted function's invocations and runs them. Every invocation gets a result, even if its function cannot start.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http::HeaderValue;
use levada_types::{Backoff, hex};
use levada_wire::lambda::{COLD_START_MAX, LATEST};
use serde::Deserialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::deployment::{Deployment, Deployments};
use super::error::StartError;
use super::machine::Machine;
use super::pool::{Instance, Pool};
use crate::child::Invoked;
use crate::function::log_stream_name;
use crate::limits::{
    EMPTY_WAIT_MIN, LEAVE_MAX, LOG_FLUSH_MAX, LOG_TAIL_BYTES, REQUEST_TIMEOUT, RETRY_DELAY_MAX,
    RETRY_DELAY_MIN,
};
use crate::log_shipper::{LogShipper, LogStream};
use crate::node::channel::NodeChannel;
use crate::node::exchange::Exchange;
use crate::node::requests::{self, Done, Event};

/// A function in the response of `ListHostedFunctions`.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Listed {
    /// Distinguishes a recreated function.
    created_ms: u64,
    region: String,
    pub(super) name: String,
}

pub(super) struct Worker {
    deployments: Arc<Deployments>,
    pool: Arc<Pool>,
    /// Receives the errors of invocations that got no process.
    error_log: LogStream,
    stop: CancellationToken,
}

impl Worker {
    pub(super) fn new(
        machine: &Arc<Machine>,
        pool: &Arc<Pool>,
        function: &Listed,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let deployments = Arc::new(Deployments::new(machine, &function.region, &function.name));
        let error_log = deployments.logs.stream(&log_stream_name(LATEST), LATEST);
        Arc::new(Self {
            deployments,
            pool: Arc::clone(pool),
            error_log,
            stop,
        })
    }

    /// Runs until it is stopped and its invocations have finished.
    pub(super) async fn run(self: Arc<Self>, preloads: bool) {
        let Deployments {
            machine,
            nodes,
            served,
            logs,
            ..
        } = &*self.deployments;
        let shipper = LogShipper::start(
            Arc::clone(logs),
            self.deployments.line(),
            Arc::clone(served),
            machine.output.clone(),
        );
        let id = hex(&rand::random::<[u8; 16]>());
        // Hexadecimal digits are always valid.
        let header = |text: &str| {
            HeaderValue::from_bytes(text.as_bytes()).unwrap_or(HeaderValue::from_static("-"))
        };
        let exchange = Exchange::new();
        let connecting =
            Arc::clone(&exchange).run(Arc::clone(nodes), requests::exchange(served, &header(&id)));
        let _connection = AbortOnDropHandle::new(tokio::spawn(connecting));

        let mut slots = JoinSet::new();
        for slot in (1..).take(machine.config.concurrency) {
            slots.spawn(Arc::clone(&self).poll(NodeChannel {
                slot,
                exchange: Arc::clone(&exchange),
                line: self.deployments.line(),
                served: Arc::clone(served),
                worker: header(&format!("{id}-{slot}")),
            }));
        }
        tokio::select! {
            _ = slots.join_all() => {}
            never = self.maintain(preloads) => match never {},
        }
        self.deployments.evict(Duration::ZERO);
        // A deleted function's logs get more time, because they delay no shutdown.
        let is_stopping = machine.is_stopping.load(Ordering::Relaxed);
        shipper
            .finish(if is_stopping {
                LOG_FLUSH_MAX
            } else {
                REQUEST_TIMEOUT
            })
            .await;
    }

    async fn maintain(&self, preloads: bool) -> Infallible {
        if preloads {
            // The first invocation reports any error.
            let _ = Arc::clone(&self.deployments)
                .load(LATEST.to_owned(), String::new())
                .await;
        }
        let interval = self.deployments.machine.config.recycle_after;
        loop {
            sleep(interval).await;
            // A deployment that is in use is replaced after one interval.
            self.deployments.evict(2 * interval);
        }
    }

    /// Runs one invocation at a time. Each request carries the previous result.
    async fn poll(self: Arc<Self>, mut channel: NodeChannel) {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let mut done = None;
        loop {
            let since = Instant::now();
            let Some(polled) = self
                .stop
                .run_until_cancelled(channel.next(done.as_ref()))
                .await
            else {
                break;
            };
            done = match polled {
                Ok(Some(event)) => Some(self.invoke(event, &channel.exchange).await),
                Err(error) if error.status() != Some(404) => {
                    self.deployments
                        .machine
                        .output
                        .print_failure(&error.to_string());
                    None
                }
                // The worker of a deleted function is about to be stopped.
                _ => None,
            };
            if done.is_some() || since.elapsed() > EMPTY_WAIT_MIN {
                backoff.reset();
            } else {
                self.stop
                    .run_until_cancelled(sleep(backoff.next_jittered(rand::random())))
                    .await;
            }
        }
        // If the result is lost, the invocation fails and its event is retried.
        let _ = timeout(LEAVE_MAX, channel.leave(done.as_ref())).await;
    }

    async fn invoke(&self, mut event: Event, exchange: &Arc<Exchange>) -> Done {
        let start_deadline = Instant::now() + COLD_START_MAX;
        let error = loop {
            let mut instance = match timeout_at(start_deadline, self.acquire(&event)).await {
                Ok(Ok(instance)) => instance,
                Ok(Err(error)) => break error,
                Err(_) => {
                    let message = "The function did not start in time. Either a download is still running, or the function host has reached --max-processes.";
                    break StartError::new("Sandbox.Timedout", message.to_owned());
                }
            };
            instance
                .counted
                .get_or_insert_with(|| exchange.count_process());
            event.deadline = Instant::now() + event.timeout;
            match instance.child.invoke(event).await {
                Invoked::Done(done, ending) => {
                    if ending.is_none() {
                        self.pool.release(instance);
                    }
                    return done;
                }
                // A process that exited while it was idle is replaced.
                Invoked::NotDelivered(unseen, ending) => {
                    event = unseen;
                    if instance.idle_since.is_none() {
                        break ending.into();
                    }
                }
            }
        };
        self.fail(event, error)
    }

    async fn acquire(&self, event: &Event) -> Result<Instance, StartError> {
        let (version, digest) = event.config_tag.split_once(':').unwrap_or((LATEST, ""));
        let mut deployment = self.deployment(version, digest).await?;
        if deployment.retire_if_changed().await {
            deployment = self.deployment(version, digest).await?;
        }
        self.pool
            .acquire(deployment, &self.deployments.machine.workspace)
            .await
    }

    async fn deployment(&self, version: &str, digest: &str) -> Result<Arc<Deployment>, StartError> {
        if let Some(deployment) = self.deployments.cached(digest) {
            return Ok(deployment);
        }
        // Spawned, so that a slow download continues after this invocation has timed out.
        let loading = Arc::clone(&self.deployments).load(version.to_owned(), digest.to_owned());
        tokio::spawn(loading).await.map_err(io::Error::from)?
    }

    fn fail(&self, event: Event, error: StartError) -> Done {
        let body = error.payload();
        let StartError {
            kind, message, log, ..
        } = error;
        let log = log.unwrap_or_else(|| {
            let line = format!("[ERROR] {kind}: {message}");
            self.deployments
                .machine
                .output
                .print_failure(&format!("{}: {message}", self.deployments.served.name));
            self.error_log.push(line.as_bytes(), false);
            line.bytes()
                .take(LOG_TAIL_BYTES - 1)
                .chain(*b"\n")
                .collect()
        });
        Done {
            id: event.id,
            is_error: true,
            body,
            log,
        }
    }
}
