//! The audit log: one line in CloudTrail's record format for each change and each denied call.
//!
//! Source: the CloudTrail user guide, "CloudTrail record contents". The contents of messages, records and items are
//! never logged. Of a request, only the members that identify resources are.

mod parameters;
mod record;
mod service_calls;

use std::borrow::Cow;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::request::Parts;
use levada_broker::{Broker, DropReason};
use levada_host::web::endpoint::Denial;
use levada_host::{Caller, random};
use levada_types::clock;
use levada_wire::message::UuidText;
use levada_wire::sigv4::Signature;
use levada_wire::{ApiRoute, AwsError};
use serde_json::json;
use tokio::sync::mpsc;
use tracing::{error, info};

use crate::options::GatewayOptions;
use record::{ADMIN_EVENT_SOURCE, Call, End, shortened};

/// Bytes that are buffered while the file cannot be written. Beyond this limit, denials are no longer recorded.
const UNWRITTEN_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of denials recorded per second, so that unauthenticated clients cannot fill the disk.
const DENIALS_PER_SEC_MAX: u32 = 100;
/// The maximum number of events queued for the audit stream.
const EVENTS_MAX: usize = 4_096;
/// The console's calls are audited unless their action has one of these prefixes.
pub(crate) const READ_PREFIXES: [&str; 7] = [
    "Describe", "Filter", "Get", "List", "Query", "Scan", "Simulate",
];

/// The audit log's file and stream, and the lines that have yet to be written.
pub(crate) struct Audit {
    /// Counts dropped events, once the node has joined its cluster.
    broker: OnceLock<Broker>,
    file: Option<PathBuf>,
    /// Sends the same records to the audit stream.
    events: Option<mpsc::Sender<Bytes>>,
    waiting: Mutex<Waiting>,
    /// Held while writing, so that a slow disk blocks only one thread.
    write_lock: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Audit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Audit")
            .field("file", &self.file)
            .finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct Waiting {
    lines: String,
    /// The last attempt to write failed.
    is_failing: bool,
    second: Instant,
    denials: u32,
    omitted: u64,
}

/// A call in flight. A change is recorded even if its caller disconnects before the response.
#[derive(Debug)]
pub(crate) struct Pending {
    audit: Arc<Audit>,
    call: Option<Call>,
    caller: Option<Caller>,
    request_id: UuidText,
}

impl Pending {
    /// Admits the call and returns its caller. Changes are rejected while earlier records cannot be written.
    pub(crate) async fn admit(
        &mut self,
        caller: Result<Caller, AwsError>,
    ) -> Result<Caller, AwsError> {
        let mut caller = caller?;
        if self.call.as_ref().is_some_and(|call| call.is_change) {
            self.audit.check().await?;
            caller = caller.recording_web_user();
        }
        self.caller = Some(caller.clone());
        Ok(caller)
    }

    /// Records the call's outcome, if it is a change or was denied. `error` is the error's code and message.
    pub(crate) async fn end(mut self, error: Option<(&str, &str)>) {
        if self.record(error) {
            self.audit.flush().await;
        }
    }

    fn record(&mut self, error: Option<(&str, &str)>) -> bool {
        let Some(call) = self.call.take() else {
            return false;
        };
        let end = End {
            caller: self.caller.as_ref(),
            error,
            request_id: self.request_id.as_str(),
        };
        self.audit.record(call, &end)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let is_made = self.caller.is_some() && self.call.as_ref().is_some_and(|c| c.is_change);
        let why = "The client disconnected before the response was sent. The change may have been applied.";
        if is_made
            && self.record(Some(("Unanswered", why)))
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let audit = Arc::clone(&self.audit);
            runtime.spawn(async move { audit.flush().await });
        }
    }
}

impl Audit {
    /// Returns the audit log, or `None` if neither a file nor a stream is configured, and the receiver of the stream's
    /// records.
    pub(crate) fn new(options: &GatewayOptions) -> (Option<Self>, Option<mpsc::Receiver<Bytes>>) {
        let (file, stream) = (options.audit_file.clone(), &options.shared.audit_stream);
        let (events, receiver) = match stream {
            Some(_) => {
                let (events, receiver) = mpsc::channel(EVENTS_MAX);
                (Some(events), Some(receiver))
            }
            None => (None, None),
        };
        let should_record = file.is_some() || events.is_some();
        let audit = should_record.then(|| Self {
            broker: OnceLock::new(),
            file,
            events,
            waiting: Mutex::new(Waiting {
                lines: String::new(),
                is_failing: false,
                second: Instant::now(),
                denials: 0,
                omitted: 0,
            }),
            write_lock: tokio::sync::Mutex::new(()),
        });
        (audit, receiver)
    }

    /// Uses this broker's clock and drop counters from now on.
    pub(crate) fn attach(&self, broker: Broker) {
        let _ = self.broker.set(broker);
    }

    fn count_dropped(&self, resource: &str) {
        if let Some(broker) = self.broker.get() {
            broker.count_dropped("cloudtrail", resource, DropReason::Overflow, 1);
        }
    }

    /// Starts the record of a service call. `claimed` is the caller that the request claims to be from, and `signature`
    /// its signature, if parsed. With `is_manual`, as for the console, every call except a read counts as a change.
    pub(crate) fn start_record(
        self: &Arc<Self>,
        route: &ApiRoute,
        (head, body): (&Parts, &[u8]),
        claimed: Option<&Caller>,
        signature: Option<&Signature>,
        request_id: &UuidText,
        is_manual: bool,
    ) -> Pending {
        let action = route.action_name();
        let called = (route.api.signing_name, Cow::Borrowed(action));
        let is_change = route.api.is_audited(action)
            || (is_manual && !READ_PREFIXES.iter().any(|verb| action.starts_with(verb)));
        let mut call = Call {
            address: claimed.and_then(Caller::address),
            region: claimed.map(|caller| caller.region.clone()),
            ..Call::new(called, is_change, head, body, signature)
        };
        if is_change && let Some(rest) = &route.api.rest {
            call.parameters = parameters::with_url(
                call.parameters,
                (rest.audit_parameters)(&head.method, &head.uri),
            );
        }
        if let Some(rest) = &route.api.rest_xml {
            call.parameters =
                parameters::with_url(serde_json::Value::Null, (rest.audit_parameters)(head));
        }
        Pending {
            audit: Arc::clone(self),
            call: Some(call),
            caller: None,
            request_id: *request_id,
        }
    }

    /// Records a change before it is made (`Ok`), or a denial (`Err`). Either variant of `operator` holds the caller, if known.
    pub(crate) async fn record_operation(
        self: &Arc<Self>,
        name: &str,
        is_change: bool,
        (head, body): (&Parts, &[u8]),
        peer: IpAddr,
        operator: Result<Option<&Caller>, Option<&Caller>>,
    ) {
        let request_id = random::uuid().text();
        let called = (ADMIN_EVENT_SOURCE, Cow::Owned(shortened(name)));
        let call = Call {
            address: Some(peer.to_canonical()),
            ..Call::new(called, is_change, head, body, None)
        };
        let end = End {
            caller: operator.unwrap_or_else(|denied| denied),
            error: operator.is_err().then_some(("AccessDenied", "")),
            request_id: request_id.as_str(),
        };
        if self.record(call, &end) {
            self.flush().await;
        }
    }

    /// Records that a service's endpoint denied a request.
    pub(crate) async fn denied(
        self: &Arc<Self>,
        service: &'static str,
        head: &Parts,
        peer: IpAddr,
        denial: Denial<'_>,
    ) {
        let request_id = random::uuid().text();
        let called = (service, Cow::Borrowed(denial.action));
        let call = Call {
            address: Some(peer.to_canonical()),
            region: Some(denial.region.clone()),
            parameters: parameters::with_url(serde_json::Value::Null, denial.parameters),
            ..Call::new(called, false, head, &[], None)
        };
        let end = End {
            caller: denial.caller,
            error: Some(("AccessDenied", denial.reason)),
            request_id: request_id.as_str(),
        };
        if self.record(call, &end) {
            self.flush().await;
        }
    }

    /// Fails while earlier records cannot be written, so that changes are rejected.
    async fn check(self: &Arc<Self>) -> Result<(), AwsError> {
        let is_failing = self.lock().is_failing;
        if !is_failing || self.flush().await {
            Ok(())
        } else {
            Err(AwsError::service_unavailable())
        }
    }

    /// Buffers a call's record, if it is a change or was denied. Returns whether there is something to write.
    fn record(&self, call: Call, end: &End<'_>) -> bool {
        let is_denied = end.is_denied();
        if !call.is_change && !is_denied {
            return false;
        }
        let mut omitted = 0;
        if is_denied {
            let mut waiting = self.lock();
            if waiting.second.elapsed() >= Duration::from_secs(1) {
                (waiting.second, waiting.denials) = (Instant::now(), 0);
            }
            waiting.denials += 1;
            if waiting.denials > DENIALS_PER_SEC_MAX {
                waiting.omitted += 1;
                self.count_dropped("audit.refusals");
                return false;
            }
            omitted = std::mem::take(&mut waiting.omitted);
        }
        let now_ms = self
            .broker
            .get()
            .map_or_else(|| clock::wall().as_millis(), Broker::now_ms);
        let mut record = call.record(end, now_ms);
        if omitted > 0 {
            record["additionalEventData"] = json!({ "refusalsNotRecordedBefore": omitted });
        }
        let line = record.to_string();
        if let Some(events) = &self.events
            && events.try_send(line.clone().into()).is_err()
        {
            // The next record reports how many were omitted from the stream.
            self.lock().omitted += 1;
            self.count_dropped("audit.stream");
        }
        if self.file.is_some() {
            self.push(&format!("{line}\n"));
        }
        self.file.is_some()
    }

    fn push(&self, line: &str) {
        let mut waiting = self.lock();
        if waiting.lines.len() + line.len() <= UNWRITTEN_BYTES_MAX {
            waiting.lines.push_str(line);
        } else {
            waiting.omitted += 1;
            self.count_dropped("audit.file");
        }
    }

    /// Writes the buffered lines, and returns whether all were written. The write completes even if the caller
    /// disconnects.
    async fn flush(self: &Arc<Self>) -> bool {
        let audit = Arc::clone(self);
        let written = tokio::spawn(async move { audit.write().await });
        written.await.unwrap_or(false)
    }

    async fn write(&self) -> bool {
        let Some(file) = self.file.clone() else {
            return true;
        };
        let _guard = self.write_lock.lock().await;
        let lines = std::mem::take(&mut self.lock().lines);
        if lines.is_empty() {
            // The previous holder of the lock has written them.
            return true;
        }
        let named = file.display().to_string();
        let written = tokio::task::spawn_blocking(move || (append(&file, &lines), lines)).await;
        let Ok((written, lines)) = written else {
            return false;
        };
        let mut waiting = self.lock();
        let was_failing = std::mem::replace(&mut waiting.is_failing, written.is_err());
        match &written {
            Ok(()) if was_failing => {
                info!(file = named, "the audit log is writable again");
            }
            Ok(()) => {}
            Err(error) => {
                waiting.lines.insert_str(0, &lines);
                if !was_failing {
                    error!(file = named, %error, "failed to write the audit log; changes to queues, topics, streams and users are rejected until it is writable");
                }
            }
        }
        written.is_ok()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Appends complete lines or nothing. The file is reopened each time, so that it can be rotated without notifying the
/// node.
fn append(file: &Path, lines: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.append(true).create(true).mode(0o600).open(file)?;
    let before = file.metadata()?.len();
    let written = file.write_all(lines.as_bytes());
    if written.is_err() {
        let _ = file.set_len(before);
    }
    written
}

#[cfg(test)]
mod tests {
    use levada_dynamodb::codec as dynamodb;
    use levada_kinesis::codec as kinesis;
    use levada_sqs::codec as sqs;

    use super::*;

    #[test]
    fn control_plane_actions_are_audited_and_data_plane_actions_are_not() {
        for (service, changes, uses) in [
            (
                &sqs::API,
                &[
                    "CreateQueue",
                    "PurgeQueue",
                    "SetQueueAttributes",
                    "StartMessageMoveTask",
                ][..],
                &[
                    "SendMessageBatch",
                    "DeleteMessage",
                    "ChangeMessageVisibilityBatch",
                    "ListQueues",
                ][..],
            ),
            (
                &kinesis::API,
                &["SplitShard", "PutResourcePolicy", "RegisterStreamConsumer"],
                &[
                    "PutRecords",
                    "GetRecords",
                    "UpdateQueueRecordsVisibility",
                    "SubscribeToShard",
                ],
            ),
            (
                &dynamodb::API,
                &["UpdateTable"],
                &["UpdateItem", "BatchWriteItem"],
            ),
        ] {
            assert!(changes.iter().all(|action| service.is_audited(action)));
            assert!(!uses.iter().any(|action| service.is_audited(action)));
        }
    }

    #[tokio::test]
    async fn changes_are_rejected_until_the_audit_file_is_writable() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("later").join("audit.jsonl");
        let options = GatewayOptions {
            audit_file: Some(file.clone()),
            ..GatewayOptions::default()
        };
        let audit = Arc::new(Audit::new(&options).0.unwrap());
        assert!(audit.check().await.is_ok(), "nothing has failed yet");
        audit.push("one\n");
        assert!(!audit.flush().await);
        assert!(audit.check().await.is_err());
        std::fs::create_dir(file.parent().unwrap()).unwrap();
        assert!(audit.check().await.is_ok());
        audit.push("two\n");
        assert!(audit.flush().await);
        assert_eq!(std::fs::read_to_string(file).unwrap(), "one\ntwo\n");
    }
}
