//! One child: its process, Runtime API port, log and memory. It runs one invocation at a time.

use std::collections::VecDeque;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::{HeaderName, StatusCode};
use serde_json::{Value, json};
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use crate::api::{self, Api, FunctionResult, Reply, RuntimeRequest};
use crate::function::{Function, log_stream_name};
use crate::host::sandbox::Sandbox;
use crate::limits::{
    CHILD_END_MAX, INTERPRETER_ALLOWANCE_MB, RESPONSE_BYTES_MAX, SLOW_START_WARNING_DELAY,
};
use crate::log::Log;
use crate::memory::MemoryWatch;
use crate::node::requests::{Done, Event};
use crate::output::format_timestamp;
use crate::process::{Process, describe_exit};

/// Why a child ended.
#[derive(Debug, Error)]
pub enum Ending {
    /// The runtime client reported an initialization error.
    #[error("the function cannot start: {kind}: {message}")]
    Init {
        /// Such as `Runtime.ImportModuleError`.
        kind: String,
        /// The error message.
        message: String,
        /// The whole error, with its stack trace.
        payload: Bytes,
    },
    /// The process exited before it requested an event.
    #[error(
        "the function's process exited before requesting an event ({words}); check that the \
         command starts a Lambda runtime client, as in `python3 -m awslambdaric app.handler`",
        words = describe_exit(*.0)
    )]
    Early(ExitStatus),
    /// The process exited after initialization.
    #[error("{words}", words = describe_exit(*.0))]
    Exit(ExitStatus),
    /// The process exceeded its memory limit.
    #[error(
        "the function's process was killed: it used {peak_mb} MB of memory, and the limit is \
         {memory_mb} MB (raise it with --memory or MemorySize)"
    )]
    Memory {
        /// The peak memory use.
        peak_mb: u64,
        /// The memory limit.
        memory_mb: u64,
    },
    /// An invocation timed out.
    #[error(
        "the function's process was killed: an invocation exceeded the timeout (raise it with \
         --timeout)"
    )]
    Timeout,
    /// It was stopped because the next event needs other settings.
    #[error("the function's configuration changed")]
    Reconfigured,
    /// The settings for the next event could not be fetched.
    #[error("failed to fetch the function's configuration: {0}")]
    Unconfigured(String),
    /// The system could not start it.
    #[error("failed to start the function's command: {0}")]
    Start(#[from] std::io::Error),
}

impl Ending {
    /// Whether the process was killed externally, such as by the OOM killer, so that the command may be correct.
    pub(crate) fn is_from_outside(&self) -> bool {
        matches!(self, Self::Early(status) if status.signal().is_some())
    }
}

/// The next event in a child's life.
enum ChildEvent {
    RuntimeRequest(RuntimeRequest),
    Ended(Ending),
}

/// The outcome of an invocation.
pub(crate) enum Invoked {
    /// The invocation has a result. The child may have ended too.
    Done(Done, Option<Ending>),
    /// The child ended before it received the event.
    NotDelivered(Event, Ending),
}

/// A running child.
pub(crate) struct Child {
    function: Arc<Function>,
    process: Process,
    api: Api,
    log: Log,
    memory: Arc<MemoryWatch>,
    /// The child's pending requests for an event. Most clients have one; multi-process clients have several.
    waiting: VecDeque<oneshot::Sender<Reply>>,
    started: Instant,
    /// The initialization time, until an invocation's report has included it.
    start_took: Option<Duration>,
}

impl Child {
    /// Starts a child in a slot.
    pub(crate) async fn start(function: Arc<Function>, slot: usize) -> Result<Self, Ending> {
        let api = Api::open().await?;
        let (stream, task_root) = (
            log_stream_name(&function.version),
            function.task_root.as_deref(),
        );
        let variables = function.variables(api.address(), &stream);
        let (process, pipe) = match &function.sandbox {
            Some(sandbox) => {
                let home = function
                    .home
                    .as_deref()
                    .ok_or(std::io::Error::from(std::io::ErrorKind::NotFound))?;
                Process::start(
                    &sandbox.wrap(&function.command, &variables, home)?,
                    [],
                    Some(home),
                )?
            }
            None => Process::start(&function.command, variables, task_root)?,
        };
        let allowance_mb = task_root.map_or(0, |_| INTERPRETER_ALLOWANCE_MB);
        let memory = function
            .memory
            .watch(process.group(), function.memory_mb + allowance_mb);
        let logs = function.logs.as_ref();
        let stream = logs.map(|logs| logs.stream(&stream, &function.version));
        Ok(Self {
            log: Log::new(pipe, function.output.clone(), slot, stream),
            function,
            process,
            api,
            memory,
            waiting: VecDeque::new(),
            started: Instant::now(),
            start_took: None,
        })
    }

    pub(crate) const fn log(&mut self) -> &mut Log {
        &mut self.log
    }

    /// Waits until the child requests its first event.
    pub(crate) async fn ready(&mut self) -> Result<(), Ending> {
        self.memory.start_invocation();
        let mut is_reported = false;
        let mut init_error = None;
        while self.waiting.is_empty() {
            let turn = match timeout(SLOW_START_WARNING_DELAY, self.next_child_event()).await {
                Ok(turn) => turn,
                Err(_) => {
                    if !is_reported {
                        self.log.write_line(
                            "the function has not requested an event yet; either it is slow to \
                             initialize, or the command does not start a Lambda runtime client",
                        );
                    }
                    is_reported = true;
                    continue;
                }
            };
            match turn {
                ChildEvent::RuntimeRequest(RuntimeRequest::InitError(body)) => {
                    init_error = Some(body)
                }
                ChildEvent::RuntimeRequest(request) => self.idle(request),
                ChildEvent::Ended(ending) => {
                    while let Some(request) = self.api.rest().await {
                        if let RuntimeRequest::InitError(body) = request {
                            init_error = Some(body);
                        }
                    }
                    return Err(match (init_error, ending) {
                        (Some(body), _) => init(body),
                        (None, Ending::Exit(status)) => Ending::Early(status),
                        (None, ending) => ending,
                    });
                }
            }
        }
        self.start_took = Some(self.started.elapsed());
        self.memory.sample_once();
        self.memory.end();
        Ok(())
    }

    /// Waits until an idle child ends.
    pub(crate) async fn ended(&mut self) -> Ending {
        loop {
            match self.next_child_event().await {
                ChildEvent::RuntimeRequest(request) => self.idle(request),
                ChildEvent::Ended(ending) => return ending,
            }
        }
    }

    /// Runs an invocation.
    pub(crate) async fn invoke(&mut self, event: Event) -> Invoked {
        let header = event.id.clone();
        // Nodes generate alphanumeric IDs.
        let id = header.to_str().unwrap_or_default();
        let (started, deadline, timeout) = (Instant::now(), event.deadline, event.timeout);
        let start = format!("START RequestId: {id} Version: {}", self.function.version);
        if self.start_took.is_some() && self.function.task_root.is_some() {
            // A cold start's log tail includes the initialization.
            self.log.catch_up();
            self.log.note(&start);
        } else {
            self.log.start_invocation(&start);
        }
        self.memory.start_invocation();
        let mut event = Some(event);
        let (result, ending) = loop {
            self.deliver_event(&mut event);
            match timeout_at(deadline, self.next_child_event()).await {
                Ok(ChildEvent::RuntimeRequest(RuntimeRequest::Done {
                    id: of,
                    result,
                    reply,
                })) => {
                    if event.is_none() && of == id {
                        break (accept_result(result, reply), None);
                    }
                    // An error means that the client has disconnected.
                    let _ = reply.send(api::invalid_id());
                }
                Ok(ChildEvent::RuntimeRequest(request)) => self.idle(request),
                Ok(ChildEvent::Ended(ending)) => {
                    // The child ended after its last result, without receiving this event.
                    if let Some(event) = event {
                        return Invoked::NotDelivered(event, ending);
                    }
                    let result = self.last_result(id).await;
                    let result = result.unwrap_or_else(|| Err(exit_error(id, &ending)));
                    break (result, Some(ending));
                }
                Err(_) => {
                    self.process.kill();
                    let secs = timeout.as_secs_f64();
                    let said = format!("Task timed out after {secs:.2} seconds");
                    self.log.catch_up();
                    self.log.write_line(&format!(
                        "{} {id} {said}",
                        format_timestamp(SystemTime::now())
                    ));
                    let error = error(
                        "Sandbox.Timedout",
                        &format!("RequestId: {id} Error: {said}"),
                    );
                    break (Err(error), Some(Ending::Timeout));
                }
            }
        };
        self.memory.end();
        self.log.catch_up();
        if let Some(ending @ (Ending::Exit(_) | Ending::Memory { .. })) = &ending {
            self.log.note(&format!("RequestId: {id} Error: {ending}"));
        }
        let done = Done {
            is_error: result.is_err(),
            body: result.unwrap_or_else(|error| error),
            log: self.report(id, started.elapsed()),
            id: header.clone(),
        };
        Invoked::Done(done, ending)
    }

    /// Sends SIGTERM, and kills the process if it does not exit.
    pub(crate) async fn end(mut self) {
        self.process.terminate();
        // Dropping the child kills it.
        let _ = timeout(CHILD_END_MAX, self.ended()).await;
        self.log.catch_up();
    }

    async fn next_child_event(&mut self) -> ChildEvent {
        tokio::select! {
            biased;
            request = self.api.next_request() => ChildEvent::RuntimeRequest(request),
            status = self.process.ended() => {
                // The child's descendants would hold its connections open.
                self.process.kill();
                self.log.catch_up();
                let status = if self.function.sandbox.is_some() { status.map(Sandbox::function_status) } else { status };
                ChildEvent::Ended(status.map_or_else(Ending::Start, Ending::Exit))
            }
            () = self.memory.over() => {
                self.process.kill();
                ChildEvent::Ended(Ending::Memory {
                    peak_mb: self.memory.peak_mb(),
                    memory_mb: self.function.memory_mb,
                })
            }
            never = self.log.follow() => match never {},
        }
    }

    /// Handles a request while no invocation is in flight.
    fn idle(&mut self, request: RuntimeRequest) {
        match request {
            RuntimeRequest::Next(reply) => self.waiting.push_back(reply),
            RuntimeRequest::Done { reply, .. } => drop(reply.send(api::invalid_id())),
            RuntimeRequest::InitError(_) => {}
        }
    }

    /// Delivers the event to a waiting request. Leaves it in `event` if there is none.
    fn deliver_event(&mut self, event: &mut Option<Event>) {
        while let Some(given) = event.take() {
            let Some(waiting) = self.waiting.pop_front() else {
                *event = Some(given);
                return;
            };
            // The request's connection has closed meanwhile.
            if waiting.is_closed() {
                *event = Some(given);
            } else {
                drop(waiting.send(event_reply(given)));
            }
        }
    }

    /// The result that a child sent just before it ended, if any.
    async fn last_result(&mut self, id: &str) -> Option<Result<Bytes, Bytes>> {
        self.waiting.clear();
        while let Some(request) = self.api.rest().await {
            if let RuntimeRequest::Done {
                id: of,
                result,
                reply,
            } = request
                && of == id
            {
                return Some(accept_result(result, reply));
            }
        }
        None
    }

    /// Ends the log of an invocation as AWS does.
    fn report(&mut self, id: &str, took: Duration) -> Vec<u8> {
        let ms = took.as_secs_f64() * 1_000.0;
        let start = self.start_took.take().map(|took| {
            let ms = took.as_secs_f64() * 1_000.0;
            format!("Init Duration: {ms:.2} ms\t")
        });
        self.log.note(&format!("END RequestId: {id}"));
        self.log.note(&format!(
            "REPORT RequestId: {id}\tDuration: {ms:.2} ms\tBilled Duration: {:.0} ms\tMemory Size: {} MB\tMax Memory Used: {} MB\t{}",
            ms.ceil(),
            self.function.memory_mb,
            self.memory.peak_mb(),
            start.unwrap_or_default(),
        ));
        self.log.tail()
    }
}

/// Parses a runtime client's initialization error.
fn init(payload: Bytes) -> Ending {
    let said = serde_json::from_slice::<Value>(&payload).unwrap_or_default();
    let text = |key: &str| said[key].as_str().unwrap_or("unknown").to_owned();
    Ending::Init {
        kind: text("errorType"),
        message: text("errorMessage"),
        payload,
    }
}

/// Accepts a result and acknowledges it to the function.
fn accept_result(result: FunctionResult, reply: oneshot::Sender<Reply>) -> Result<Bytes, Bytes> {
    let (said, result) = match result {
        FunctionResult::Response(body) => (api::accepted(), Ok(body)),
        FunctionResult::Error(body) => (api::accepted(), Err(body)),
        FunctionResult::TooLarge => {
            let message = format!(
                "Response payload size exceeded maximum allowed payload size ({RESPONSE_BYTES_MAX} bytes)."
            );
            (
                api::too_large(),
                Err(error("Function.ResponseSizeTooLarge", &message)),
            )
        }
    };
    // The result is valid even if its sender has exited.
    let _ = reply.send(said);
    result
}

/// The error that the caller receives if the process ended.
pub(crate) fn exit_error(id: &str, ending: &Ending) -> Bytes {
    let words = match ending {
        Ending::Exit(status) => describe_exit(*status),
        Ending::Init { .. } | Ending::Unconfigured(_) => ending.to_string(),
        _ => "Runtime exited with error: signal: killed".to_owned(),
    };
    error(
        "Runtime.ExitError",
        &format!("RequestId: {id} Error: {words}"),
    )
}

/// An error in AWS's form.
pub(crate) fn error(kind: &str, message: &str) -> Bytes {
    json!({"errorType": kind, "errorMessage": message})
        .to_string()
        .into()
}

/// Formats an event as a Runtime API response.
fn event_reply(event: Event) -> Reply {
    const ID: HeaderName = HeaderName::from_static("lambda-runtime-aws-request-id");
    const DEADLINE: HeaderName = HeaderName::from_static("lambda-runtime-deadline-ms");
    const ARN: HeaderName = HeaderName::from_static("lambda-runtime-invoked-function-arn");
    const TRACE: HeaderName = HeaderName::from_static("lambda-runtime-trace-id");
    const CONTEXT: HeaderName = HeaderName::from_static("lambda-runtime-client-context");
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let left = event.deadline.saturating_duration_since(Instant::now());
    let deadline = u64::try_from((now + left).as_millis()).unwrap_or(u64::MAX);
    let mut reply = api::reply(StatusCode::OK, event.body);
    let headers = reply.headers_mut();
    headers.insert(ID, event.id);
    headers.insert(DEADLINE, deadline.into());
    headers.insert(ARN, event.function_arn);
    headers.extend(event.trace.map(|trace| (TRACE, trace)));
    headers.extend(event.client_context.map(|context| (CONTEXT, context)));
    reply
}
