//! Delivers records to a bucket: groups them by key, encodes one object at a time, and stores it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_host::trace::StepKind;
use levada_worker::compute;

use crate::destination::{Compression, Destination};
use crate::error_record::RecordError;
use crate::parquet;
use crate::processors::partition::{self, Partitioner};
use crate::record::Record;
use crate::store::{ObjectExists, WriteErrorKind};
use crate::workers::output::Output;
use crate::workers::retry::{AttemptError, Attempts};

/// The error type of records whose object the store rejected, without dynamic partitioning.
const ERROR_TYPE: &str = "s3-delivery-failed";

/// An object's bytes and its `Content-Encoding`.
type Encoded = (Bytes, Option<&'static str>);

pub(crate) async fn deliver(
    output: &mut Output<'_>,
    destination: &Destination,
    attempts: &mut Attempts,
    records: Vec<Record>,
) -> Result<(), AttemptError> {
    let (context, sealed) = (output.context, output.sealed);
    let mut converter = None;
    if let Some(conversion) = &destination.conversion {
        let schema = conversion
            .schema(&context.broker, output.stream_key)
            .map_err(AttemptError::Failed)?;
        converter = Some(Arc::new((conversion.clone(), schema)));
    }
    let groups = group(output, destination, records).await?;
    let mut writer = Writer {
        output,
        destination,
        attempts,
        denied: None,
    };
    for (key, records) in groups {
        if let Some(converter) = &converter {
            writer.convert(converter, &key, records).await?;
            continue;
        }
        let data = records.iter().map(|record| record.data.clone()).collect();
        let object = encode(data, &sealed.compression, sealed.delimits, &key).await?;
        writer.store(&key, object, &records).await?;
    }
    writer.denied.map_or(Ok(()), Err)
}

/// Groups records by their final object key.
async fn group(
    output: &mut Output<'_>,
    destination: &Destination,
    records: Vec<Record>,
) -> Result<BTreeMap<String, Vec<Record>>, AttemptError> {
    let (key, form) = (&output.sealed.key, output.key_form());
    if !partition::has_partition_keys(key) {
        return Ok([(form.apply(key), records)].into());
    }
    let query = destination.processors.query.clone();
    let mut partitioner = Partitioner::new(records, query, key.clone(), form);
    let mut errors = output.errors(partition::ERROR_TYPE);
    while !partitioner.is_finished() {
        let expressions = &output.context.host.expressions;
        let step = expressions.run(output.stream_key.account, || partitioner.step());
        let rejected = step.await.map_err(AttemptError::Failed)?;
        for (record, failure) in rejected {
            output.reject(&mut errors, &record, &failure, None).await?;
        }
    }
    output.flush(&mut errors).await?;
    Ok(partitioner.objects)
}

/// Concatenates and compresses records.
pub(crate) async fn encode(
    records: Vec<Bytes>,
    compression: &str,
    delimits: bool,
    key: &str,
) -> Result<Encoded, AttemptError> {
    let compression = Compression::from_name(compression).ok_or_else(|| {
        AttemptError::Uncertain(format!(
            "this node does not support the compression {compression}: upgrade it"
        ))
    })?;
    let name = key.rsplit('/').next().unwrap_or_default().to_owned();
    let encoded = compute(move || compression.encode(&records, delimits, &name));
    let encoded = encoded
        .await
        .map_err(|error| AttemptError::Failed(error.to_string()))?;
    let body = encoded.map_err(|error| AttemptError::Failed(error.to_string()))?;
    Ok((body.into(), compression.encoding()))
}

struct Writer<'w, 'a> {
    output: &'w mut Output<'a>,
    destination: &'w Destination,
    attempts: &'w mut Attempts,
    /// The error of a partition that was skipped, and must be retried.
    denied: Option<AttemptError>,
}

impl Writer<'_, '_> {
    /// Stores records as one or more Parquet files.
    async fn convert(
        &mut self,
        converter: &Arc<(parquet::Conversion, parquet::Schema)>,
        key: &str,
        records: Vec<Record>,
    ) -> Result<(), AttemptError> {
        let bytes_max = self.output.sealed.output_bytes_max();
        let mut errors = self.output.errors(parquet::ERROR_TYPE);
        let table = converter.0.table(self.output.stream_key);
        let mut records = records.into_iter();
        while !records.as_slice().is_empty() {
            let (shared, zones) = (
                converter.clone(),
                self.output.context.host.options.time_zones.current(),
            );
            let step = self.output.context.compute(move || {
                let (conversion, schema) = &*shared;
                Ok((
                    conversion.convert(schema, &zones, &mut records, bytes_max)?,
                    records,
                ))
            });
            let converted;
            (converted, records) = step.await.map_err(AttemptError::Failed)?;
            for (record, failure) in converted.rejected {
                let details = parquet::error_details(&table, &record, &failure);
                self.output
                    .reject(&mut errors, &record, &failure, Some(details))
                    .await?;
            }
            self.output.flush(&mut errors).await?;
            if !converted.records.is_empty() {
                self.store(key, (converted.file.into(), None), &converted.records)
                    .await?;
            }
        }
        Ok(())
    }

    /// Stores an object. If the store will never accept it, its records go to the error output.
    async fn store(
        &mut self,
        base_key: &str,
        (body, encoding): Encoded,
        records: &[Record],
    ) -> Result<(), AttemptError> {
        let output = &mut *self.output;
        let (sealed, size) = (output.sealed, body.len());
        let key = output.checkpoint.next_key(base_key);
        if let Err(error) = output.put(&sealed.bucket, &key, body, encoding).await {
            let is_partitioned = partition::has_partition_keys(&sealed.key);
            let age_ms = output.context.broker.now_ms().saturating_sub(sealed.at_ms);
            let is_permanent = match error.kind {
                WriteErrorKind::Object => true,
                WriteErrorKind::Invalid if is_partitioned => true,
                WriteErrorKind::Denied if is_partitioned => age_ms >= self.destination.retry_ms,
                _ => return Err(error.into()),
            };
            if !is_permanent || output.is_outdated {
                self.denied = Some(error.into());
                return Ok(());
            }
            if output.objects.find(&sealed.bucket, &key, size).await != ObjectExists::Yes {
                let failure = RecordError::new("S3.ObjectRejected", &error.message);
                let mut errors = output.errors(if is_partitioned {
                    partition::ERROR_TYPE
                } else {
                    ERROR_TYPE
                });
                for record in records {
                    output.reject(&mut errors, record, &failure, None).await?;
                }
                output.flush(&mut errors).await?;
                output.accepted(&[]);
                return Ok(());
            }
        }
        match &self.destination.redshift {
            Some(redshift) => redshift.load(output, self.attempts, &key, records).await?,
            None => {
                output.accepted(records);
                for record in records {
                    output.trace.set(record, StepKind::Delivered, || {
                        format!("Stored in s3://{}/{key}.", sealed.bucket)
                    });
                }
            }
        }
        output.checkpoint.confirm_key(base_key);
        Ok(())
    }
}
