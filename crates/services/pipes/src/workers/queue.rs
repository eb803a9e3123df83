//! A local or remote queue as a pipe's source. The queue's redrive policy handles messages that keep failing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Queue, RouteError};
use levada_host::delivery::{DeliveryError, Source};
use levada_host::ports::Claimed;
use levada_host::remote;
use levada_host::trace::StepKind;
use levada_types::Receipt;
use levada_worker::{BatchQueue, Batching, Disposition, LEASE, QueueSource, Settled, delete};

use super::context::Context;
use crate::event::Event;
use crate::model::PipeRow;
use crate::pipe::Pipe;
use crate::pipeline::{self, Unsettled};

const BATCH_SIZE_DEFAULT: u32 = 10;
/// How long messages stay in flight during an outage. SQS allows 12 hours.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(11 * 3_600);
/// The retry delay for a remote queue, whose visibility timeout is unknown.
const REMOTE_RETRY_SECS: u32 = 30;

pub(super) struct Message {
    event: Event,
    /// The receipt of a local message.
    local: Option<(Arc<Queue>, Receipt)>,
    /// That of a remote message.
    receipt_handle: String,
}

impl Message {
    fn local(row: &PipeRow, queue: &Arc<Queue>, claimed: Claimed) -> Result<Self, RouteError> {
        let message = serde_json::from_slice(&claimed.record)
            .map_err(|_| RouteError::Unreadable(format!("message {}", claimed.id)))?;
        let event = Event::of_message(
            row,
            message,
            String::from_utf8_lossy(&claimed.record).into_owned(),
        );
        Ok(Self {
            event: Event {
                span: claimed.span,
                freed_bytes: claimed.record.len(),
                ..event
            },
            local: Some((Arc::clone(queue), claimed.receipt)),
            receipt_handle: String::new(),
        })
    }

    fn remote(row: &PipeRow, message: remote::Message) -> Self {
        let json = serde_json::to_string(&message).unwrap_or_default();
        Self {
            receipt_handle: message.receipt_handle.clone(),
            event: Event::of_message(row, message, json),
            local: None,
        }
    }

    fn retry_delay(&self, error: &DeliveryError) -> Duration {
        let secs = self.local.as_ref().map_or(REMOTE_RETRY_SECS, |(queue, _)| {
            queue.settings.visibility_timeout_secs.max(1)
        });
        Duration::from_secs(secs.into()).max(
            error
                .report
                .as_ref()
                .and_then(|report| report.wait)
                .unwrap_or_default(),
        )
    }
}

impl Context {
    async fn try_receive(&self, row: &PipeRow, max: usize) -> Result<Vec<Message>, DeliveryError> {
        Ok(match row.source(&self.host)? {
            Source::Queue(queue) => {
                let messages = self
                    .host
                    .ports
                    .queues()?
                    .receive(&self.host, &queue, QueueSource::lease(max))
                    .await?;
                messages
                    .into_iter()
                    .map(|claimed| Message::local(row, &queue, claimed))
                    .collect::<Result<_, _>>()?
            }
            Source::Remote(queue) => queue
                .receive(max, LEASE)
                .await?
                .into_iter()
                .map(|message| Message::remote(row, message))
                .collect(),
            Source::Stream(_) => Vec::new(),
        })
    }

    /// Hides messages for `timeout`, or deletes settled ones if there is none.
    async fn hide_or_delete(
        &self,
        row: &PipeRow,
        messages: Vec<&Message>,
        timeout: Option<Duration>,
    ) -> Result<(), DeliveryError> {
        let (broker, mut handles) = (self.host.broker(), Vec::new());
        let Some((queue, _)) = messages.last().and_then(|message| message.local.as_ref()) else {
            handles.extend(
                messages
                    .iter()
                    .map(|message| message.receipt_handle.as_str()),
            );
            return remote::Resource::of(&self.host, &row.route(&row.settings.source))?
                .hide_or_delete(&handles, timeout)
                .await;
        };
        // The queue may have been recreated during a batching window.
        let receipts: Vec<_> = messages
            .iter()
            .filter_map(|message| Some(message.local.as_ref()?.1))
            .filter(|receipt| receipt.queue == queue.id)
            .collect();
        if let Some(timeout) = timeout {
            return Ok(broker
                .renew_visibility(queue, &receipts, timeout)
                .await
                .map(drop)?);
        }
        delete(broker, queue, &receipts, Settled::confirmed()).await?;
        for parent in messages.iter().filter_map(|message| message.event.span) {
            self.host
                .tracer
                .step(parent, StepKind::Deleted, &queue.arn)
                .record();
        }
        Ok(())
    }
}

impl BatchQueue for Context {
    type Message = Message;

    fn size(message: &Message) -> usize {
        message.event.json.len()
    }

    fn batching(&self, pipe: &Arc<Pipe>) -> Batching {
        let queue = pipe
            .row
            .settings
            .source_parameters
            .as_ref()
            .and_then(|source| source.sqs_queue_parameters.clone())
            .unwrap_or_default();
        self.batching_of(
            queue.batch_size.unwrap_or(BATCH_SIZE_DEFAULT),
            queue.maximum_batching_window_in_seconds,
        )
    }

    async fn wait(&self, pipe: &Arc<Pipe>, was_empty: bool) {
        // A remote receive waits by itself. After an error, a receive must report or clear it.
        if self
            .host
            .deliveries
            .failure(&pipe.row.arn, &pipe.row.settings.source)
            .is_none()
            && let Ok(Source::Queue(queue)) = pipe.row.source(&self.host)
        {
            let _ = QueueSource { was_empty }
                .wait(self.host.broker(), &queue)
                .await;
        }
    }

    async fn receive(&self, pipe: &Arc<Pipe>, max: usize) -> Option<Vec<Message>> {
        pipe.row
            .report_source(&self.host, self.try_receive(&pipe.row, max).await)
    }

    async fn renew(&self, pipe: &Arc<Pipe>, messages: &[Message]) {
        pipe.row.report_source(
            &self.host,
            self.hide_or_delete(&pipe.row, Vec::from_iter(messages), Some(LEASE))
                .await,
        );
    }

    async fn handle(&self, pipe: &Arc<Pipe>, messages: &[Message]) -> Vec<Disposition> {
        let events: Vec<_> = messages.iter().map(|message| &message.event).collect();
        // A batching window can outlast an update.
        let current = levada_worker::ConfigSource::current(self);
        let outcomes = pipeline::process(
            &self.host,
            &self.watch,
            current.as_ref().unwrap_or(pipe),
            OUTAGE_WAIT_MAX,
            &events,
        )
        .await;
        outcomes
            .into_iter()
            .zip(messages)
            .map(|(outcome, message)| match outcome {
                Ok(settled) => Disposition::Settled(settled),
                Err(Unsettled::Failed(error)) => {
                    Disposition::RetryAfter(message.retry_delay(&error))
                }
                Err(Unsettled::Deferred) => Disposition::RetryAfter(Duration::ZERO),
            })
            .collect()
    }

    async fn finish(&self, pipe: &Arc<Pipe>, messages: &[Message], results: &[Disposition]) {
        let mut by_timeout = BTreeMap::<_, Vec<_>>::new();
        for (message, result) in messages.iter().zip(results) {
            let timeout = match result {
                Disposition::Settled(_) => None,
                Disposition::RetryAfter(delay) => Some(*delay),
            };
            by_timeout.entry(timeout).or_default().push(message);
        }
        for (timeout, messages) in by_timeout {
            pipe.row.report_source(
                &self.host,
                self.hide_or_delete(&pipe.row, messages, timeout).await,
            );
        }
    }
}
