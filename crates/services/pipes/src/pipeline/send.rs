//! Sends events to a pipe's enrichment or target. While that is unavailable, the events wait in memory, so that an
//! outage does not increase their receive or retry counts.

use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use levada_host::delivery::{
    DeliveryError, DeliveryResult, Permit, Record, Route, lineage, unqualified,
};
use levada_host::remote::is_remote;
use levada_host::trace::StepKind;
use levada_types::json::compact;
use levada_worker::{ConfigSource as _, RetryPolicy, Settled};

use crate::event::Event;
use crate::limits::RENDERED_BYTES_MAX;
use crate::pipe::{Pipe, PipeWatch};
use crate::stage::{Kind, Stage};

const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(100), Duration::from_secs(2));

/// Why an event remains in its source.
#[derive(Clone)]
pub(crate) enum Unsettled {
    /// An attempt failed.
    Failed(DeliveryError),
    /// The event is waiting for an earlier event or for its destination.
    Deferred,
}

pub(super) struct Sender<'a> {
    pub(super) host: &'a Host,
    pub(super) watch: &'a PipeWatch,
    pub(super) pipe: &'a Arc<Pipe>,
    pub(super) wait_max: Duration,
    /// The memory reservation for the events.
    pub(super) permit: &'a Permit,
}

impl Sender<'_> {
    /// Records an error that occurred outside the shared delivery code, which records its own errors.
    pub(super) fn report(&self, stage: &Stage, error: DeliveryError) -> DeliveryError {
        self.host
            .deliveries
            .set(&self.pipe.row.route(&stage.arn), Some(&error.message));
        error
    }

    /// Sends a record for each event, in any order.
    pub(super) async fn send_each(
        &self,
        stage: &Stage,
        events: Vec<&Event>,
    ) -> Vec<Result<Settled, Unsettled>> {
        let results = self.send(stage, &Vec::from_iter(events.chunks(1))).await;
        results
            .into_iter()
            .map(|result| result.map(|_| Settled::confirmed()))
            .collect()
    }

    /// Sends an array of events to a function, or one event to an API destination. Returns the response.
    pub(super) async fn call(&self, stage: &Stage, events: &[&Event]) -> Result<String, Unsettled> {
        let result = self.send(stage, &[events]).await.remove(0);
        let error = match &result {
            Ok(_) => None,
            Err(Unsettled::Failed(error)) => Some(error),
            Err(Unsettled::Deferred) => return result,
        };
        // Skip the first traced event, because the delivery has already recorded its span.
        for parent in events.iter().filter_map(|event| event.span).skip(1) {
            self.host.trace_delivery(
                self.host.tracer.child(parent),
                &self.pipe.row.route(&stage.arn),
                error,
            );
        }
        result
    }

    /// Sends a record for each group of events.
    async fn send(&self, stage: &Stage, groups: &[&[&Event]]) -> Vec<Result<String, Unsettled>> {
        let stop = async {
            tokio::select! {
                () = self.watch.changed(self.pipe) => {}
                () = self.host.broker().shutdown().started() => {}
                // Stop waiting when other routes need the memory, unless the source is remote: it would count the
                // redelivery as a receive.
                () = self.permit.contended(), if !is_remote(&self.pipe.row.settings.source) => {}
            }
        };
        let attempt = |groups| self.attempt(stage, groups);
        let retry = RETRY.with_age(self.wait_max);
        let results = retry.run_each(groups, attempt, DeliveryError::is_outage, stop);
        let unsettled = |error: DeliveryError| {
            if error.is_outage() {
                Unsettled::Deferred
            } else {
                Unsettled::Failed(error)
            }
        };
        results
            .await
            .into_iter()
            .map(|result| result.map(Option::unwrap_or_default).map_err(unsettled))
            .collect()
    }

    /// Renders the records for each attempt, so that they use no memory between attempts.
    async fn attempt(&self, stage: &Stage, groups: Vec<&[&Event]>) -> Vec<DeliveryResult> {
        let (row, events) = (&self.pipe.row, groups.iter().copied().flatten());
        let (mut scanned, mut rendered) = (0, 0);
        for event in events {
            let size = stage.size(event).max(event.json.len());
            let is_scanned = stage.has_paths() || stage.kind == Kind::Function;
            scanned += if is_scanned { size } else { 0 };
            rendered += size.min(event.json.len().max(RENDERED_BYTES_MAX));
        }
        // Reserve memory for the rendered output, and for its copy in an event array or in the request to the target.
        let _memory = self
            .host
            .memory
            .output
            .acquire(self.permit.holder(), 2 * rendered)
            .await;
        let render = || {
            groups
                .iter()
                .map(|events| self.render(stage, events))
                .collect()
        };
        let expressions = &self.host.expressions;
        let rendered: Vec<_> = if stage.has_paths() {
            expressions.run_sized(row.account(), scanned, render).await
        } else {
            expressions
                .run_encoding(row.account(), scanned, render)
                .await
        };
        let mut records = Vec::new();
        let errors: Vec<_> = rendered
            .into_iter()
            .map(|record| record.map(|record| records.push(record)).err())
            .collect();
        let route = Route {
            cache: Some(&stage.authorization),
            ..row.route(&stage.arn)
        };
        let mut results = self.host.deliver_batch(&route, records).await.into_iter();
        errors
            .into_iter()
            .filter_map(|error| error.map(Err).or_else(|| results.next()))
            .collect()
    }

    fn render(&self, stage: &Stage, events: &[&Event]) -> Result<Record, DeliveryError> {
        let (row, now_ms) = (&self.pipe.row, self.host.now_ms());
        let record = |event: &&Event| {
            stage.record(row, event, now_ms).map_err(|error| {
                if let Some(parent) = event.span {
                    self.host
                        .tracer
                        .step(parent, StepKind::Failed, &row.arn)
                        .target(&stage.arn)
                        .detail(&error.message)
                        .record();
                }
                self.report(stage, error)
            })
        };
        let mut records = events.iter().map(record).collect::<Result<Vec<_>, _>>()?;
        if stage.kind != Kind::Function {
            return Ok(records.pop().unwrap_or_default());
        }
        let value = |(record, event): (&Record, &&Event)| {
            if record.body == event.json {
                return event.json.clone();
            }
            let text = String::from_utf8_lossy(&record.body);
            compact(&text).unwrap_or_else(|_| serde_json::json!(text).to_string())
        };
        let values: Vec<_> = records.iter().zip(events).map(value).collect();
        // Use the trace with the fewest hops. With the most, unrelated events would eventually be mistaken for a loop.
        let hops = |record: &Record| lineage::hops(&record.trace, unqualified(&stage.arn));
        Ok(Record {
            body: format!("[{}]", values.join(",")).into(),
            span: events.iter().find_map(|event| event.span),
            credit: events.iter().map(|event| event.credit).sum(),
            ..records.into_iter().min_by_key(hops).unwrap_or_default()
        })
    }
}
