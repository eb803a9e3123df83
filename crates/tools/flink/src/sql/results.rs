//! Results of a statement, as the gateway gives them page by page.

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::JobId;

/// A page of results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// The columns, once there is something to read.
    pub columns: Vec<Column>,
    /// The rows.
    pub rows: Vec<Row>,
    /// The number of the next page, or `None` after the last. Equals this page's number while no results are ready.
    pub next: Option<u64>,
    /// The job that the statement has started.
    pub job: Option<JobId>,
    /// Whether the statement is a query, whose rows form a changelog.
    pub is_query: bool,
}

/// A column of results.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type, in SQL: `BIGINT`, `VARCHAR(10)`.
    #[serde(rename = "logicalType", deserialize_with = "type_name")]
    pub kind: String,
}

/// A row of results.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Row {
    /// The kind of change.
    #[serde(rename = "kind")]
    pub change: Change,
    /// A value for each column.
    pub fields: Vec<Value>,
}

/// The kind of a changelog row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Change {
    /// A new row.
    Insert,
    /// The old value of an updated row; the next row replaces it.
    UpdateBefore,
    /// The new value of an updated row.
    UpdateAfter,
    /// A deleted row.
    Delete,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ResultsResponse {
    results: Option<Results>,
    #[serde(rename = "jobID")]
    job: Option<JobId>,
    #[serde(default)]
    is_query_result: bool,
    next_result_uri: Option<String>,
}

#[derive(Deserialize)]
struct Results {
    #[serde(default)]
    columns: Vec<Column>,
    #[serde(default)]
    data: Vec<Row>,
}

pub(super) fn page(response: ResultsResponse) -> Page {
    let (columns, rows) = match response.results {
        Some(results) => (results.columns, results.data),
        None => Default::default(),
    };
    // /v2/sessions/S/operations/O/result/1?rowFormat=JSON
    let next = response.next_result_uri.as_deref().and_then(|uri| {
        let path = uri.split('?').next()?;
        path.rsplit('/').next()?.parse().ok()
    });
    Page {
        columns,
        rows,
        next,
        job: response.job,
        is_query: response.is_query_result,
    }
}

/// The type's name, with its length.
fn type_name<'de, D: serde::Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let value = Value::deserialize(from)?;
    let name = value["type"]
        .as_str()
        .or(value.as_str())
        .unwrap_or_default();
    Ok(
        match (value["length"].as_u64(), value["precision"].as_u64()) {
            (Some(length), _) if length < i32::MAX as u64 => format!("{name}({length})"),
            (None, Some(precision)) => match value["scale"].as_u64() {
                Some(scale) => format!("{name}({precision}, {scale})"),
                None => format!("{name}({precision})"),
            },
            _ => name.to_owned(),
        },
    )
}
