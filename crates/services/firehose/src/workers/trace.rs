//! Records what one delivery attempt did with the traced records of its batch.

use std::sync::Arc;

use levada_host::Host;
use levada_host::trace::{SpanContext, StepKind};

use crate::model::StreamKey;
use crate::model::checkpoint::Checkpoint;
use crate::record::Record;

/// Maximum total size of the detail texts in one attempt. Beyond it, trace steps are recorded without details.
const DETAIL_BYTES_MAX: usize = 1 << 20;

struct Traced {
    number: usize,
    span: SpanContext,
    kind: StepKind,
    detail: Option<Arc<str>>,
}

#[derive(Default)]
pub(crate) struct AttemptTrace {
    /// The traced records, ordered by record number.
    records: Vec<Traced>,
    last_detail: Option<Arc<str>>,
    detail_bytes: usize,
}

impl AttemptTrace {
    pub(crate) fn new(records: &[Record]) -> Self {
        let traced = records.iter().filter_map(|record| {
            Some(Traced {
                number: record.number,
                span: record.span?,
                kind: StepKind::Delivered,
                detail: None,
            })
        });
        let mut records: Vec<_> = traced.collect();
        records.sort_by_key(|record| record.number);
        Self {
            records,
            ..Self::default()
        }
    }

    /// Sets the trace step to record for `record` once it is marked as done.
    pub(crate) fn set(&mut self, record: &Record, kind: StepKind, detail: impl FnOnce() -> String) {
        let Ok(index) = self
            .records
            .binary_search_by_key(&record.number, |traced| traced.number)
        else {
            return;
        };
        let detail = detail();
        if self.last_detail.as_deref() != Some(&detail) {
            self.detail_bytes += detail.len();
            self.last_detail = (self.detail_bytes <= DETAIL_BYTES_MAX).then(|| detail.into());
        }
        (self.records[index].kind, self.records[index].detail) = (kind, self.last_detail.clone());
    }

    /// Records a trace step for each record. Records that are not done get a failure step with `error`, if there is
    /// one.
    pub(crate) async fn record(
        &self,
        host: &Host,
        stream: &StreamKey,
        checkpoint: &Checkpoint,
        error: Option<&str>,
    ) {
        let arn = stream.arn();
        for record in &self.records {
            let (kind, detail) = match error {
                _ if checkpoint.done.contains(record.number) => {
                    (record.kind, record.detail.as_deref().unwrap_or_default())
                }
                Some(error) => (StepKind::Failed, error),
                None => continue,
            };
            host.tracer
                .step(record.span, kind, &arn)
                .detail(detail)
                .record();
            tokio::task::consume_budget().await;
        }
    }
}
