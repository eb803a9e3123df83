//! Filters, enriches and delivers a batch of events. An event is never delivered before an earlier one with its key.

mod responses;
mod send;

use std::ops::Range;
use std::time::Duration;

use futures::future::join_all;
use levada_host::Host;
use levada_host::delivery::Permit;
use levada_host::trace::{Rejection, StepKind};
use levada_worker::{BatchLimit, Settled, send_in_order};

use self::send::Sender;
pub(crate) use self::send::Unsettled;
use crate::event::Event;
use crate::limits::{BATCH_BYTES_MAX, RESPONSE_BYTES_EXPECTED};
use crate::pipe::{Pipe, PipeWatch};
use crate::stage::{Kind, Stage};

pub(crate) type Outcome = Result<Settled, Unsettled>;

/// Filters, enriches and delivers events, and returns a result for each. Waits up to `wait_max` for an unavailable
/// destination, unless other routes need the memory that `permit` holds.
pub(crate) async fn process(
    host: &Host,
    watch: &PipeWatch,
    pipe: &std::sync::Arc<Pipe>,
    wait_max: Duration,
    permit: &Permit,
    events: &[&Event],
) -> Vec<Outcome> {
    let (sender, passes) = (
        &Sender {
            host,
            watch,
            pipe,
            wait_max,
            permit,
        },
        filter(host, pipe, events).await,
    );
    let passed: &Vec<_> = &events
        .iter()
        .zip(&passes)
        .filter_map(|(event, passes)| passes.then_some(*event))
        .collect();
    let outcomes = match &pipe.enrichment {
        Some(stage) => {
            process_in_chunks(stage, passed, |range| {
                enrich_chunk(sender, stage, &passed[range])
            })
            .await
        }
        None => deliver(sender, passed).await,
    };
    let mut outcomes = outcomes.into_iter();
    passes
        .into_iter()
        .map(|passes| {
            if passes {
                outcomes.next().unwrap_or(Err(Unsettled::Deferred))
            } else {
                Ok(Settled::skipped())
            }
        })
        .collect()
}

async fn filter(host: &Host, pipe: &Pipe, events: &[&Event]) -> Vec<bool> {
    if pipe.patterns.is_empty() {
        return vec![true; events.len()];
    }
    let passes = host
        .expressions
        .filter(pipe.row.account(), events, |event, budget| {
            !budget.spend(event.json.len())
                || !pipe.index.matching(&event.parsed(), budget).is_empty()
        })
        .await;
    for (event, _) in events.iter().zip(&passes).filter(|(_, passes)| !**passes) {
        let Some(parent) = event.span else { continue };
        host.tracer
            .record_rejections(parent, &pipe.row.arn, 1, [event], |event, budget| {
                let parsed = event.parsed();
                let mismatch = pipe
                    .patterns
                    .iter()
                    .filter_map(|pattern| pattern.mismatch(&parsed, budget))
                    .min_by_key(|mismatch| mismatch.failed_fields)?;
                Some(Rejection {
                    mismatch,
                    resource: pipe.row.arn.clone(),
                    target: String::new(),
                })
            });
    }
    passes
}

/// Processes ranges of events whose records fit into one invocation.
async fn process_in_chunks<F: Future<Output = Vec<Outcome>>>(
    stage: &Stage,
    events: &[&Event],
    process: impl Fn(Range<usize>) -> F,
) -> Vec<Outcome> {
    let (limit, mut outcomes) = (
        BatchLimit {
            records: usize::MAX,
            bytes: BATCH_BYTES_MAX,
        },
        Vec::<Outcome>::new(),
    );
    while let Some(next) = events.get(outcomes.len())
        && !(next.is_ordered && outcomes.iter().any(Result::is_err))
    {
        let start = outcomes.len();
        let end = start + limit.fit(&events[start..], |event| stage.size(event));
        outcomes.extend(process(start..end).await);
    }
    outcomes.resize(events.len(), Err(Unsettled::Deferred));
    outcomes
}

async fn process_in_order<'a, F: Future<Output = Vec<Outcome>>>(
    events: &[&'a Event],
    send: impl Fn(Vec<&'a Event>) -> F,
) -> Vec<Outcome> {
    let keys: Vec<_> = events.iter().map(|event| event.ordering_key()).collect();
    let results = send_in_order(&keys, |wave| {
        send(wave.into_iter().map(|index| events[index]).collect())
    })
    .await;
    results
        .into_iter()
        .map(|result| result.unwrap_or(Err(Unsettled::Deferred)))
        .collect()
}

async fn enrich_chunk(sender: &Sender<'_>, stage: &Stage, events: &[&Event]) -> Vec<Outcome> {
    if stage.kind == Kind::Function {
        return vec![enrich(sender, stage, events.to_vec()).await; events.len()];
    }
    process_in_order(events, |wave| {
        join_all(
            wave.into_iter()
                .map(|event| enrich(sender, stage, vec![event]))
                .collect::<Vec<_>>(),
        )
    })
    .await
}

/// Enriches events and delivers the outputs. The outputs cannot be attributed to single inputs, so all inputs share the
/// result.
async fn enrich(sender: &Sender<'_>, stage: &Stage, inputs: Vec<&Event>) -> Outcome {
    let budget = &sender.host.memory.responses;
    let mut memory = budget
        .acquire(sender.permit.holder(), RESPONSE_BYTES_EXPECTED)
        .await;
    let outputs = responses::parse_enrichment(&sender.call(stage, &inputs).await?, &inputs)
        .map_err(|error| Unsettled::Failed(sender.report(stage, error)))?;
    memory.resize(
        outputs
            .iter()
            .map(|event| size_of::<Event>() + event.json.len())
            .sum(),
    );
    for parent in inputs
        .iter()
        .filter(|_| outputs.is_empty())
        .filter_map(|event| event.span)
    {
        sender
            .host
            .tracer
            .step(parent, StepKind::FilteredOut, &sender.pipe.row.arn)
            .detail("The enrichment returned no events.")
            .record();
    }
    deliver(sender, &Vec::from_iter(&outputs))
        .await
        .into_iter()
        .try_fold(Settled::skipped(), |_, outcome| outcome)
}

async fn deliver(sender: &Sender<'_>, events: &[&Event]) -> Vec<Outcome> {
    process_in_chunks(&sender.pipe.target, events, |range| {
        deliver_chunk(sender, &events[range])
    })
    .await
}

async fn deliver_chunk(sender: &Sender<'_>, events: &[&Event]) -> Vec<Outcome> {
    let stage = &sender.pipe.target;
    if stage.kind != Kind::Function {
        return process_in_order(events, |wave| sender.send_each(stage, wave)).await;
    }
    let fail = |error| Unsettled::Failed(sender.report(stage, error));
    let response = sender.call(stage, events).await;
    response
        .and_then(|response| responses::item_results(&response, events, &fail))
        .unwrap_or_else(|error| vec![Err(error); events.len()])
}
