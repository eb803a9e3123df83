//! Destinations other than buckets. This file batches and retries requests for those that use HTTP, and writes the records that
//! they reject to the error output.

mod http_endpoint;
mod open_search;
pub(crate) mod redshift;
pub(crate) mod splunk;

use std::borrow::Cow;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use levada_host::delivery::ErrorKind;
use levada_outbound::{
    Call, CallError, CallResponse, Client, Endpoint, EndpointHealth, Origin, Version,
};
use levada_worker::BatchLimit;

use self::http_endpoint::HttpEndpoint;
use self::open_search::OpenSearch;
use self::splunk::Splunk;
use crate::error_record::{Details, RecordError};
use crate::model::StreamKey;
use crate::model::checkpoint::derive_id;
use crate::model::destination::Kind;
use crate::record::Record;
use crate::shapes::DestinationSettings;
use crate::workers::context::{SENDER, WorkerContext};
use crate::workers::output::{Errors, Output};
use crate::workers::retry::{AttemptError, Attempts};

/// The response timeout, as on AWS.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(180);
/// Maximum number of bytes read from a response, as on AWS. The limit for a bulk response grows with its number of
/// documents.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of records in a request, from AWS's specification for HTTP endpoints.
const REQUEST_RECORDS_MAX: usize = 10_000;
/// Bytes of a request body besides its records.
const ENVELOPE_BYTES: usize = 128;
/// Maximum number of characters of a response that an error message quotes.
const QUOTED_CHARS_MAX: usize = 1_000;

pub(crate) enum HttpSink {
    Http(HttpEndpoint),
    OpenSearch(OpenSearch),
    Splunk(Splunk),
}

/// The records of one HTTP request.
pub(crate) struct Request<'a> {
    /// The request ID, which is the same in each attempt.
    pub(crate) id: &'a str,
    pub(crate) stream_key: &'a StreamKey,
    pub(crate) records: &'a [Record],
    /// When the batch was sealed.
    pub(crate) at_ms: u64,
}

/// The result of a request for one record.
#[derive(Clone)]
enum Outcome {
    Accepted,
    Retryable(RecordError),
    Rejected(RecordError),
}

impl HttpSink {
    /// Returns None for a destination that does not use HTTP.
    pub(crate) fn new(kind: Kind, settings: &DestinationSettings) -> Result<Option<Self>, String> {
        Ok(Some(match kind {
            Kind::S3 | Kind::Redshift | Kind::Channel => return Ok(None),
            Kind::HttpEndpoint => Self::Http(HttpEndpoint::new(settings)?),
            Kind::OpenSearch | Kind::Elasticsearch => {
                Self::OpenSearch(OpenSearch::new(kind, settings)?)
            }
            Kind::Splunk => Self::Splunk(Splunk::new(settings)?),
        }))
    }

    /// The URL without credentials and query.
    pub(crate) fn address(&self) -> String {
        let url = match self {
            Self::Http(endpoint) => &endpoint.url,
            Self::OpenSearch(index) => &index.url,
            Self::Splunk(collector) => &collector.url,
        };
        url.without_user()
            .split('?')
            .next()
            .unwrap_or_default()
            .to_owned()
    }

    pub(crate) const fn error_type(&self) -> &'static str {
        match self {
            Self::Http(_) => http_endpoint::ERROR_TYPE,
            Self::OpenSearch(index) => index.error_type(),
            Self::Splunk(_) => splunk::ERROR_TYPE,
        }
    }

    /// Sends records in requests of at most `bytes_max`, and writes those that are not accepted to the error output.
    pub(crate) async fn deliver(
        &self,
        output: &mut Output<'_>,
        attempts: &mut Attempts,
        mut records: &[Record],
        bytes_max: u64,
    ) -> Result<(), AttemptError> {
        let mut errors = Errors::at(output.sealed.key.clone());
        while !records.is_empty() {
            let (request, rest) = records.split_at(self.request_len(records, bytes_max as usize));
            let sent = self
                .send_with_retries(output, attempts, &mut errors, request.to_vec())
                .await;
            if matches!(sent, Err(AttemptError::Interrupted)) && !attempts.updates.is_updated() {
                // Store the rejected records before yielding the memory. Otherwise every attempt would start by
                // resending them.
                output.flush(&mut errors).await?;
            }
            sent?;
            records = rest;
        }
        output.flush(&mut errors).await
    }

    /// How many of the first records fit in one request; at least one.
    fn request_len(&self, records: &[Record], bytes_max: usize) -> usize {
        let (records_max, bytes_max) = match self {
            Self::OpenSearch(_) => (
                open_search::BULK_DOCUMENTS_MAX,
                bytes_max.min(open_search::BULK_BYTES_MAX),
            ),
            _ => (REQUEST_RECORDS_MAX, bytes_max),
        };
        let limit = BatchLimit {
            records: records_max,
            bytes: bytes_max.saturating_sub(ENVELOPE_BYTES),
        };
        limit.fit(records, |record| match self {
            Self::Http(_) => record.data.len().div_ceil(3) * 4 + r#",{"data":""}"#.len(),
            Self::OpenSearch(index) => record.data.len() + index.action_bytes_max(),
            Self::Splunk(_) => record.data.len() + 1,
        })
    }

    async fn send_with_retries(
        &self,
        output: &mut Output<'_>,
        attempts: &mut Attempts,
        errors: &mut Errors,
        mut records: Vec<Record>,
    ) -> Result<(), AttemptError> {
        let (context, stream_key, sealed) = (output.context, output.stream_key, output.sealed);
        let id = sealed.request_id.as_deref().unwrap_or_default();
        let is_whole_batch = records.len() == output.checkpoint.counts.values().sum::<usize>();
        let mut rejected = Vec::new();
        while !records.is_empty() {
            attempts.count += 1;
            let request = Request {
                id,
                stream_key,
                records: &records,
                at_ms: sealed.at_ms,
            };
            let outcomes = attempts
                .updates
                .run(self.send(context, &request, is_whole_batch))
                .await?;
            let sent = records.len();
            let (mut accepted, mut retryable) = (Vec::new(), Vec::new());
            let counted = |failure| RecordError {
                attempts: attempts.count,
                ..failure
            };
            for (record, outcome) in records.drain(..).zip(outcomes) {
                match outcome {
                    Outcome::Accepted => accepted.push(record),
                    Outcome::Retryable(failure) => retryable.push((record, counted(failure))),
                    Outcome::Rejected(failure) => rejected.push((record, counted(failure))),
                }
            }
            output.accepted(&accepted);
            context
                .host
                .deliveries
                .count(SENDER.service, "http", None, accepted.len());
            context.host.deliveries.count(
                SENDER.service,
                "http",
                Some(ErrorKind::Failed),
                sent - accepted.len(),
            );
            let Some((_, failure)) = retryable.first() else {
                attempts.reset();
                break;
            };
            if attempts
                .retry(context, stream_key, &failure.message, failure.retry_after)
                .await?
            {
                records.extend(retryable.into_iter().map(|(record, _)| record));
            } else {
                rejected.append(&mut retryable);
                attempts.count = 0;
            }
        }
        for (record, failure) in rejected {
            output
                .reject(
                    errors,
                    &record,
                    &failure,
                    Some(self.error_details(id, &record)),
                )
                .await?;
        }
        Ok(())
    }

    /// Sends records once, and returns an outcome for each.
    async fn send(
        &self,
        context: &WorkerContext,
        request: &Request<'_>,
        is_whole_batch: bool,
    ) -> Vec<Outcome> {
        let outcome = match self {
            Self::Http(endpoint) if is_whole_batch => endpoint.send(context, request).await,
            Self::Http(endpoint) => {
                // Endpoints deduplicate by request ID, so each distinct set of records needs its own ID.
                let first = request.records.first().map_or(0, |record| record.number);
                let id = derive_id(request.id, first, request.records.len());
                endpoint
                    .send(
                        context,
                        &Request {
                            id: &id,
                            ..*request
                        },
                    )
                    .await
            }
            Self::OpenSearch(index) => return index.send(context, request).await,
            Self::Splunk(collector) => collector.send(context, request).await,
        };
        vec![outcome; request.records.len()]
    }

    fn error_details(&self, id: &str, record: &Record) -> Details<'_> {
        let number = record.number;
        match self {
            Self::Http(_) => Details::HttpEndpoint {
                subsequence_number: number,
                data_id: format!("{id}-{number}"),
            },
            Self::OpenSearch(index) => index.error_details(id, record),
            Self::Splunk(_) => Details::Splunk {
                event_id: format!("{id}.{number}"),
            },
        }
    }
}

/// Builds a header map, skipping empty values.
fn headers<const N: usize>(pairs: [(&'static str, &str); N]) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs.into_iter().filter(|(_, value)| !value.is_empty()) {
        let value = HeaderValue::from_bytes(value.as_bytes());
        let value =
            value.map_err(|_| format!("the value of {name} is not valid in an HTTP header"))?;
        headers.insert(HeaderName::from_static(name), value);
    }
    Ok(headers)
}

async fn post(
    client: &Client,
    endpoint: &Endpoint,
    headers: HeaderMap,
    body: bytes::Bytes,
    response_bytes_max: usize,
) -> Result<CallResponse, CallError> {
    let call = Call {
        endpoint,
        origin: Origin::User,
        health: EndpointHealth::Healthy,
        version: Version::Http1,
        identity_key: None,
        method: Method::POST,
        headers,
        body,
    };
    let called = client.call_within(call, RESPONSE_TIMEOUT, response_bytes_max);
    called.await
}

fn unexpected_response(code: impl Into<Cow<'static, str>>, response: &CallResponse) -> RecordError {
    let body: String = response.text().chars().take(QUOTED_CHARS_MAX).collect();
    let message = format!("the endpoint returned {}: {body}", response.status.as_u16());
    RecordError {
        retry_after: response.retry_after(),
        ..RecordError::new(code, &message)
    }
}
