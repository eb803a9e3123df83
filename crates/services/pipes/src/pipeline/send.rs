//! Sends events to a stage. While it is unavailable they wait here, so that an outage uses up no receives or retries.

use std::sync::Arc;
use std::time::Duration;

use levada_host::Host;
use levada_host::delivery::{
    DeliveryError, DeliveryResult, ErrorKind, Record, Route, lineage, unqualified,
};
use levada_host::remote::is_remote;
use levada_host::trace::StepKind;
use levada_types::json::compact;
use levada_worker::{ConfigSource as _, RetryPolicy, Settled};

use crate::event::Event;
use crate::pipe::{Pipe, PipeWatch};
use crate::stage::{Kind, Stage};

const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(100), Duration::from_secs(2));

/// Why an event remains in its source.
#[derive(Clone)]
pub(crate) enum Unsettled {
    /// An attempt failed.
    Failed(DeliveryError),
    /// It waits for an earlier event or for its destination.
    Deferred,
}

pub(super) struct Sender<'a> {
    pub(super) host: &'a Host,
    pub(super) watch: &'a PipeWatch,
    pub(super) pipe: &'a Arc<Pipe>,
    pub(super) wait_max: Duration,
}

/// A record, and the storage that the deletion of its events frees.
type Outgoing = (Record, usize);

/// Whether the error is independent of the event. An endpoint's own error can be caused by the event.
fn is_outage(stage: &Stage, error: &DeliveryError) -> bool {
    if is_remote(&stage.arn) {
        error.kind != ErrorKind::Invalid
    } else {
        error.kind.is_transient() && error.report.is_none()
    }
}

impl Sender<'_> {
    /// Reports an error that the delivery path has not seen.
    pub(super) fn fail(&self, stage: &Stage, error: DeliveryError) -> Unsettled {
        self.host
            .deliveries
            .set(&self.pipe.row.route(&stage.arn), Some(&error.message));
        Unsettled::Failed(error)
    }

    async fn records(&self, stage: &Stage, events: &[&Event]) -> Vec<Result<Record, Unsettled>> {
        let (row, now_ms) = (&self.pipe.row, self.host.now_ms());
        let record = |event: &Event| {
            stage.record(row, event, now_ms).map_err(|error| {
                if let Some(parent) = event.span {
                    self.host
                        .tracer
                        .step(parent, StepKind::Failed, &row.arn)
                        .target(&stage.arn)
                        .detail(&error.message)
                        .record();
                }
                self.fail(stage, error)
            })
        };
        let scanned = if stage.has_paths() {
            events
                .iter()
                .map(|event| stage.size(event).max(event.json.len()))
                .sum()
        } else {
            0
        };
        self.host
            .expressions
            .run_sized(row.account(), scanned, || {
                events.iter().copied().map(record).collect()
            })
            .await
    }

    /// Sends a record for each event, in any order.
    pub(super) async fn send_each(
        &self,
        stage: &Stage,
        events: Vec<&Event>,
    ) -> Vec<Result<Settled, Unsettled>> {
        let (mut outgoing, records) = (Vec::new(), self.records(stage, &events).await);
        let built: Vec<_> = records
            .into_iter()
            .zip(events)
            .map(|(record, event)| record.map(|record| outgoing.push((record, event.freed_bytes))))
            .collect();
        let mut results = self.send(stage, &outgoing).await.into_iter();
        built
            .into_iter()
            .map(|built| {
                built
                    .and_then(|()| results.next().ok_or(Unsettled::Deferred)?)
                    .map(|_| Settled::confirmed())
            })
            .collect()
    }

    /// Sends an array of events to a function, or one event to an API destination. Returns the response.
    pub(super) async fn call(&self, stage: &Stage, events: &[&Event]) -> Result<String, Unsettled> {
        let records = self
            .records(stage, events)
            .await
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        // With the longest chain, unrelated events would eventually be mistaken for a loop.
        let mut record = records
            .iter()
            .min_by_key(|record| lineage::hops(&record.trace, unqualified(&stage.arn)))
            .cloned()
            .unwrap_or_default();
        if stage.kind == Kind::Function {
            let texts = records
                .iter()
                .map(|record| String::from_utf8_lossy(&record.body));
            let values: Vec<_> = texts
                .map(|text| compact(&text).unwrap_or_else(|_| serde_json::json!(text).to_string()))
                .collect();
            record.body = format!("[{}]", values.join(",")).into();
        }
        let mut spans = Vec::from_iter(events.iter().filter_map(|event| event.span)).into_iter();
        record.span = spans.next();
        let outgoing = [(record, events.iter().map(|event| event.freed_bytes).sum())];
        let result = self.send(stage, &outgoing).await.remove(0);
        let error = match &result {
            Ok(_) => None,
            Err(Unsettled::Failed(error)) => Some(error),
            Err(Unsettled::Deferred) => return result,
        };
        for parent in spans {
            self.host.trace_delivery(
                self.host.tracer.child(parent),
                &self.pipe.row.route(&stage.arn),
                error,
            );
        }
        result
    }

    async fn send(&self, stage: &Stage, outgoing: &[Outgoing]) -> Vec<Result<String, Unsettled>> {
        let stop = async {
            tokio::select! {
                () = self.watch.changed(self.pipe) => {}
                () = self.host.broker().shutdown().begun() => {}
            }
        };
        let results = RETRY
            .with_age(self.wait_max)
            .run_each(
                outgoing,
                |batch| self.attempt(stage, batch),
                |error| is_outage(stage, error),
                stop,
            )
            .await;
        let unsettled = |error| {
            if is_outage(stage, &error) {
                Unsettled::Deferred
            } else {
                Unsettled::Failed(error)
            }
        };
        results
            .into_iter()
            .map(|result| result.map(Option::unwrap_or_default).map_err(unsettled))
            .collect()
    }

    async fn attempt(&self, stage: &Stage, batch: Vec<Outgoing>) -> Vec<DeliveryResult> {
        let route = Route {
            cache: Some(&stage.authorization),
            ..self.pipe.row.route(&stage.arn)
        };
        let added = batch
            .iter()
            .map(|(record, freed)| record.body.len().saturating_sub(*freed))
            .sum();
        if stage.stores_locally()
            && let Err(error) = self.host.admit_copy(&route, added).await
        {
            return vec![Err(error); batch.len()];
        }
        self.host
            .deliver_batch(
                &route,
                batch.into_iter().map(|(record, _)| record).collect(),
            )
            .await
    }
}
