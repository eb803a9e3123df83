//! Delivers each record to OpenSearch or Elasticsearch as a document, through the bulk API.
//!
//! Sources: "Configure destination settings" and "Handle data delivery failures" in the Firehose developer guide.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::StatusCode;
use levada_host::time_zones::Zone;
use levada_outbound::Endpoint;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::{Outcome, RESPONSE_BYTES_MAX, Request, headers, post, unexpected_response};
use crate::destination::time_pattern::{TimePattern, time_in};
use crate::error_record::{Details, RecordError};
use crate::model::destination::Kind;
use crate::record::Record;
use crate::shapes::{
    DefaultDocumentIdFormat, DestinationSettings, ElasticsearchIndexRotationPeriod as Rotation,
};
use crate::workers::context::WorkerContext;

/// The path of the bulk API. `filter_path` limits the response to each document's result.
const BULK_PATH: &str =
    "/_bulk?filter_path=errors,items.*.status,items.*.error.type,items.*.error.reason";
/// Limits of one bulk request. AWS's smallest instances accept 10 MiB.
pub(super) const BULK_DOCUMENTS_MAX: usize = 2_000;
pub(super) const BULK_BYTES_MAX: usize = 8 << 20;
/// Bytes of a document's action line besides the names of its index and type.
const ACTION_LINE_OVERHEAD_BYTES: usize = 112;
/// Response bytes allowed for each bulk item, in addition to the document text that its error may quote.
const RESPONSE_ITEM_BYTES: usize = 4_096;

pub(crate) struct OpenSearch {
    pub(super) url: Endpoint,
    kind: Kind,
    index: String,
    index_suffix: TimePattern,
    /// The document type, which Elasticsearch requires before version 7.
    document_type: Option<String>,
    has_ids: bool,
}

/// The line that precedes a document in a bulk request.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Action<'a> {
    Create(Target<'a>),
    Index(Target<'a>),
}

#[derive(Serialize)]
struct Target<'a> {
    #[serde(rename = "_index")]
    index: String,
    #[serde(rename = "_type", skip_serializing_if = "Option::is_none")]
    document_type: Option<&'a str>,
    #[serde(rename = "_id", skip_serializing_if = "Option::is_none")]
    id: Option<String>,
}

fn index_suffix(rotation: Rotation) -> Result<TimePattern, String> {
    TimePattern::parse(match rotation {
        Rotation::NoRotation => "",
        Rotation::OneHour => "-yyyy-MM-dd-HH",
        Rotation::OneDay => "-yyyy-MM-dd",
        Rotation::OneWeek => "-YYYY-'w'ww",
        Rotation::OneMonth => "-yyyy-MM",
    })
}

#[derive(Deserialize)]
struct BulkResponse {
    #[serde(default)]
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    #[serde(alias = "create")]
    index: ItemResult,
}

#[derive(Deserialize)]
struct ItemResult {
    status: u16,
    error: Option<ItemError>,
}

#[derive(Default, Deserialize)]
struct ItemError {
    r#type: Option<String>,
    reason: Option<String>,
}

impl OpenSearch {
    pub(super) fn new(kind: Kind, settings: &DestinationSettings) -> Result<Self, String> {
        let url = settings.cluster_endpoint.as_ref();
        let url =
            url.ok_or("ClusterEndpoint is missing. A DomainARN cannot be resolved to a URL.")?;
        let index = settings.index_name.clone().unwrap_or_default();
        let is_forbidden =
            |c: char| c.is_uppercase() || c.is_control() || "\\/*?\"<>| ,#:".contains(c);
        if index.starts_with(['-', '_', '+']) || index.contains(is_forbidden) {
            return Err(format!(
                "Invalid IndexName {index:?}: use lower-case letters, digits, hyphens and underscores."
            ));
        }
        let ids = settings.document_id_options.clone().unwrap_or_default();
        Ok(Self {
            url: Endpoint::parse(url)
                .map_err(|error| format!("Invalid ClusterEndpoint: {error}"))?,
            kind,
            index,
            index_suffix: index_suffix(settings.index_rotation_period.unwrap_or(Rotation::OneDay))?,
            document_type: settings.type_name.clone().filter(|name| !name.is_empty()),
            has_ids: ids.default_document_id_format != DefaultDocumentIdFormat::NoDocumentId,
        })
    }

    pub(super) const fn error_type(&self) -> &'static str {
        match self.kind {
            Kind::Elasticsearch => "elasticsearch-failed",
            _ => "AmazonOpenSearchService-failed",
        }
    }

    fn target(&self, id: &str, record: &Record) -> Target<'_> {
        Target {
            index: self.index.clone()
                + &self
                    .index_suffix
                    .format(&time_in(&Zone::default(), record.at_ms)),
            document_type: self.document_type.as_deref(),
            id: self.has_ids.then(|| format!("{id}.{}", record.number)),
        }
    }

    /// Selects the bulk action for a record. Data streams accept only `create`, but versions with document types reject
    /// `create` without an ID.
    fn action(&self, id: &str, record: &Record) -> Action<'_> {
        match self.document_type {
            Some(_) if !self.has_ids => Action::Index(self.target(id, record)),
            _ => Action::Create(self.target(id, record)),
        }
    }

    pub(super) fn action_bytes_max(&self) -> usize {
        ACTION_LINE_OVERHEAD_BYTES
            + self.index.len()
            + self.document_type.as_ref().map_or(0, String::len)
    }

    pub(super) fn error_details(&self, id: &str, record: &Record) -> Details<'_> {
        let target = self.target(id, record);
        Details::OpenSearch {
            es_document_id: target.id,
            es_index_name: target.index,
            es_type_name: target.document_type,
        }
    }

    /// Sends each record once. A bulk request that the server rejects as too large is split in half.
    pub(super) async fn send(
        &self,
        context: &WorkerContext,
        request: &Request<'_>,
    ) -> Vec<Outcome> {
        let invalid =
            Outcome::Rejected(RecordError::new("400", "The record is not a JSON object."));
        let mut outcomes = vec![invalid; request.records.len()];
        let documents: Vec<_> = request
            .records
            .iter()
            .enumerate()
            .filter_map(|(at, record)| Some((at, single_line(&record.data)?)))
            .collect();
        let mut bulks = vec![documents.as_slice()];
        while let Some(bulk) = bulks.pop().filter(|bulk| !bulk.is_empty()) {
            let mut body = Vec::new();
            for (at, document) in bulk {
                let action = self.action(request.id, &request.records[*at]);
                body.extend(serde_json::to_vec(&action).unwrap_or_default());
                body.push(b'\n');
                body.extend_from_slice(document);
                body.push(b'\n');
            }
            let results = match self.post_bulk(context, body, bulk.len()).await {
                Ok(results) => results,
                Err(failure) if failure.code != "413" => {
                    vec![Outcome::Retryable(failure); bulk.len()]
                }
                Err(failure) if bulk.len() == 1 => vec![Outcome::Rejected(failure)],
                Err(_) => {
                    let (first, second) = bulk.split_at(bulk.len() / 2);
                    bulks.extend([second, first]);
                    continue;
                }
            };
            for ((at, _), result) in bulk.iter().zip(results) {
                outcomes[*at] = result;
            }
        }
        outcomes
    }

    async fn post_bulk(
        &self,
        context: &WorkerContext,
        body: Vec<u8>,
        count: usize,
    ) -> Result<Vec<Outcome>, RecordError> {
        let unsent = |reason: String| RecordError::new("OS.ServiceException", &reason);
        let user = self.url.user().map(|(name, password)| {
            let pair = BASE64_STANDARD.encode(format!("{name}:{password}"));
            format!("Basic {pair}")
        });
        let path = self.url.path_and_query().trim_end_matches('/');
        let url = self.url.with_path(format!("{path}{BULK_PATH}"));
        let headers = headers([
            ("content-type", "application/x-ndjson"),
            ("authorization", user.as_deref().unwrap_or_default()),
        ]);
        let bytes_max = RESPONSE_BYTES_MAX + count * RESPONSE_ITEM_BYTES + 2 * body.len();
        let response = post(
            &context.host.outbound.client,
            &url,
            headers.map_err(unsent)?,
            body.into(),
            bytes_max,
        )
        .await;
        let response = response.map_err(|error| unsent(error.to_string()))?;
        match serde_json::from_slice::<BulkResponse>(&response.body) {
            Ok(BulkResponse { items })
                if response.status == StatusCode::OK && items.len() == count =>
            {
                Ok(items
                    .into_iter()
                    .map(|item| outcome(item, self.has_ids))
                    .collect())
            }
            _ => Err(unexpected_response(
                response.status.as_u16().to_string(),
                &response,
            )),
        }
    }
}

/// Removes line breaks, which separate documents in a bulk. Returns None unless the record is a JSON object.
fn single_line(data: &bytes::Bytes) -> Option<bytes::Bytes> {
    let text = data.trim_ascii();
    if !text.starts_with(b"{") || serde_json::from_slice::<IgnoredAny>(text).is_err() {
        return None;
    }
    let is_break = |byte: &u8| matches!(byte, b'\n' | b'\r');
    if !text.iter().any(is_break) {
        return Some(data.slice_ref(text));
    }
    // In valid JSON a line break is always whitespace. Serializing the document again would round its numbers.
    Some(
        text.iter()
            .copied()
            .filter(|byte| !is_break(byte))
            .collect(),
    )
}

fn outcome(item: Item, has_id: bool) -> Outcome {
    let ItemResult { status, error } = item.index;
    // A conflict on the record's own id means that an earlier attempt created the document.
    if (200..300).contains(&status) || (status == 409 && has_id) {
        return Outcome::Accepted;
    }
    let error = error.unwrap_or_default();
    let reason = [error.r#type, error.reason]
        .map(Option::unwrap_or_default)
        .join(": ");
    let failure = RecordError::new(status.to_string(), &reason);
    if status == 429 || status >= 500 {
        Outcome::Retryable(failure)
    } else {
        Outcome::Rejected(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_rotation_suffix_uses_record_arrival_time() {
        // 2026-12-27 is the Sunday of the week that contains 1 January.
        let at = |day: u64| (1_798_329_600 + day * 86_400) * 1_000 + 3_600_000;
        for (period, day, expected) in [
            ("NoRotation", 0, ""),
            ("OneHour", 0, "-2026-12-27-01"),
            ("OneDay", 0, "-2026-12-27"),
            ("OneMonth", 0, "-2026-12"),
            ("OneWeek", 0, "-2027-w01"),
            ("OneWeek", 7, "-2027-w02"),
        ] {
            let suffix = index_suffix(Rotation::from_name(period).unwrap()).unwrap();
            assert_eq!(suffix.format(&time_in(&Zone::default(), at(day))), expected);
        }
    }

    #[test]
    fn line_breaks_are_removed_from_documents() {
        for (record, expected) in [
            (" {\"a\": 1}\n", Some("{\"a\": 1}")),
            ("{\"a\":\n 1.10}", Some("{\"a\": 1.10}")),
            ("{\n1", None),
            ("", None),
            ("[1]", None),
        ] {
            let found = single_line(&bytes::Bytes::from(record));
            assert_eq!(found, expected.map(bytes::Bytes::from), "{record:?}");
        }
    }
}
