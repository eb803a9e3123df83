//! A bidirectional stream of jobs and outcomes for all processes of a supervisor. Losing it fails their jobs promptly.
//!
//! The node closes it when the caller's permission is revoked, and after [`STREAM_LIFETIME_MAX`]; the supervisor then
//! reconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::BytesMut;
use futures::StreamExt as _;
use futures::future::{AbortHandle, Abortable, Aborted, BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use levada_broker::Broker;
use levada_capacity::{FairSemaphore, Permit, Work};
use levada_host::limits::SMALL_BYTES_MAX;
use levada_host::web::response::{self, FrameSender, Frames};
use levada_host::{Failure, Host};
use levada_wire::AwsError;
use levada_wire::lambda::exchange::{Assignment, ProcessReport, Reader, write};
use tokio::sync::watch;
use tokio::time::{Instant, interval, sleep, sleep_until};

use super::process_config::{ConfigTags, WorkerKind};
use crate::actions::call::Call;
use crate::actions::supervisor::{authorize_polling, until_revoked};
use crate::dispatch::dispatcher::{Dispatcher, report_processes};
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Completion, Intent, Job, Poll};
use crate::format::millis;
use crate::limits::WORKER_HEARTBEAT_INTERVAL;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::shapes::ServeFunctionRequest;

/// Maximum number of messages that are queued for sending to the supervisor.
const SEND_QUEUE_MAX: usize = 64;
/// How long a send may block before the stream is closed because the supervisor has stopped reading.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// How long the supervisor may send nothing before the stream is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const STREAM_LIFETIME_MAX: Duration = Duration::from_secs(10 * 60);
/// Maximum processes of one supervisor.
const PROCESSES_MAX: usize = 1_000;
/// Maximum number of polls in flight, including aborted polls whose futures have not been removed yet.
const POLLS_MAX: usize = 4 * PROCESSES_MAX;
/// A poll that returns empty sooner than this is repeated after a delay, to avoid a busy loop.
const EMPTY_POLL_TIME_MIN: Duration = Duration::from_secs(1);
const EMPTY_POLL_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The result of one process's poll.
enum PollResult {
    Job {
        process: u32,
        job: Box<Job>,
        is_confirmed: bool,
    },
    Left(u32),
    Resumed,
    /// The owner is unavailable or the function was deleted. The supervisor gets the error when it reconnects.
    Failed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClosedBy {
    Node,
    /// The supervisor closed the stream or violated the protocol, or the network failed.
    Supervisor,
}

type Polls = FuturesUnordered<Abortable<BoxFuture<'static, PollResult>>>;

/// A supervisor's connection for one function.
struct Session {
    dispatcher: Dispatcher,
    host: Weak<Host>,
    broker: Broker,
    key: ResourceKey,
    /// The worker group: the version or alias that the supervisor serves, `HOSTED_GROUP` for a function host, or empty
    /// for the shared group.
    group: String,
    /// The supervisor's id.
    name: String,
    connection: u64,
}

/// Opens the stream. A rejected request leaves `body` in place.
pub(crate) async fn open(
    call: &Call<'_>,
    input: ServeFunctionRequest,
    body: &mut Option<Incoming>,
) -> Result<Frames, Failure> {
    let (target, group) = authorize_polling(call, &input).await?;
    let kind = WorkerKind::for_group(&group);
    let session = Session {
        dispatcher: call.dispatcher.clone(),
        host: call.host.handle(),
        broker: call.broker.clone(),
        key: target.key.clone(),
        group,
        name: input.worker,
        connection: rand::random::<u64>().max(1),
    };
    let body = body.take().ok_or_else(AwsError::internal_failure)?;
    let (outgoing, frames) = response::frames(SEND_QUEUE_MAX);
    let exchange = Exchange {
        session: Arc::new(session),
        draining: call.host.process.watch_draining(),
        memory: call.broker.memory().work(Work::Bodies).clone(),
        account: call.caller.account,
        outgoing,
        processes: BTreeMap::new(),
        busy: BTreeSet::new(),
        hosted_processes: watch::Sender::new(0),
    };
    tokio::spawn(exchange.run(body, until_revoked(call, target, kind)));
    Ok(frames)
}

struct Exchange {
    session: Arc<Session>,
    draining: watch::Receiver<bool>,
    memory: FairSemaphore,
    account: levada_types::AccountId,
    outgoing: FrameSender,
    /// The last poll of each connected process.
    processes: BTreeMap<u32, AbortHandle>,
    /// The processes that are running a job.
    busy: BTreeSet<u32>,
    hosted_processes: watch::Sender<u32>,
}

async fn wait_for_drain(draining: &mut watch::Receiver<bool>) {
    // Cannot fail: the watch sender is never dropped while the node runs.
    let _ = draining.wait_for(|draining| *draining).await;
}

impl Exchange {
    async fn run(mut self, body: Incoming, revoked: BoxFuture<'static, Failure>) {
        tokio::spawn(
            Arc::clone(&self.session).forward_process_counts(self.hosted_processes.subscribe()),
        );
        let end = tokio::select! {
            end = self.relay(body) => end,
            // Permission was revoked. The supervisor receives the error when it reconnects.
            _ = revoked => ClosedBy::Node,
        };
        let Self {
            session,
            processes,
            outgoing,
            ..
        } = self;
        drop(outgoing);
        if end == ClosedBy::Supervisor {
            let lost = processes
                .keys()
                .map(|process| session.report(*process, Intent::Disconnect));
            join_all(lost).await;
        }
    }

    async fn relay(&mut self, mut body: Incoming) -> ClosedBy {
        let mut polls = Polls::new();
        let mut tags = ConfigTags::default();
        let (mut reader, mut permit) = (Reader::default(), None);
        let mut heartbeats = interval(HEARTBEAT_INTERVAL);
        let session = Arc::clone(&self.session);
        let (mut report_times, mut reports) =
            (interval(WORKER_HEARTBEAT_INTERVAL), FuturesUnordered::new());

        let mut draining = self.draining.clone();
        let (until, mut last_seen) = (Instant::now() + STREAM_LIFETIME_MAX, Instant::now());
        loop {
            tokio::select! {
                frame = body.frame() => {
                    let Some(Ok(frame)) = frame else {
                        return ClosedBy::Supervisor;
                    };
                    last_seen = Instant::now();
                    if let Ok(data) = frame.into_data() {
                        reader.push(&data);
                    }
                    loop {
                        match reader.message::<ProcessReport>() {
                            Ok(Some(message)) => {
                                permit = None;
                                if !self.handle(message, &polls) {
                                    return ClosedBy::Supervisor;
                                }
                            }
                            Ok(None) => break,
                            Err(_) => return ClosedBy::Supervisor,
                        }
                    }
                    if permit.is_none() {
                        permit = self.reserve_memory(reader.length()).await;
                    }
                }
                Some(result) = polls.next(), if !polls.is_empty() => {
                    let outgoing = match result {
                        Ok(PollResult::Job { process, job, is_confirmed }) => {
                            self.busy.insert(process);
                            self.session.assignment(process, *job, is_confirmed, &mut tags)
                        }
                        Ok(PollResult::Left(process)) => Assignment { process, has_left: true, ..Assignment::default() },
                        Ok(PollResult::Resumed) | Err(Aborted) => continue,
                        Ok(PollResult::Failed) => return ClosedBy::Node,
                    };
                    if !self.send(&outgoing).await {
                        return ClosedBy::Supervisor;
                    }
                }
                _ = report_times.tick() => {
                    // Replace the heartbeats that are still pending because the owner is unreachable.
                    reports = self.busy.iter().map(|process| session.report(*process, Intent::Heartbeat)).collect();
                }
                Some(()) = reports.next() => {}
                _ = heartbeats.tick() => {
                    if last_seen.elapsed() > IDLE_TIMEOUT || !self.send(&Assignment::default()).await {
                        return ClosedBy::Supervisor;
                    }
                }
                () = wait_for_drain(&mut draining) => return ClosedBy::Node,
                () = sleep_until(until) => return ClosedBy::Node,
            }
        }
    }

    /// Reserves memory for a large message before it is read.
    async fn reserve_memory(&self, bytes: Option<usize>) -> Option<Permit> {
        let bytes = bytes.filter(|bytes| *bytes > SMALL_BYTES_MAX)?;
        Some(self.memory.acquire(self.account, bytes).await)
    }

    /// Starts a poll for a supervisor's message. Returns false if a limit is exceeded.
    fn handle(&mut self, message: ProcessReport, polls: &Polls) -> bool {
        let process = message.process;
        if process == 0 {
            // Forward every report that renews or changes the process count. A repeated count of 0 needs no renewal.
            self.hosted_processes.send_if_modified(|count| {
                std::mem::replace(count, message.hosted_processes) > 0 || *count > 0
            });
            return true;
        }
        if let Some(before) = self.processes.remove(&process) {
            before.abort();
        }
        let intent = match message {
            ProcessReport {
                is_leaving: true, ..
            } => Intent::Leave,
            ProcessReport { is_busy: true, .. } => Intent::Resume,
            _ => Intent::Work,
        };
        if intent == Intent::Resume {
            self.busy.insert(process);
        } else {
            self.busy.remove(&process);
        }
        let completion = (!message.id.is_empty()).then(|| Completion {
            id: message.id,
            outcome: Outcome {
                is_error: message.is_error,
                payload: message.payload,
                log: STANDARD.encode(&message.log),
            },
        });
        let (handle, registration) = AbortHandle::new_pair();
        let polling = Arc::clone(&self.session).poll_owner(process, completion, intent);
        polls.push(Abortable::new(Box::pin(polling), registration));
        if intent != Intent::Leave {
            self.processes.insert(process, handle);
        }
        self.processes.len() <= PROCESSES_MAX && polls.len() <= POLLS_MAX
    }

    /// Sends a message to the supervisor. Returns false if the supervisor has stopped reading.
    async fn send(&self, outgoing: &Assignment) -> bool {
        let mut bytes = BytesMut::new();
        write(outgoing, &mut bytes);
        let frames = &self.outgoing.frames;
        let sent = frames.send_timeout(bytes.freeze(), SEND_TIMEOUT);
        sent.await.is_ok()
    }
}

impl Session {
    fn poll(&self, process: u32, completion: Option<Completion>, intent: Intent) -> Poll {
        Poll {
            worker: format!("{}-{process}", self.name),
            group: self.group.clone(),
            connection: self.connection,
            completion,
            intent,
        }
    }

    /// Forwards a function host's process counts to the function's owner. Clears the count when the connection ends.
    async fn forward_process_counts(self: Arc<Self>, mut counts: watch::Receiver<u32>) {
        let mut count = 0;
        while counts.changed().await.is_ok() {
            count = *counts.borrow_and_update();
            report_processes(&self.broker, &self.key, self.connection, count).await;
        }
        if count > 0 {
            report_processes(&self.broker, &self.key, self.connection, 0).await;
        }
    }

    /// Sends a process's state to the owner. If this fails, the owner notices the missing heartbeats.
    async fn report(&self, process: u32, intent: Intent) {
        let _ = self
            .dispatcher
            .poll(&self.key, self.poll(process, None, intent))
            .await;
    }

    /// Polls the function's owner until there is a result to send to the supervisor.
    async fn poll_owner(
        self: Arc<Self>,
        process: u32,
        completion: Option<Completion>,
        intent: Intent,
    ) -> PollResult {
        let mut poll = self.poll(process, completion, intent);
        loop {
            if !Function::exists(&self.broker, &self.key) {
                return PollResult::Failed;
            }
            let since = Instant::now();
            let Ok(found) = self.dispatcher.poll(&self.key, poll).await else {
                return PollResult::Failed;
            };
            match (found, intent) {
                (_, Intent::Leave) => return PollResult::Left(process),
                (_, Intent::Resume | Intent::Disconnect | Intent::Heartbeat) => {
                    return PollResult::Resumed;
                }
                (Some(job), Intent::Work) => {
                    return PollResult::Job {
                        process,
                        job: Box::new(job),
                        is_confirmed: self.dispatcher.confirm_config(&self.group).await,
                    };
                }
                (None, Intent::Work) => {}
            }
            if since.elapsed() < EMPTY_POLL_TIME_MIN {
                sleep(EMPTY_POLL_RETRY_DELAY).await;
            }
            poll = self.poll(process, None, intent);
        }
    }

    fn assignment(
        &self,
        process: u32,
        job: Job,
        is_confirmed: bool,
        tags: &mut ConfigTags,
    ) -> Assignment {
        let kind = WorkerKind::for_group(&self.group);
        let tag = self
            .host
            .upgrade()
            .map(|host| tags.tag_for(&host, &self.key, &job, kind, is_confirmed));
        Assignment {
            config_tag: tag.unwrap_or_default(),
            process,
            function_arn: job.arn(&self.key),
            id: job.id,
            timeout_ms: millis(job.timeout),
            client_context: job.client_context,
            trace: job.trace,
            event: job.event,
            has_left: false,
        }
    }
}
