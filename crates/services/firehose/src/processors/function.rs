//! The Lambda processor, which transforms, drops or fails records.
//!
//! Source: "Transform source data in Amazon Data Firehose" in its developer guide, and recordings of AWS's error output.

use std::collections::HashMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_host::random;
use levada_outbound::Invocation;
use levada_outbound::limits::FUNCTION_RESPONSE_BYTES_MAX;
use levada_wire::kinesis::ShardId;
use levada_worker::{BatchLimit, RetryPolicy};
use serde::Serialize;

use crate::error_record::RecordError;
use crate::json::{Json, documents, member, text};
use crate::model::{Progress, StreamKey};
use crate::record::{KINESIS_KEY_BYTES_MAX, Record};
use crate::shapes::{Processor, ProcessorParameterName as Parameter};
use crate::workers::context::WorkerContext;
use crate::workers::retry::{AttemptError, Updates};

pub(crate) const ERROR_TYPE: &str = "processing-failed";
const SIZE_MB_DEFAULT: f64 = 1.0;
const RETRIES_DEFAULT: u32 = 3;
const RETRIES_MAX: u32 = 300;
const BYTES_PER_MIB: f64 = 1_048_576.0;
/// Upper bounds for the JSON around an event's records, a record's data, and its partition key.
const EVENT_OVERHEAD_BYTES: usize = 1_024;
const RECORD_OVERHEAD_BYTES: usize = 128;
const ORIGIN_OVERHEAD_BYTES: usize = 256;
/// JSON escaping expands one byte to at most six.
const ESCAPE_FACTOR: usize = 6;
/// The delays between invocations with the same records.
const INVOCATION_RETRY_POLICY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(60));
pub(crate) const CONCURRENT_INVOCATIONS: usize = 4;
/// Maximum number of records in one Lambda event.
const EVENT_RECORDS_MAX: usize = 10_000;
/// Maximum number of partition keys in one response. Parsed keys take far more memory than their JSON.
const RESPONSE_KEYS_MAX: usize = 200_000;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Function {
    /// The function's ARN as configured, including any version or alias.
    arn: String,
    bytes_max: usize,
    retries: u32,
}

/// A transformed record, or None if the function dropped it.
pub(crate) type Transformed = Result<Option<Record>, RecordError>;

/// The context that all invocations for one batch share.
pub(crate) struct Invoker<'a> {
    pub(crate) context: &'a WorkerContext,
    pub(crate) stream_key: &'a StreamKey,
    pub(crate) source_arn: Option<&'a str>,
    /// When the batch was sealed. Record ids begin with it.
    pub(crate) sealed_ms: u64,
    pub(crate) updates: Updates,
    pub(crate) memory: &'a levada_host::delivery::Permit,
}

/// An entry of a function's response.
pub(crate) struct ResponseRecord {
    record_id: String,
    result: String,
    data: Option<String>,
    partition_keys: Vec<(String, String)>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    invocation_id: String,
    delivery_stream_arn: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_kinesis_stream_arn: Option<&'a str>,
    region: &'a str,
    records: Vec<EventRecord<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventRecord<'a> {
    record_id: &'a str,
    approximate_arrival_timestamp: u64,
    data: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kinesis_record_metadata: Option<KinesisRecordMetadata<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct KinesisRecordMetadata<'a> {
    sequence_number: String,
    subsequence_number: usize,
    partition_key: &'a str,
    shard_id: String,
    approximate_arrival_timestamp: u64,
}

impl Function {
    pub(crate) fn arn(&self) -> &str {
        &self.arn
    }

    pub(crate) fn new(processor: &Processor) -> Result<Self, String> {
        let arn = processor
            .parameter(Parameter::LambdaArn)
            .unwrap_or_default();
        if !arn.starts_with("arn:") || !arn.contains(":function:") {
            return Err(format!(
                "Invalid LambdaArn {arn:?}: expected an ARN such as arn:aws:lambda:us-east-1:000000000000:function:clean."
            ));
        }
        let invalid = |name: &str, expected: &str| {
            format!("{name} of the Lambda processor must be {expected}.")
        };
        let size_mb = match processor.parameter(Parameter::BufferSizeInMbs) {
            None => SIZE_MB_DEFAULT,
            Some(text) => text
                .parse()
                .ok()
                .filter(|size| (0.2..=3.0).contains(size))
                .ok_or_else(|| invalid("BufferSizeInMBs", "between 0.2 and 3"))?,
        };
        let retries = match processor.parameter(Parameter::NumberOfRetries) {
            None => RETRIES_DEFAULT,
            Some(text) => text
                .parse()
                .ok()
                .filter(|retries| *retries <= RETRIES_MAX)
                .ok_or_else(|| invalid("NumberOfRetries", "a number up to 300"))?,
        };
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "between 0.2 and 3 MiB"
        )]
        let bytes_max = (size_mb * BYTES_PER_MIB) as usize;
        Ok(Self {
            arn: arn.to_owned(),
            bytes_max,
            retries,
        })
    }

    /// Splits records into events.
    pub(crate) fn events<'r>(&self, records: &'r [Record]) -> Vec<&'r [Record]> {
        split(records, self.bytes_max).collect()
    }

    /// Returns an upper bound for the number of invocations. An event is closed only when it is full, so any two
    /// consecutive events together exceed a limit.
    pub(crate) fn invocations_max(&self, records: u64, bytes: u64, with_origins: bool) -> u64 {
        let origin_bytes = usize::from(with_origins)
            * (ORIGIN_OVERHEAD_BYTES + ESCAPE_FACTOR * KINESIS_KEY_BYTES_MAX);
        1 + 2 * bytes / self.bytes_max as u64
            + records / EVENT_RECORDS_MAX as u64
            + 2 * records * origin_bytes as u64 / FUNCTION_RESPONSE_BYTES_MAX as u64
    }

    /// Invokes the function, with retries, and returns a result for each record.
    pub(crate) async fn transform(
        &self,
        invoker: &Invoker<'_>,
        batch: &[Record],
    ) -> Result<Vec<Transformed>, AttemptError> {
        let ids: Vec<String> = batch
            .iter()
            .map(|record| format!("{}{:010}", invoker.sealed_ms, record.number))
            .collect();
        let mut attempts = 0;
        loop {
            attempts += 1;
            invoker
                .context
                .authorize_function(invoker.stream_key, &self.arn)
                .map_err(AttemptError::Failed)?;
            let invocation = self.invocation(invoker, &ids, batch);
            let response = invoker
                .updates
                .run(invoker.context.invoke(&invocation))
                .await;
            let response =
                response.unwrap_or_else(|_| Err("the function did not respond".to_owned()));
            let (code, reason, is_final) = match response {
                Ok(body) => match invoker.context.compute(move || parse_response(&body)).await {
                    Ok(entries) => return Ok(match_results(entries, &ids, batch)),
                    Err(reason) => {
                        let reason = format!(
                            "The function's response is not {{\"records\": [...]}}: {reason}"
                        );
                        ("Lambda.JsonProcessingException", reason, true)
                    }
                },
                Err(reason) => ("Lambda.FunctionError", reason, attempts > self.retries),
            };
            if !is_final {
                Progress::store_error(&invoker.context.broker, invoker.stream_key, &reason).await;
                tokio::select! {
                    () = tokio::time::sleep(INVOCATION_RETRY_POLICY.delay(attempts)) => {}
                    () = invoker.updates.updated() => {}
                    // A long series of retries must not hold memory that other delivery streams need.
                    () = invoker.memory.contended(), if attempts > RETRIES_DEFAULT => return Err(AttemptError::Uncertain(reason)),
                }
            }
            // Stop retrying if the destination was updated, because the update may have corrected the function.
            if invoker.updates.is_updated() {
                return Err(AttemptError::Failed(reason));
            }
            if is_final {
                return Ok(vec![
                    Err(RecordError {
                        attempts,
                        ..RecordError::new(code, &reason)
                    });
                    batch.len()
                ]);
            }
        }
    }

    fn invocation(&self, invoker: &Invoker<'_>, ids: &[String], batch: &[Record]) -> Invocation {
        let records = ids.iter().zip(batch).map(|(id, record)| EventRecord {
            record_id: id,
            approximate_arrival_timestamp: record.at_ms,
            data: BASE64_STANDARD.encode(&record.data),
            kinesis_record_metadata: record.origin.as_ref().map(|origin| KinesisRecordMetadata {
                sequence_number: origin.sequence_number.to_string(),
                subsequence_number: origin.subsequence_number,
                partition_key: origin.truncated_key(),
                shard_id: ShardId(origin.sequence_number.shard.into()).to_string(),
                approximate_arrival_timestamp: record.at_ms,
            }),
        });
        let event = Event {
            invocation_id: random::uuid().text().to_string(),
            delivery_stream_arn: invoker.stream_key.arn(),
            source_kinesis_stream_arn: invoker.source_arn,
            region: invoker.stream_key.region.as_str(),
            records: records.collect(),
        };
        Invocation {
            function_arn: self.arn.clone(),
            payload: serde_json::to_vec(&event).unwrap_or_default().into(),
        }
    }
}

/// Parses a response. It bypasses serde, which would round the numbers among the partition keys.
pub(crate) fn parse_response(body: &[u8]) -> Result<Vec<ResponseRecord>, String> {
    let mut documents = documents(body)?;
    let response = documents.next().ok_or("the response is empty")??;
    let (Some(Json::Array(entries)), None) = (member(&response, "records"), documents.next())
    else {
        return Err("expected one object with a list of records".to_owned());
    };
    let (mut parsed, mut key_count) = (Vec::new(), 0);
    for entry in entries {
        let string = |name| match member(entry, name) {
            Some(Json::String(text)) => Ok(text.to_string()),
            _ => Err(format!("a record is missing the string field {name}")),
        };
        let keys = match member(entry, "metadata")
            .and_then(|metadata| member(metadata, "partitionKeys"))
        {
            Some(Json::Object(keys)) => keys.as_slice(),
            _ => &[],
        };
        key_count += keys.len();
        if key_count > RESPONSE_KEYS_MAX {
            return Err(format!(
                "the response has more than {RESPONSE_KEYS_MAX} partition keys"
            ));
        }
        let keys = keys
            .iter()
            .filter(|(_, value)| !matches!(value, Json::Null));
        parsed.push(ResponseRecord {
            record_id: string("recordId")?,
            result: string("result")?,
            data: string("data").ok(),
            partition_keys: keys
                .map(|(name, value)| (name.to_string(), text(value).into_owned()))
                .collect(),
        });
    }
    Ok(parsed)
}

/// Matches the entries of a response to the records of its event.
fn match_results(
    entries: Vec<ResponseRecord>,
    ids: &[String],
    batch: &[Record],
) -> Vec<Transformed> {
    let mut by_id: HashMap<&str, Vec<ResponseRecord>> =
        ids.iter().map(|id| (id.as_str(), Vec::new())).collect();
    for entry in entries {
        if let Some(found) = by_id.get_mut(entry.record_id.as_str()) {
            found.push(entry);
        }
    }
    let results = ids.iter().zip(batch).map(|(id, record)| {
        apply_result(record, &by_id[id.as_str()])
            .map_err(|(code, reason)| RecordError::new(code, reason))
    });
    results.collect()
}

/// Applies the response entries that have a record's id. An error is a code and a message.
fn apply_result(
    record: &Record,
    entries: &[ResponseRecord],
) -> Result<Option<Record>, (&'static str, &'static str)> {
    let entry = match entries {
        [entry] => entry,
        [] => {
            return Err((
                "Lambda.MissingRecordId",
                "One or more record Ids were not returned. Ensure that the Lambda function returns all received record Ids.",
            ));
        }
        _ => {
            return Err((
                "Lambda.DuplicatedRecordId",
                "Multiple records were returned with the same record Id. Ensure that the Lambda function returns a unique record Id for each record.",
            ));
        }
    };
    match entry.result.as_str() {
        "Ok" => match entry.data.as_ref().map(|data| BASE64_STANDARD.decode(data)) {
            Some(Ok(data)) => Ok(Some(Record {
                keys: entry.partition_keys.clone(),
                data: data.into(),
                ..record.clone()
            })),
            None => Err((
                "Lambda.InvalidReturnFormat",
                "The Lambda function returned a record with the result Ok but no data.",
            )),
            Some(Err(_)) => Err((
                "Lambda.FunctionError",
                "The Lambda function returned record data that is not valid base64.",
            )),
        },
        "Dropped" => Ok(None),
        "ProcessingFailed" => Err((
            "Lambda.ProcessingFailedStatus",
            "ProcessingFailed status set for record",
        )),
        _ => Err((
            "Lambda.InvalidReturnFormat",
            "The Lambda function returned a result other than Ok, Dropped or ProcessingFailed.",
        )),
    }
}

/// Splits records so that each event has at most `bytes_max` of data, and fits Lambda's payload limit.
fn split(records: &[Record], bytes_max: usize) -> impl Iterator<Item = &[Record]> {
    let mut rest = records;
    std::iter::from_fn(move || {
        let limit = |records, bytes| BatchLimit { records, bytes };
        let count = limit(EVENT_RECORDS_MAX, bytes_max).fit(rest, |record| record.data.len());
        let encoded = |record: &Record| {
            let origin = record.origin.as_ref().map_or(0, |origin| {
                ORIGIN_OVERHEAD_BYTES + ESCAPE_FACTOR * origin.truncated_key().len()
            });
            record.data.len().div_ceil(3) * 4 + RECORD_OVERHEAD_BYTES + origin
        };
        let count =
            limit(count, FUNCTION_RESPONSE_BYTES_MAX - EVENT_OVERHEAD_BYTES).fit(rest, encoded);
        let (batch, others) = rest.split_at(count);
        rest = others;
        (count > 0).then_some(batch)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(data: &'static str) -> Record {
        Record::new(data.into(), 7)
    }

    #[test]
    fn each_record_is_transformed_dropped_or_failed() {
        let ids = ["a", "b", "c", "d", "e"].map(str::to_owned);
        let batch = ["1", "2", "3", "4", "5"].map(record);
        let response = serde_json::json!({ "records": [
            { "recordId": "c", "result": "ProcessingFailed", "data": "Mw==" },
            { "recordId": "b", "result": "Dropped" },
            { "recordId": "a", "result": "Ok", "data": "b25l", "metadata": { "partitionKeys": { "customer": 7 } } },
            { "recordId": "d", "result": "Ok", "data": "NA==" },
            { "recordId": "d", "result": "Ok", "data": "NA==" },
        ] });
        let results = match_results(
            parse_response(response.to_string().as_bytes()).unwrap(),
            &ids,
            &batch,
        );
        let transformed = results[0].clone().unwrap().unwrap();
        assert_eq!(transformed.data, "one");
        assert_eq!(transformed.keys, [("customer".to_owned(), "7".to_owned())]);
        assert_eq!(results[1], Ok(None));
        let codes: Vec<_> = results[2..]
            .iter()
            .map(|result| result.clone().unwrap_err().code)
            .collect();
        assert_eq!(
            codes,
            [
                "Lambda.ProcessingFailedStatus",
                "Lambda.DuplicatedRecordId",
                "Lambda.MissingRecordId"
            ]
        );
    }

    #[test]
    fn lambda_events_stay_within_size_and_record_limits() {
        let records = vec![record("123456789"); 100];
        let counts: Vec<usize> = split(&records, 90).map(<[_]>::len).collect();
        assert_eq!(counts, [10; 10]);
        // An oversized record gets an event of its own.
        assert_eq!(split(&records[..2], 1).count(), 2);
        assert_eq!(split(&[], 1).count(), 0);
        let small = vec![record(""); 100_000];
        assert!(split(&small, 90).count() > 1);
    }
}
