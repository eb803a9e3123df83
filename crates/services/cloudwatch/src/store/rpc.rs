//! RPC messages to the owner. Two versions exchange them during an upgrade, so tags are never reused.

use prost::{Enumeration, Message, Oneof};

use crate::point::Point;
use crate::series::Series;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(oneof = "Operation", tags = "1, 2, 3")]
    pub(crate) operation: Option<Operation>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Operation {
    #[prost(message, tag = "1")]
    Add(Add),
    #[prost(message, tag = "2")]
    List(List),
    #[prost(message, tag = "3")]
    Read(Read),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Add {
    #[prost(message, repeated, tag = "1")]
    pub(crate) points: Vec<SeriesPoint>,
    /// Whether the points are rejected together at the series limit. Otherwise as many as fit are stored.
    #[prost(bool, tag = "2")]
    pub(crate) is_atomic: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SeriesPoint {
    #[prost(message, optional, tag = "1")]
    pub(crate) series: Option<SeriesName>,
    #[prost(uint64, tag = "2")]
    pub(crate) minute: u64,
    #[prost(message, optional, tag = "3")]
    pub(crate) point: Option<Point>,
    /// The second within the minute, for high-resolution points.
    #[prost(uint32, optional, tag = "4")]
    pub(crate) second: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SeriesName {
    /// Account, region, namespace, name, unit, and then each dimension's name and value.
    #[prost(string, repeated, tag = "1")]
    pub(crate) texts: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct List {
    #[prost(string, tag = "1")]
    pub(crate) account: String,
    #[prost(string, tag = "2")]
    pub(crate) region: String,
    /// Omits sampled series without stored points. Older owners ignore it.
    #[prost(bool, tag = "3")]
    pub(crate) stored_only: bool,
    /// Omits this metric in any unit, and all that sort before it. An owner of version 0.4.0 ignores this and the later fields.
    #[prost(message, optional, tag = "4")]
    pub(crate) after: Option<SeriesName>,
    #[prost(string, optional, tag = "5")]
    pub(crate) namespace: Option<String>,
    #[prost(string, optional, tag = "6")]
    pub(crate) name: Option<String>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) dimensions: Vec<DimensionFilter>,
    #[prost(uint32, optional, tag = "8")]
    pub(crate) series_max: Option<u32>,
}

/// A dimension that a listed series must have.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DimensionFilter {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, optional, tag = "2")]
    pub(crate) value: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Read {
    #[prost(message, repeated, tag = "1")]
    pub(crate) queries: Vec<Query>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Query {
    #[prost(message, optional, tag = "1")]
    pub(crate) series: Option<SeriesName>,
    #[prost(uint64, tag = "2")]
    pub(crate) from_ms: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) to_ms: u64,
    #[prost(uint32, tag = "4")]
    pub(crate) period_secs: u32,
    /// Always true. A node of version 0.4.0 then counts periods from the minute of `from_ms`, not from the epoch.
    #[prost(bool, tag = "5")]
    pub(crate) aligns_to_start: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Reply {
    #[prost(string, optional, tag = "1")]
    pub(crate) error: Option<String>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) listed: Vec<SeriesName>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) results: Vec<QueryResult>,
    /// The limit that rejected a write.
    #[prost(enumeration = "Limit", optional, tag = "4")]
    pub(crate) exceeded: Option<i32>,
    /// The read matches too many points, so a retry cannot help.
    #[prost(bool, tag = "5")]
    pub(crate) is_too_large: bool,
    /// The points that a write omitted at the series limit.
    #[prost(uint32, tag = "6")]
    pub(crate) omitted: u32,
    /// A series of a read is not stored, and its account is at the series limit.
    #[prost(bool, tag = "7")]
    pub(crate) may_be_incomplete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Limit {
    Points = 0,
    Series = 1,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct QueryResult {
    #[prost(uint64, repeated, tag = "1")]
    pub(crate) begins_ms: Vec<u64>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) points: Vec<Point>,
}

impl From<&Series> for SeriesName {
    fn from(series: &Series) -> Self {
        let fields = [
            &series.account,
            &series.region,
            &series.namespace,
            &series.name,
            &series.unit,
        ];
        let dimensions = series
            .dimensions
            .iter()
            .flat_map(|(name, value)| [name, value]);
        Self {
            texts: fields.into_iter().chain(dimensions).cloned().collect(),
        }
    }
}

impl From<SeriesName> for Series {
    fn from(name: SeriesName) -> Self {
        let mut texts = name.texts.into_iter();
        let mut next = || texts.next().unwrap_or_default();
        let mut series = Self {
            account: next(),
            region: next(),
            namespace: next(),
            name: next(),
            unit: next(),
            dimensions: Vec::new(),
        };
        while let (Some(name), Some(value)) = (texts.next(), texts.next()) {
            series.dimensions.push((name, value));
        }
        series
    }
}

pub(crate) const TOO_MANY_POINTS: &str = "The queries match too many data points. Use fewer metrics, a longer period or a shorter time range.";

pub(crate) fn error_reply(reason: impl ToString) -> Reply {
    Reply {
        error: Some(reason.to_string()),
        ..Reply::default()
    }
}

pub(crate) fn too_large() -> Reply {
    Reply {
        is_too_large: true,
        ..error_reply(TOO_MANY_POINTS)
    }
}
