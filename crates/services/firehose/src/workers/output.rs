//! Stores the objects of a batch and its error output. A record is marked as done only after one of them is confirmed.

use bytes::Bytes;
use levada_broker::{Counted, DeliveredTo};
use levada_host::trace::StepKind;
use tracing::warn;

use crate::error_record::{Details, RecordError};
use crate::model::checkpoint::Checkpoint;
use crate::model::{ERROR_TYPE_PLACEHOLDER, SealedBatch, StreamKey};
use crate::record::Record;
use crate::store::{KeyForm, Stored, WriteError, WriteErrorKind};
use crate::workers::context::WorkerContext;
use crate::workers::objects::Objects;
use crate::workers::retry::Stop;
use crate::workers::trace::AttemptTrace;

/// An error object is written as soon as it reaches this size.
pub(crate) const ERROR_OBJECT_BYTES: usize = 8 << 20;

/// The results of one delivery attempt.
pub(crate) struct Output<'a> {
    pub(crate) context: &'a WorkerContext,
    pub(crate) objects: Objects<'a>,
    pub(crate) stream_key: &'a StreamKey,
    pub(crate) sealed: &'a SealedBatch,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) metric_group: Option<DeliveredTo>,
    /// The destination was updated after the batch was sealed.
    pub(crate) is_outdated: bool,
    /// The destination's last error for records that went to the error output.
    pub(crate) last_error: Option<String>,
    pub(super) trace: AttemptTrace,
}

/// Lines of one error type that are not stored yet.
pub(crate) struct Errors {
    base_key: String,
    lines: Vec<u8>,
    numbers: Vec<usize>,
}

impl Errors {
    pub(crate) fn at(base_key: String) -> Self {
        Self {
            base_key,
            lines: Vec::new(),
            numbers: Vec::new(),
        }
    }
}

impl From<WriteError> for Stop {
    fn from(error: WriteError) -> Self {
        match error.kind {
            WriteErrorKind::NoResponse | WriteErrorKind::Server => Self::Uncertain(error.message),
            _ => Self::Blocked(error.message),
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

    pub(crate) fn count(&self, metric: fn(DeliveredTo) -> Counted, value: u64) {
        if let Some(to) = self.metric_group {
            self.context
                .broker
                .count_at(metric(to), self.stream_key, value);
        }
    }

    /// Counts one request to the destination, and marks the records that it accepted. An empty list means that it failed.
    pub(crate) fn accepted(&mut self, records: &[Record]) {
        let bytes = records.iter().map(|record| record.data.len() as u64);
        self.count(Counted::DeliveryTried, u64::from(!records.is_empty()));
        self.count(Counted::Delivered, records.len() as u64);
        self.count(Counted::DeliveredBytes, bytes.sum());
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
        // The records are about to get another key, but an earlier request may have stored them and lost its response.
        if self.is_outdated && error.kind != WriteErrorKind::NoResponse {
            match stores.find(bucket, &key, size).await {
                Stored::Yes => return Ok(()),
                Stored::No => error.kind = WriteErrorKind::Bucket,
                Stored::Unknown => {}
            }
        }
        Err(error)
    }

    /// An empty buffer for the error type `kind`.
    pub(crate) fn errors(&self, kind: &str) -> Errors {
        // The worker gives every batch an error key before it is delivered.
        let template = self.sealed.error_key.as_ref().unwrap_or(&self.sealed.key);
        Errors::at(template.replace(ERROR_TYPE_PLACEHOLDER, kind))
    }

    /// Adds a record to the error output.
    pub(crate) async fn reject(
        &mut self,
        errors: &mut Errors,
        record: &Record,
        failure: &RecordError,
        details: Option<Details<'_>>,
    ) -> Result<(), Stop> {
        failure
            .write_line(
                &mut errors.lines,
                record,
                self.context.broker.now_ms(),
                details,
            )
            .map_err(|error| Stop::Uncertain(error.to_string()))?;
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

    /// Stores the buffered lines.
    pub(crate) async fn flush(&mut self, errors: &mut Errors) -> Result<(), Stop> {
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
        for number in errors.numbers.drain(..) {
            self.checkpoint.done.insert(number);
        }
        Ok(())
    }
}
