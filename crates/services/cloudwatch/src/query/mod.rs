//! The queries of `GetMetricData` and of alarms: metrics, and expressions over them.

mod expression;
mod label;
mod math;
#[cfg(test)]
mod tests;
mod units;

pub use crate::store::QueryError;
pub use units::Periods;
pub(crate) use units::read_by_unit;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use levada_broker::RouteError;
use levada_types::{AccountId, Region};

use crate::point::Statistic;
use crate::series::{Series, sorted_dimensions};
use crate::shapes::{MetricDataQuery, StandardUnit};
use crate::store::{Metrics, RangeQuery};
use expression::Expression;
use math::{Scope, TimeSeries, Value};

/// The fixed work charged for each result and each label placeholder, in addition to the points read.
const RESULT_WORK: usize = 512;

/// A parsed `MetricDataQuery`.
#[derive(Clone, Debug, PartialEq)]
pub struct DataQuery {
    /// The name by which expressions reference it.
    pub id: String,
    label: Option<String>,
    is_returned: bool,
    source: Source,
}

#[derive(Clone, Debug, PartialEq)]
enum Source {
    Metric(Box<MetricQuery>),
    Expression(Expression),
}

#[derive(Clone, Debug, PartialEq)]
struct MetricQuery {
    namespace: String,
    name: String,
    dimensions: Vec<(String, String)>,
    /// The metric's unit. Empty matches any unit.
    unit: String,
    period_secs: u32,
    statistic: Statistic,
    statistic_name: String,
}

/// A series that a query returns.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DataResult {
    /// The id of the query.
    pub id: String,
    /// The label, with its placeholders substituted.
    pub label: String,
    /// Epoch milliseconds and values, oldest first. Results that repeat a series share its points.
    pub points: Arc<Vec<(u64, f64)>>,
    /// The metric's units, if it has several. The points are those of the first.
    pub units: Vec<String>,
}

fn expression_error(id: &str, message: impl std::fmt::Display) -> QueryError {
    QueryError::Invalid(format!("Error in expression '{id}': {message}"))
}

impl DataQuery {
    /// Parses a query.
    ///
    /// # Errors
    /// Its statistic or expression is invalid.
    pub fn parse(query: &MetricDataQuery) -> Result<Self, QueryError> {
        let id = query.id.clone();
        let source = match query.metric_stat.clone() {
            Some(stat) => Source::Metric(Box::new(MetricQuery {
                namespace: stat.metric.namespace,
                name: stat.metric.metric_name,
                dimensions: sorted_dimensions(stat.metric.dimensions),
                unit: stat.unit.map_or("", StandardUnit::name).to_owned(),
                period_secs: stat.period,
                statistic: stat
                    .stat
                    .parse()
                    .map_err(|error| expression_error(&id, error))?,
                statistic_name: stat.stat,
            })),
            None => {
                let parsed = Expression::parse(query.expression.as_deref().unwrap_or_default());
                Source::Expression(parsed.map_err(|error| expression_error(&id, error))?)
            }
        };
        Ok(Self {
            id,
            label: query.label.clone(),
            is_returned: query.return_data.unwrap_or(true),
            source,
        })
    }

    fn metric(&self) -> Option<&MetricQuery> {
        match &self.source {
            Source::Metric(metric) => Some(metric),
            Source::Expression(_) => None,
        }
    }
}

/// Rejects unknown and circular references.
pub(crate) fn check(queries: &[DataQuery]) -> Result<(), QueryError> {
    sort_expressions(queries).map(drop)
}

/// Sorts expressions so that each follows those that it references.
fn sort_expressions(queries: &[DataQuery]) -> Result<Vec<(&DataQuery, &Expression)>, QueryError> {
    let mut resolved: BTreeSet<&str> = BTreeSet::new();
    let mut waiting = Vec::new();
    for query in queries {
        match &query.source {
            Source::Metric(_) => drop(resolved.insert(&query.id)),
            Source::Expression(expression) => {
                let mut needed = Vec::new();
                expression.ids(&mut needed);
                waiting.push((query, expression, needed));
            }
        }
    }
    let ids: BTreeSet<&str> = queries.iter().map(|query| &*query.id).collect();
    for (query, _, needed) in &waiting {
        if let Some(id) = needed.iter().find(|id| !ids.contains(*id)) {
            return Err(expression_error(&query.id, format!("unknown query {id}")));
        }
    }
    let mut ordered = Vec::with_capacity(waiting.len());
    while !waiting.is_empty() {
        for (_, _, needed) in &mut waiting {
            while needed.pop_if(|id| resolved.contains(*id)).is_some() {}
        }
        let (ready, blocked): (Vec<_>, Vec<_>) = waiting
            .into_iter()
            .partition(|(_, _, needed)| needed.is_empty());
        if let (true, Some((query, ..))) = (ready.is_empty(), blocked.first()) {
            return Err(expression_error(
                &query.id,
                "the expression depends on itself",
            ));
        }
        resolved.extend(ready.iter().map(|(query, ..)| &*query.id));
        ordered.extend(
            ready
                .into_iter()
                .map(|(query, expression, _)| (query, expression)),
        );
        waiting = blocked;
    }
    Ok(ordered)
}

/// Reads the metrics and evaluates the expressions. One expression can have several results.
pub(crate) async fn evaluate(
    metrics: &Metrics,
    account: AccountId,
    region: &Region,
    queries: Vec<DataQuery>,
    range: Range<u64>,
) -> Result<Vec<DataResult>, QueryError> {
    let (from_ms, to_ms) = (range.start, range.end);
    let sources = queries.iter().filter_map(DataQuery::metric);
    let ranges = sources.map(|metric| RangeQuery {
        series: Series {
            account: account.to_string(),
            region: region.to_string(),
            namespace: metric.namespace.clone(),
            name: metric.name.clone(),
            dimensions: metric.dimensions.clone(),
            unit: metric.unit.clone(),
        },
        from_ms,
        to_ms,
        period_secs: metric.period_secs,
    });
    let found = read_by_unit(metrics, ranges.collect()).await?;
    // Stored points may lie in the future, but gaps there are not filled.
    let fill_to_ms = to_ms.min(metrics.broker.now_ms() + 1);
    let reader = metrics.clone();
    let evaluation = tokio::task::spawn_blocking(move || {
        // Keeps the reader's permit even if the client disconnects.
        let _reader = reader;
        results(&queries, found, from_ms, fill_to_ms)
    });
    evaluation.await.map_err(|_| RouteError::Unavailable)?
}

/// Evaluates queries over the points of their metrics, which are grouped by unit.
///
/// # Errors
/// An expression is invalid or exceeds a limit.
pub fn results(
    queries: &[DataQuery],
    found: Vec<Vec<(String, Periods)>>,
    from_ms: u64,
    to_ms: u64,
) -> Result<Vec<DataResult>, QueryError> {
    let mut found = found.into_iter();
    let longest = queries
        .iter()
        .filter_map(|query| Some(query.metric()?.period_secs))
        .max()
        .unwrap_or(60);
    let mut scope = Scope {
        from_ms,
        to_ms,
        step_ms: u64::from(longest) * 1_000,
        ..Scope::default()
    };
    let mut units = Vec::new();
    for query in queries {
        let Source::Metric(metric) = &query.source else {
            units.push(Vec::new());
            continue;
        };
        let by_unit = found.next().unwrap_or_default();
        let several = if by_unit.len() > 1 {
            by_unit.iter().map(|(unit, _)| unit.clone()).collect()
        } else {
            Vec::new()
        };
        units.push(several);
        let periods = by_unit
            .into_iter()
            .next()
            .map(|(_, periods)| periods)
            .unwrap_or_default();
        let points = periods
            .iter()
            .map(|(at, point)| (*at, point.statistic(&metric.statistic)));
        let series = TimeSeries {
            label: label::default_label(queries, metric).into(),
            step_ms: u64::from(metric.period_secs) * 1_000,
            points: Arc::new(points.collect()),
        };
        scope.metrics.push(query.id.clone());
        scope.values.insert(query.id.clone(), Value::Series(series));
    }
    for (query, expression) in sort_expressions(queries)? {
        let value = scope
            .value(expression)
            .map_err(|error| expression_error(&query.id, error))?;
        scope.values.insert(query.id.clone(), value);
    }
    let mut results = Vec::with_capacity(queries.len());
    for (query, units) in queries.iter().zip(units) {
        if !query.is_returned {
            continue;
        }
        let value = scope.values.remove(&query.id);
        let list = match &value {
            Some(Value::Series(series)) => std::slice::from_ref(series),
            Some(Value::List(list)) => list,
            _ => {
                return Err(expression_error(
                    &query.id,
                    "the result is a number, not a time series",
                ));
            }
        };
        let metric = query.metric();
        let is_single = matches!(value, Some(Value::Series(_)));
        let template = query.label.as_deref().unwrap_or_default();
        let placeholders = template.matches("${").count();
        for series in list {
            let label_work = RESULT_WORK.max(series.label.len());
            let work =
                label_work + template.len() + placeholders * (label_work + series.points.len() / 8);
            scope
                .charge_work(work)
                .map_err(|error| expression_error(&query.id, error))?;
            // A single result of an expression is labelled with its id; a list keeps its metrics' labels.
            let default: &str = if metric.is_none() && is_single {
                &query.id
            } else {
                &series.label
            };
            let label = match &query.label {
                None => default.to_owned(),
                Some(label) if label.contains("${") || is_single => {
                    label::expand(label, default, metric, &series.points)
                }
                Some(label) => format!("{label} {default}"),
            };
            results.push(DataResult {
                id: query.id.clone(),
                label,
                points: Arc::clone(&series.points),
                units: units.clone(),
            });
        }
    }
    Ok(results)
}
