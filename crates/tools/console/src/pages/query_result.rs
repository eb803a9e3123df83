//! The live result of a query, read from its output stream: the latest row of each key, and a chart of its numeric
//! columns.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::calendar::iso8601_ms;
use maud::{Html, html};
use serde_json::{Map, Value, json};

use super::components::section_error;
use crate::chart::{self, Chart, Series};
use crate::documents::PageError;
use crate::layout::{Page, empty};
use crate::view::View;
use crate::words::{self, list, text};

/// The time spans to try. A page shows the longest whose rows can all be read.
const SPANS_MS: [u64; 3] = [15 * 60 * 1_000, 60 * 1_000, 5 * 1_000];
/// Maximum shards that are read.
const SHARDS_MAX: usize = 4;
const RECORDS_MAX: u64 = 2_000;
/// Maximum rows in the table.
const ROWS_MAX: usize = 50;
const LINES_MAX: usize = 5;
/// Numbers from this value on (the year 2001) are treated as times in milliseconds.
const TIME_MS_MIN: f64 = 1e12;
/// The last time that a chart can show, in the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// A record that is a JSON object, with its arrival time.
#[derive(Clone, Debug, PartialEq)]
struct Row {
    at_ms: u64,
    fields: Map<String, Value>,
}

/// The rows, after their columns have been classified.
#[derive(Debug, Default, PartialEq)]
struct LiveResult {
    /// All fields, in order.
    columns: Vec<String>,
    /// The numeric columns.
    numeric_columns: Vec<String>,
    /// The column that is charted.
    drawn: Option<String>,
    /// The latest row of each key.
    latest: Vec<Map<String, Value>>,
    /// The points of each key: times and values.
    lines: Vec<(String, Vec<(u64, f64)>)>,
}

/// The page of a stream's rows.
pub(crate) async fn page(view: &View<'_>, stream: &str) -> Result<Page, PageError> {
    let section = section(view, stream).await;
    Ok(Page {
        title: format!("Live view of {stream}"),
        section: "streams",
        commands: vec![view.scoped_command(&["streams", "peek", stream])],
        is_live: true,
        body: html! {
            h1 { (stream) " " small { "live view" } }
            (section)
        },
    })
}

/// Renders the result as a section of another page.
pub(crate) async fn section(view: &View<'_>, stream: &str) -> Html {
    let Found {
        rows,
        others,
        span_ms,
    } = match rows(view, stream).await {
        Ok(found) => found,
        Err(error) => return section_error(&format!("Records of {stream}"), &error),
    };
    let result = LiveResult::of(rows, view.query.get("draw"));
    html! {
        (chart::scripts())
        section aria-label=(format!("Rows of {stream}")) {
            h2 { a href=(view.link(&["streams", stream, "result"], &[])) { (stream) } " " small { "last " (words::age(span_ms)) } }
            @if result.latest.is_empty() { (empty("No rows in this time range.", &[])) }
            @if others > 0 { p.soft { (words::of(others, "record is", "records are")) " hidden because this view shows only JSON objects." } }
            (drawing(view, stream, &result))
            (table(&result))
        }
    }
}

/// The recent records of a stream.
struct Found {
    /// The oldest first.
    rows: Vec<Row>,
    /// The number of records that are not JSON objects.
    others: u64,
    span_ms: u64,
}

async fn rows(view: &View<'_>, stream: &str) -> Result<Found, PageError> {
    let shards = view
        .call(
            "Kinesis_20131202.ListShards",
            json!({ "StreamName": stream }),
        )
        .await?;
    let is_open = |shard: &&Value| shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null();
    let open: Vec<&Value> = list(&shards["Shards"])
        .filter(is_open)
        .take(SHARDS_MAX)
        .collect();
    let mut responses = Vec::new();
    let mut span_ms = 0;
    for span in SPANS_MS {
        span_ms = span;
        let read = open.iter().map(|shard| read(view, stream, shard, span));
        responses = futures::future::try_join_all(read).await?;
        // Otherwise the span has more records than fit, and the newest would be missing.
        if responses
            .iter()
            .all(|response| response["MillisBehindLatest"] == 0)
        {
            break;
        }
    }
    let (mut rows, mut others) = (Vec::new(), 0);
    for record in responses
        .iter()
        .flat_map(|response| list(&response["Records"]))
    {
        let data = BASE64_STANDARD
            .decode(text(&record["Data"]))
            .unwrap_or_default();
        let at = record["ApproximateArrivalTimestamp"]
            .as_f64()
            .unwrap_or(0.0);
        match serde_json::from_slice(&data) {
            Ok(fields) => rows.push(Row {
                at_ms: (at * 1_000.0) as u64,
                fields,
            }),
            Err(_) => others += 1,
        }
    }
    rows.sort_by_key(|row| row.at_ms);
    Ok(Found {
        rows,
        others,
        span_ms,
    })
}

/// Reads a shard's records of a time span, up to one response.
async fn read(
    view: &View<'_>,
    stream: &str,
    shard: &Value,
    span_ms: u64,
) -> Result<Value, PageError> {
    let since = view.now_ms.saturating_sub(span_ms) / 1_000;
    let request = json!({
        "StreamName": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "AT_TIMESTAMP", "Timestamp": since,
    });
    let iterator = view
        .call("Kinesis_20131202.GetShardIterator", request)
        .await?;
    let request = json!({ "ShardIterator": iterator["ShardIterator"], "Limit": RECORDS_MAX });
    view.call("Kinesis_20131202.GetRecords", request).await
}

/// Parses a time into milliseconds since 1970: a number, or `2026-12-24 10:00:00.5` with an optional T and Z.
fn time(value: &Value) -> Option<u64> {
    if let Some(number) = value.as_f64() {
        return (number >= TIME_MS_MIN).then_some(number as u64);
    }
    let text = value.as_str().filter(|text| text.contains(':'))?;
    iso8601_ms(text)?.try_into().ok()
}

impl LiveResult {
    /// `requested` is the column that the user selected for the chart.
    fn of(rows: Vec<Row>, requested: Option<&str>) -> Self {
        let mut columns: Vec<String> = Vec::new();
        for name in rows.iter().flat_map(|row| row.fields.keys()) {
            if !columns.contains(name) {
                columns.push(name.clone());
            }
        }
        let all = |name: &str, is: &dyn Fn(&Value) -> bool| {
            let mut values = rows.iter().filter_map(|row| row.fields.get(name));
            values.all(|value| value.is_null() || is(value))
        };
        let times: Vec<&String> = columns
            .iter()
            .filter(|name| all(name, &|value| time(value).is_some()))
            .collect();
        let is_numeric = |name: &&String| !times.contains(name) && all(name, &Value::is_number);
        let numeric_columns: Vec<String> = columns.iter().filter(is_numeric).cloned().collect();
        let is_key = |name: &&String| !times.contains(name) && !numeric_columns.contains(name);
        let keys: Vec<&String> = columns.iter().filter(is_key).collect();
        let requested =
            requested.and_then(|name| numeric_columns.iter().find(|metric| *metric == name));
        let drawn = requested.or(numeric_columns.last()).cloned();
        // Use the row's first time column, or else its arrival time.
        let at = |row: &Row| times.first().and_then(|name| time(row.fields.get(*name)?));
        let mut latest: BTreeMap<String, (u64, Map<String, Value>)> = BTreeMap::new();
        let mut lines: BTreeMap<String, BTreeMap<u64, f64>> = BTreeMap::new();
        for row in &rows {
            let key = keys
                .iter()
                .filter_map(|name| row.fields.get(*name))
                .map(text);
            let key = key.collect::<Vec<_>>().join(", ");
            let at_ms = at(row).unwrap_or(row.at_ms);
            let metric = drawn
                .as_ref()
                .and_then(|name| row.fields.get(name)?.as_f64());
            if let Some(metric) = metric {
                // A repeated row replaces the earlier one.
                lines.entry(key.clone()).or_default().insert(at_ms, metric);
            }
            let known = latest
                .get(&key)
                .is_some_and(|(before_ms, _)| *before_ms > at_ms);
            if !known {
                latest.insert(key, (at_ms, row.fields.clone()));
            }
        }
        let metric = |fields: &Map<String, Value>| {
            drawn
                .as_ref()
                .and_then(|name| fields.get(name)?.as_f64())
                .unwrap_or(0.0)
        };
        let mut latest: Vec<(String, Map<String, Value>)> = latest
            .into_iter()
            .map(|(key, (_, fields))| (key, fields))
            .collect();
        latest.sort_by(|(_, a), (_, b)| metric(b).total_cmp(&metric(a)));
        let drawn_keys = latest.iter().take(LINES_MAX);
        let lines = drawn_keys.filter_map(|(key, _)| {
            let line = lines.remove(key)?;
            Some((key.clone(), line.into_iter().collect()))
        });
        let lines = lines.collect();
        latest.truncate(ROWS_MAX);
        Self {
            columns,
            numeric_columns,
            drawn,
            latest: latest.into_iter().map(|(_, fields)| fields).collect(),
            lines,
        }
    }
}

fn drawing(view: &View<'_>, stream: &str, result: &LiveResult) -> Html {
    let times = result
        .lines
        .iter()
        .flat_map(|(_, line)| line)
        .map(|(at, _)| *at);
    let times: BTreeSet<u64> = times.filter(|at| *at <= TIME_MS_MAX).collect();
    let name = result.drawn.as_deref().unwrap_or_default();
    let series = result.lines.iter().map(|(key, line)| {
        let line: BTreeMap<u64, f64> = line.iter().copied().collect();
        Series {
            label: words::truncate_line(if key.is_empty() { name } else { key }, 60),
            values: times.iter().map(|at| line.get(at).copied()).collect(),
        }
    });
    let chart = Chart {
        title: name.to_owned(),
        series: series.collect(),
        times: times.into_iter().collect(),
        spans_gaps: true,
        ..Chart::default()
    };
    html! {
        @if chart.times.len() > 1 {
            div.plots.large { (chart.render()) }
            div.segments role="group" aria-label="Charted field" {
                @for field in &result.numeric_columns {
                    a href=(view.link(&["streams", stream, "result"], &[("draw", field)])) aria-current=[(field == name).then_some("true")] { bdi { (field) } }
                }
            }
        }
    }
}

/// A value in a cell.
fn format_cell(value: &Value) -> String {
    match value.as_f64() {
        Some(number) if number.fract() == 0.0 && (0.0..1e15).contains(&number) => {
            words::count(number as u64)
        }
        Some(number) => format!("{number:.3}"),
        None => words::truncate_line(&text(value), 200),
    }
}

fn table(result: &LiveResult) -> Html {
    let is_numeric = |name: &String| result.numeric_columns.contains(name);
    html! {
        @if !result.latest.is_empty() {
            div.table { table {
                thead { tr { @for name in &result.columns { th.number[is_numeric(name)] { bdi { (name) } } } } }
                tbody { @for row in &result.latest { tr {
                    @for name in &result.columns {
                        td.number[is_numeric(name)] data-label=(name) { bdi { (row.get(name).map(format_cell).unwrap_or_default()) } }
                    }
                } } }
            } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(at_ms: u64, fields: Value) -> Row {
        let fields = fields.as_object().cloned().unwrap_or_default();
        Row { at_ms, fields }
    }

    #[test]
    fn latest_row_per_key_is_shown_and_numbers_are_charted() {
        let rows = vec![
            row(
                1,
                json!({"page": "a", "since": "1970-01-01 00:01:00", "views": 3}),
            ),
            row(
                2,
                json!({"page": "b", "since": "1970-01-01 00:01:00", "views": 9}),
            ),
            // An update of an earlier row, and a later minute.
            row(
                3,
                json!({"page": "a", "since": "1970-01-01 00:01:00", "views": 4}),
            ),
            row(
                4,
                json!({"page": "a", "since": "1970-01-01 00:02:00", "views": 1}),
            ),
        ];
        let result = LiveResult::of(rows, None);
        assert_eq!(result.columns, ["page", "since", "views"]);
        assert_eq!(
            (result.numeric_columns, result.drawn.as_deref()),
            (vec!["views".to_owned()], Some("views"))
        );
        let views: Vec<&Value> = result.latest.iter().map(|row| &row["views"]).collect();
        assert_eq!(views, [9, 1]);
        let line = vec![(60_000, 4.0), (120_000, 1.0)];
        assert_eq!(
            result.lines,
            [
                ("b".to_owned(), vec![(60_000, 9.0)]),
                ("a".to_owned(), line)
            ]
        );
    }

    #[test]
    fn flink_time_formats_are_parsed() {
        for (value, at_ms) in [
            (json!("1970-01-02 00:00:01.5"), Some(86_401_500)),
            (json!("1970-01-01T01:00:00Z"), Some(3_600_000)),
            (json!(1_700_000_000_000_u64), Some(1_700_000_000_000)),
            (json!(17), None),
            (json!("soon"), None),
            (json!("1969-01-01 00:00:00"), None),
        ] {
            assert_eq!(time(&value), at_ms, "{value}");
        }
    }
}
