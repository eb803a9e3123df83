//! Stores the objects of a batch and its error output. A record is marked as done only after one of them is confirmed.

use bytes::Bytes;
use levada_broker::{DestinationKind, SampleKind};
use levada_host::delivery::ErrorKind;
use levada_host::trace::StepKind;
use tracing::warn;

use crate::error_record::{Details, RecordError};
use crate::model::checkpoint::Checkpoint;
use crate::model::{ERROR_TYPE_PLACEHOLDER, SealedBatch, StreamKey};
use crate::record::Record;
use crate::store::{KeyForm, ObjectExists, WriteError, WriteErrorKind};
use crate::workers::context::{SENDER, WorkerContext};
use crate::workers::objects::Objects;
use crate::workers::retry::AttemptError;
use crate::workers::trace::AttemptTrace;

/// An error object is written as soon as it reaches this size.
pub(crate) const ERROR_OBJECT_BYTES: usize = 8 << 20;

/// The `target` label of the delivery metric for records that failed before they reached their destination.
const ERROR_OUTPUT: &str = "error_output";

/// The results of one delivery attempt.
pub(crate) struct Output<'a> {
    pub(crate) context: &'a WorkerContext,
    pub(crate) objects: Objects<'a>,
    pub(crate) stream_key: &'a StreamKey,
    pub(crate) sealed: &'a SealedBatch,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) metric_group: Option<DestinationKind>,
    /// The destination was updated after the batch was sealed.
    pub(crate) is_outdated: bool,
    pub(crate) rejections: Rejections,
    pub(super) trace: AttemptTrace,
}

/// The records of a batch that went to the error output.
#[derive(Default)]
pub(crate) struct Rejections {
    count: usize,
    last_error: String,
}

impl Rejections {
    pub(crate) fn add(&mut self, count: usize, error: String) {
        (self.count, self.last_error) = (self.count + count, error);
    }

    /// The delivery stream's last error after this batch.
    pub(crate) fn summary(&self) -> Option<String> {
        let Self { count, last_error } = self;
        let noun = if *count == 1 { "record" } else { "records" };
        (*count > 0).then(|| {
            format!("{count} {noun} of the last batch went to the error output: {last_error}")
        })
    }
}

/// Buffered error output lines of one error type.
pub(crate) struct Errors {
    base_key: String,
    lines: Vec<u8>,
    numbers: Vec<usize>,
    first_error: String,
    /// The metric's `target` label for counting these records as failed attempts. `None` if their requests were counted
    /// already.
    target_kind: Option<&'static str>,
}

impl Errors {
    pub(crate) fn at(base_key: String) -> Self {
        Self {
            base_key,
            lines: Vec::new(),
            numbers: Vec::new(),
            first_error: String::new(),
            target_kind: None,
        }
    }
}

impl From<WriteError> for AttemptError {
    fn from(error: WriteError) -> Self {
        match error.kind {
            WriteErrorKind::NoResponse | WriteErrorKind::Server => Self::Uncertain(error.message),
            _ => Self::Failed(error.message),
        }
    }
}

impl Output<'_> {
    pub(crate) fn key_form(&self) -> KeyForm {
        match self.sealed.settings {
            Some(_) => KeyForm::Minimal,
            None => KeyForm::Encoded,
        }
    }

    pub(crate) fn count(&self, metric: fn(DestinationKind) -> SampleKind, value: u64) {
        if let Some(to) = self.metric_group {
            self.context
                .broker
                .count_sample_by_name(metric(to), self.stream_key, value);
        }
    }

    /// Updates the metrics for one request to the destination, and marks the accepted records as done. Empty `records`
    /// means that the request failed.
    pub(crate) fn accepted(&mut self, records: &[Record]) {
        let bytes = records.iter().map(|record| record.data.len() as u64);
        self.count(SampleKind::DeliveryAttempt, u64::from(!records.is_empty()));
        self.count(SampleKind::Delivered, records.len() as u64);
        self.count(SampleKind::DeliveredBytes, bytes.sum());
        for record in records {
            self.checkpoint.done.insert(record.number);
        }
    }

    /// Writes an object.
    pub(crate) async fn put(
        &self,
        bucket: &str,
        key: &str,
        body: Bytes,
        encoding: Option<&'static str>,
    ) -> Result<(), WriteError> {
        let (stores, key, size) = (&self.objects, self.key_form().apply(key), body.len());
        let Err(mut error) = stores.put(bucket, &key, body, encoding).await else {
            return Ok(());
        };
        // The destination was updated, so the records will get a new key. To avoid duplicates, check whether an earlier
        // request stored them but lost its response.
        if self.is_outdated && error.kind != WriteErrorKind::NoResponse {
            match stores.find(bucket, &key, size).await {
                ObjectExists::Yes => return Ok(()),
                ObjectExists::No => error.kind = WriteErrorKind::Bucket,
                ObjectExists::Unknown => {}
            }
        }
        Err(error)
    }

    /// An empty buffer for the error type `kind`.
    pub(crate) fn errors(&self, kind: &str) -> Errors {
        // The worker gives every batch an error key before it is delivered.
        let template = self.sealed.error_key.as_ref().unwrap_or(&self.sealed.key);
        Errors {
            target_kind: Some(ERROR_OUTPUT),
            ..Errors::at(template.replace(ERROR_TYPE_PLACEHOLDER, kind))
        }
    }

    /// Adds a record to the error output.
    pub(crate) async fn reject(
        &mut self,
        errors: &mut Errors,
        record: &Record,
        failure: &RecordError,
        details: Option<Details<'_>>,
    ) -> Result<(), AttemptError> {
        if errors.numbers.is_empty() {
            errors.first_error = match details {
                // Omit the message, because parser errors quote the record's data.
                None | Some(Details::Conversion { .. }) => failure.code.to_string(),
                Some(_) => format!("{}: {}", failure.code, failure.message),
            };
        }
        failure
            .write_line(
                &mut errors.lines,
                record,
                self.context.broker.now_ms(),
                details,
            )
            .map_err(|error| AttemptError::Uncertain(error.to_string()))?;
        errors.numbers.push(record.number);
        // The message of an error can quote the record.
        self.trace.set(record, StepKind::DeadLettered, || {
            format!(
                "{}. The record and the error are in {}.",
                failure.code, errors.base_key
            )
        });
        if errors.lines.len() >= ERROR_OBJECT_BYTES {
            self.flush(errors).await?;
        }
        tokio::task::consume_budget().await;
        Ok(())
    }

    /// Writes the buffered lines to the error output.
    pub(crate) async fn flush(&mut self, errors: &mut Errors) -> Result<(), AttemptError> {
        if errors.numbers.is_empty() {
            return Ok(());
        }
        let bucket = self
            .sealed
            .error_bucket
            .as_ref()
            .unwrap_or(&self.sealed.bucket);
        let key = self.checkpoint.next_key(&errors.base_key);
        self.put(bucket, &key, std::mem::take(&mut errors.lines).into(), None)
            .await?;
        self.checkpoint.confirm_key(&errors.base_key);
        warn!(stream = %self.stream_key, records = errors.numbers.len(), bucket, key, "failed records were written to the error output");
        let count = errors.numbers.len();
        self.rejections
            .add(count, std::mem::take(&mut errors.first_error));
        if let Some(kind) = errors.target_kind {
            self.context.host.deliveries.count(
                SENDER.service,
                kind,
                Some(ErrorKind::Failed),
                count,
            );
        }
        for number in errors.numbers.drain(..) {
            self.checkpoint.done.insert(number);
        }
        Ok(())
    }
}
