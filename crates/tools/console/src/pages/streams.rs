//! The list of streams, and a stream's consumers, lag, shards and records.

mod consumers;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_admin_model::streams::{ConsumerList, StreamDetails, StreamList};
use levada_admin_model::topology::Kind;
use maud::{Html, html};
use serde::Deserialize;
use serde_json::{Value, json};

use super::components::{age, count_or_unknown, section_error};
use super::header;
use super::topics::next_page_link;
use crate::documents::PageError;
use crate::layout::{Page, empty, scope_inputs};
use crate::view::{View, parse};
use crate::widgets::payload;
use crate::{chart, words};

/// Records that are shown at a time.
const RECORDS: u64 = 25;
/// Characters of a record that are shown.
const RECORD_CHARS_MAX: usize = 4_000;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let pending =
        view.fetch::<StreamList>("streams/list", json!({ "after": view.query.get("after") }));
    let streams = pending.await?;
    let body = html! {
        (header::list(view, "streams", "Streams", "Create stream"))
        @if streams.streams.is_empty() {
            (empty("There are no streams in this account and region.", &[view.aws(&["kinesis", "create-stream", "--stream-name", "clicks"])]))
        } @else {
            div.table { table {
                thead { tr { th { "Stream" } th { "State" } th.number { "Open shards" } th.number { "Retention" } th.number { "Fan-out consumers" } th.number { "Stream queues" } } }
                tbody { @for stream in &streams.streams {
                    @let name = &stream.name;
                    tr data-row {
                        td.name { a href=(view.link(&["streams", name], &[])) { (name) } }
                        td data-label="State" { (stream.status.to_lowercase()) }
                        td.number data-label="Open shards" { (count_or_unknown(Some(stream.open_shards))) }
                        td.number data-label="Retention" { (stream.retention_hours) " h" }
                        td.number data-label="Fan-out consumers" { (count_or_unknown(Some(stream.consumer_count))) }
                        td.number data-label="Stream queues" { (count_or_unknown(Some(stream.queue_count))) }
                    }
                } }
            } }
            (next_page_link(view, &["streams"], streams.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Streams".to_owned(),
        section: "streams",
        commands: vec![view.scoped_command(&["streams", "list"])],
        is_live: true,
        body,
    })
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let show = view.or_cached(
        name,
        view.fetch::<StreamDetails>("streams/show", json!({ "name": name })),
    );
    let list = view.fetch::<ConsumerList>("streams/consumers", json!({ "name": name }));
    let (stream, list) = futures::join!(show, list);
    let stream = stream?;
    let shards: Vec<String> = stream
        .shards
        .iter()
        .map(|shard| shard.shard.clone())
        .collect();
    let shard = view
        .query
        .get("shard")
        .or(shards.first().map(String::as_str))
        .unwrap_or_default()
        .to_owned();
    let records = match view.query.get("from") {
        Some(from) => Some(records(view, name, &shard, from).await),
        None => None,
    };
    let is_looking = records.is_some();
    let (charts, consumers) = futures::join!(
        chart::resource::section(view, Kind::Stream, name),
        consumers::section(view, &stream, list)
    );
    let body = html! {
        (header::resource(view, "streams", name, &html! { "stream, " (stream.stream.status.to_lowercase()) ", retention " (stream.stream.retention_hours) " h" }))
        (charts)
        (consumers)
        section aria-labelledby="shards" {
            h2 id="shards" { "Shards" }
            div.table { table {
                thead { tr { th { "Shard" } th.number { "Records" } th.number { "Size" } th.number { "Newest record" } th.number { "Partition" } } }
                tbody { @for one in &stream.shards {
                    @let shard = &one.shard;
                    tr data-row {
                        td.name { a href=(view.link(&["streams", name], &[("shard", shard), ("from", "start")])) { (shard) } @if !one.open { " " span.badge { "closed" } } }
                        td.number data-label="Records" { (count_or_unknown(one.records)) }
                        td.number data-label="Size" { @if let Some(bytes) = one.estimated_bytes { "about " (words::bytes(bytes)) } }
                        td.number data-label="Newest record" { @if let Some(ms) = one.newest_age_ms { (words::age(ms)) " ago" } @else { (age(None)) } }
                        td.number data-label="Partition" { (one.partition) }
                    }
                } }
            } }
        }
        section aria-labelledby="records" {
            h2 id="records" { "Records " small { "viewing records does not affect consumers" } }
            p { a href=(view.link(&["streams", name, "result"], &[])) { "Live view (table and chart)" } }
            (super::find::form(view, super::find::STREAM, name))
            form.actions action=(view.link(&["streams", name], &[])) {
                (scope_inputs(view))
                label { span { "Shard" } select name="shard" { @for one in &shards { option selected[*one == shard] { (one) } } } }
                label { span { "Starting position: start, 15m ago, or a sequence number" } input name="from" value=(view.query.get("from").unwrap_or("15m")) size="34" spellcheck="false"; }
                button { "Get records" }
            }
            @match &records {
                None => {}
                Some(Err(error)) => { (section_error("Records", error)) }
                Some(Ok(found)) => { (table(view, name, &shard, found)) }
            }
        }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "streams",
        commands: vec![
            view.scoped_command(&["streams", "show", name]),
            view.scoped_command(&["streams", "peek", name]),
        ],
        is_live: !is_looking,
        body,
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IteratorResponse {
    shard_iterator: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RecordsResponse {
    records: Vec<Record>,
    #[serde(default)]
    millis_behind_latest: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Record {
    data: String,
    partition_key: String,
    sequence_number: String,
    approximate_arrival_timestamp: Option<f64>,
}

/// A page of records from a position that the user entered.
async fn records(
    view: &View<'_>,
    stream: &str,
    shard: &str,
    from: &str,
) -> Result<RecordsResponse, PageError> {
    let mut request = json!({ "StreamName": stream, "ShardId": shard });
    let place = iterator_request(from, view.now_ms).ok_or_else(|| PageError {
        status: 400,
        why: format!("invalid starting position {from:?}: enter start, a time ago such as 15m, 2h or 1d, or a sequence number"),
    })?;
    for (name, value) in place.as_object().into_iter().flatten() {
        request[name] = value.clone();
    }
    let iterator = view
        .call("Kinesis_20131202.GetShardIterator", request)
        .await?;
    let IteratorResponse { shard_iterator } = parse(iterator)?;
    let request = json!({ "ShardIterator": shard_iterator, "Limit": RECORDS });
    parse(view.call("Kinesis_20131202.GetRecords", request).await?)
}

/// Converts the entered position to the parameters of `GetShardIterator`.
fn iterator_request(from: &str, now_ms: u64) -> Option<Value> {
    let from = from.trim().trim_end_matches("ago").trim_end();
    if from == "start" {
        return Some(json!({ "ShardIteratorType": "TRIM_HORIZON" }));
    }
    if let Some(number) = from.strip_prefix("after ") {
        return Some(
            json!({ "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": number }),
        );
    }
    if !from.is_empty() && from.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(
            json!({ "ShardIteratorType": "AT_SEQUENCE_NUMBER", "StartingSequenceNumber": from }),
        );
    }
    let (number, unit) = from.split_at_checked(from.len().checked_sub(1)?)?;
    let unit_s = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => return None,
    };
    let passed_s = number.trim().parse::<u64>().ok()?.checked_mul(unit_s)?;
    let at = (now_ms / 1_000).saturating_sub(passed_s);
    Some(json!({ "ShardIteratorType": "AT_TIMESTAMP", "Timestamp": at }))
}

fn table(view: &View<'_>, stream: &str, shard: &str, found: &RecordsResponse) -> Html {
    let records = &found.records;
    let last = records
        .last()
        .map(|last| format!("after {}", last.sequence_number));
    let behind = found.millis_behind_latest;
    html! {
        @if records.is_empty() { (empty("No records from this position.", &[])) }
        @for record in records {
            @let data = BASE64_STANDARD.decode(&record.data).unwrap_or_default();
            @let at = record.approximate_arrival_timestamp.map(|s| (s * 1_000.0) as u64);
            article.record {
                p.soft {
                    @if let Some(at) = at { (crate::layout::time(at)) " · " }
                    "partition key " bdi { (record.partition_key) } " · " code { (record.sequence_number) }
                    " · " a href=(super::trace::link(view, &record.sequence_number)) { "Trace" }
                }
                @match String::from_utf8(data) {
                    Ok(text) => { (payload::record(&text, RECORD_CHARS_MAX)) }
                    Err(_) => { pre { "Binary data (Base64): " (words::cut(&record.data, RECORD_CHARS_MAX)) } }
                }
            }
        }
        @if let Some(last) = last.filter(|_| behind > 0) {
            nav.pager aria-label="Pagination" { a rel="next" href=(view.link(&["streams", stream], &[("shard", shard), ("from", &last)])) { "Next page →" } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entered_position_is_parsed() {
        let kind = |from| {
            iterator_request(from, 7_200_000).map(|place| {
                (
                    words::text(&place["ShardIteratorType"]),
                    place["Timestamp"].as_u64(),
                )
            })
        };
        let at = |s| Some(("AT_TIMESTAMP".to_owned(), Some(s)));
        assert_eq!(kind("15m"), at(6_300));
        assert_eq!(kind("1h ago"), at(3_600));
        assert_eq!(kind("start"), Some(("TRIM_HORIZON".to_owned(), None)));
        assert_eq!(kind("4959"), Some(("AT_SEQUENCE_NUMBER".to_owned(), None)));
        for none in ["", "soon", "é", "99999999999999999999d"] {
            assert_eq!(kind(none), None, "{none}");
        }
    }
}
