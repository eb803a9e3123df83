//! Validates the queries, periods and time ranges that several actions accept.

use std::collections::BTreeSet;
use std::ops::Range;

use levada_host::Failure;
use levada_types::Timestamp;

use super::call::{fail, invalid};
use crate::limits::{DAY_MS, HOUR_MS, MINUTE_MS, RETENTION_1M_DAYS, RETENTION_5M_DAYS};
use crate::query::{self, DataQuery};
use crate::shapes::{ErrorKind, MetricDataQuery};

pub(super) fn check_period(secs: u32, path: &str) -> Result<(), String> {
    if matches!(secs, 1 | 5 | 10 | 20 | 30) || secs.is_multiple_of(60) {
        return Ok(());
    }
    Err(format!(
        "The parameter {path} must be 1, 5, 10, 20, 30 or a multiple of 60."
    ))
}

/// The range in epoch milliseconds. An old start is rounded down to the resolution that is retained for it; the store rounds
/// a recent one to the minute, or to a shorter period.
pub(super) fn time_range(
    start: Timestamp,
    end: Timestamp,
    now_ms: u64,
    error: ErrorKind,
) -> Result<Range<u64>, Failure> {
    let (start_ms, end_ms) = (start.as_millis(), end.as_millis());
    if start_ms >= end_ms {
        return fail(
            error,
            "The parameter StartTime must be less than the parameter EndTime.",
        );
    }
    let step_ms = match now_ms.saturating_sub(start_ms) / DAY_MS {
        ..RETENTION_1M_DAYS => 1,
        RETENTION_1M_DAYS..RETENTION_5M_DAYS => 5 * MINUTE_MS,
        _ => HOUR_MS,
    };
    Ok(start_ms - start_ms % step_ms..end_ms)
}

/// Parses queries. `list` names their request member in the error, which has one line for each invalid query.
pub(super) fn parse(queries: &[MetricDataQuery], list: &str) -> Result<Vec<DataQuery>, Failure> {
    let (mut parsed, mut problems) = (Vec::new(), Vec::new());
    for (query, number) in queries.iter().zip(1..) {
        match parse_one(query, &format!("{list}.member.{number}")) {
            Ok(query) => parsed.push(query),
            Err(problem) => problems.push(problem),
        }
    }
    if !problems.is_empty() {
        return invalid(problems.join("\n"));
    }
    if BTreeSet::from_iter(queries.iter().map(|query| &query.id)).len() < queries.len() {
        return invalid(format!(
            "The values for parameter id in {list} are not unique."
        ));
    }
    query::check(&parsed)?;
    Ok(parsed)
}

fn parse_one(query: &MetricDataQuery, path: &str) -> Result<DataQuery, String> {
    let id = &query.id;
    if !id.starts_with(|c: char| c.is_ascii_lowercase())
        || !id.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    {
        return Err(format!(
            "The value {id} for parameter {path}.Id is not matching the expected pattern ^[a-z][a-zA-Z0-9_]*$."
        ));
    }
    if let Some(period) = query.period {
        check_period(period, &format!("{path}.Period"))?;
    }
    match (&query.metric_stat, &query.expression) {
        (Some(stat), None) => {
            check_period(stat.period, &format!("{path}.MetricStat.Period"))?;
            let name = &stat.stat;
            DataQuery::parse(query).map_err(|_| format!("The value {name} for parameter {path}.MetricStat.Stat is not a valid statistic."))
        }
        (None, Some(_)) => DataQuery::parse(query).map_err(|error| error.to_string()),
        _ => Err(format!(
            "Exactly one of the parameters {path}.MetricStat and {path}.Expression must be specified."
        )),
    }
}
