//! Records trace spans for sampled stream records.

use levada_broker::{RecordOutcome, Stream, StreamRecord};
use levada_engine::proto::Record;
use levada_host::Host;
use levada_host::trace::{Span, StepKind};

use super::context::{Context, arn_of};
use super::shards;

/// Samples records for tracing and attaches their span contexts. Returns the index and the span of each sampled record.
pub(super) fn sample(
    cx: &Context<'_>,
    stream: &Stream,
    records: &mut [StreamRecord],
) -> Vec<(usize, Span)> {
    let sampler = cx
        .host
        .tracer
        .sampler(cx.caller, stream.account, &|| arn_of(stream).to_string());
    sampler.map_or_else(Vec::new, |sampler| sampler.start_records(records))
}

pub(super) fn record_accepted(
    cx: &Context<'_>,
    stream: &Stream,
    spans: Vec<(usize, Span)>,
    results: &[RecordOutcome],
) {
    let mut arn = None;
    for (index, span) in spans {
        if let Some(&RecordOutcome::Stored {
            shard,
            opened_at,
            epoch,
            position,
        }) = results.get(index)
        {
            cx.host
                .tracer
                .finish(
                    span,
                    StepKind::Accepted,
                    arn.get_or_insert_with(|| arn_of(stream).to_string()),
                )
                .id(&shards::number_of(shard, opened_at, epoch, position).to_string())
                .record();
        }
    }
}

/// Records a receive span for each traced record. `reader` describes the consumer.
pub(super) fn received<'a>(
    host: &Host,
    stream: &Stream,
    records: impl IntoIterator<Item = &'a Record>,
    reader: impl Fn() -> String,
) {
    let arn = || arn_of(stream).to_string();
    host.tracer.record_poll(stream.account, &arn, &reader, "");
    let mut texts = None;
    for parent in records.into_iter().filter_map(Record::span_context) {
        let (arn, detail) = texts.get_or_insert_with(|| (arn(), format!("Read by {}.", reader())));
        host.tracer
            .step(parent, StepKind::Received, arn)
            .detail(detail)
            .record();
    }
}
