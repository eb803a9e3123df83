//! A local or remote queue as a pipe's source. The queue's redrive policy handles messages that keep failing.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::RouteError;
use levada_host::Host;
use levada_host::delivery::{DeliveryError, Permit, Route, RouteKind, Source};
use levada_worker::{
    BatchLimit, Disposition, Message, QueueHandler, QueueSettings, QueueSource, RemoteQueue,
    drain_queue,
};

use crate::event::Event;
use crate::limits::{BATCH_BYTES_MAX, QUEUE_BATCH_SIZE_DEFAULT};
use crate::model::PipeRow;
use crate::pipe::{Pipe, PipeWatch};
use crate::pipeline::{self, Unsettled};

/// Concurrent batches of one pipe.
const CONCURRENT_BATCHES_MAX: usize = 16;
/// The delay after a batch that delivered nothing.
const FAILURE_DELAY: Duration = Duration::from_secs(1);
/// How long messages stay in flight during an outage. SQS allows 12 hours.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(11 * 3_600);
/// The retry delay for a remote queue, whose visibility timeout is unknown.
const REMOTE_RETRY_SECS: u32 = 30;

/// Runs until the pipe stops and its batches in flight have finished.
pub(super) async fn run(host: Arc<Host>, watch: PipeWatch) {
    drain_queue(&Arc::clone(&host), watch.clone(), Handler { host, watch }).await;
}

struct Handler {
    host: Arc<Host>,
    watch: PipeWatch,
}

impl RemoteQueue for Pipe {
    fn route(&self) -> Route<'_> {
        self.row.route(&self.row.settings.source)
    }
}

fn event(row: &PipeRow, message: Message) -> Option<Event> {
    let json = String::from_utf8(message.body.into()).ok()?;
    Some(Event {
        span: message.span,
        credit: message.credit,
        ..Event::from_message(row, serde_json::from_str(&json).ok()?, json)
    })
}

impl QueueHandler for Handler {
    type Config = Arc<Pipe>;
    type Slot = ();

    fn source(&self, pipe: &Arc<Pipe>) -> Result<QueueSource, DeliveryError> {
        match pipe.row.source(&self.host)? {
            Source::Queue(queue) => Ok(QueueSource::Local(queue)),
            Source::Remote(_) => Ok(QueueSource::Remote(Arc::<Pipe>::clone(pipe))),
            Source::Stream(_) => Err(RouteError::NoSuchQueue.into()),
        }
    }

    fn settings(&self, pipe: &Arc<Pipe>) -> QueueSettings {
        let source = pipe.row.settings.source_parameters.as_ref();
        let queue = source.and_then(|source| source.sqs_queue_parameters.as_ref());
        let records = queue.and_then(|queue| queue.batch_size);
        let window_secs = queue.and_then(|queue| queue.maximum_batching_window_in_seconds);
        let owner = RouteKind::QueuePipe.for_account(pipe.row.account());
        QueueSettings {
            batch: BatchLimit {
                records: records.unwrap_or(QUEUE_BATCH_SIZE_DEFAULT) as usize,
                bytes: BATCH_BYTES_MAX,
            },
            window: Duration::from_secs(window_secs.unwrap_or(0).into()),
            failure_pause: FAILURE_DELAY,
            ..QueueSettings::new(owner, CONCURRENT_BATCHES_MAX..=CONCURRENT_BATCHES_MAX)
        }
    }

    fn report(&self, pipe: &Arc<Pipe>, error: Option<&DeliveryError>) {
        let result = error.cloned().map_or(Ok(()), Err);
        pipe.row.report_source(&self.host, result);
    }

    fn has_error(&self, pipe: &Arc<Pipe>) -> bool {
        let (status, row) = (&self.host.deliveries, &pipe.row);
        status.failure(&row.arn, &row.settings.source).is_some()
    }

    async fn handle(
        &self,
        pipe: &Arc<Pipe>,
        (): (),
        messages: Vec<Message>,
        permit: &Permit,
    ) -> Vec<Option<Disposition>> {
        let (host, count) = (&self.host, messages.len());
        let retry = |requested: Option<Duration>| {
            let secs = match pipe.row.source(host) {
                Ok(Source::Queue(queue)) => queue.settings.visibility_timeout_secs.max(1),
                _ => REMOTE_RETRY_SECS,
            };
            let delay = Duration::from_secs(secs.into());
            Disposition::RetryAfter(delay.max(requested.unwrap_or_default()))
        };
        let bytes = messages.iter().map(|message| message.body.len()).sum();
        let parse = || -> Option<Vec<_>> {
            let parse_one = |message| event(&pipe.row, message);
            messages.into_iter().map(parse_one).collect()
        };
        let parsing = host
            .expressions
            .run_encoding(pipe.row.account(), bytes, parse);
        let Some(events) = parsing.await else {
            let error = RouteError::Unreadable("a message of the pipe's source".to_owned());
            self.report(pipe, Some(&error.into()));
            return vec![Some(retry(None)); count];
        };
        let events = Vec::from_iter(&events);
        let outcomes =
            pipeline::process(host, &self.watch, pipe, OUTAGE_WAIT_MAX, permit, &events).await;
        let result = |outcome| match outcome {
            Ok(settled) => Some(Disposition::Settled(settled)),
            Err(Unsettled::Failed(error)) => Some(retry(error.retry_after())),
            Err(Unsettled::Deferred) => None,
        };
        outcomes.into_iter().map(result).collect()
    }
}
