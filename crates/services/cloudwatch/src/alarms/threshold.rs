//! Evaluates a metric alarm: compares its latest periods with the threshold, and explains the result in AWS's wording.

use std::ops::Range;

use levada_host::{Failure, Host};
use serde::Serialize;

use super::format;
use super::missing_data::{EXTRA_PERIODS, Window};
use super::notify::run_actions;
use super::registry::Alarms;
use crate::limits::MINUTE_MS;
use crate::model::{Alarm, AlarmSettings};
use crate::point::{Point, Statistic};
use crate::query::{self, DataQuery};
use crate::series::Series;
use crate::shapes::{ComparisonOperator, StandardUnit, StateValue};
use crate::store::{Metrics, QueryError, RangeQuery};

/// Data points that a reason quotes.
const QUOTED_POINTS_MAX: usize = 5;
/// Data points in the reason data. It is stored in the alarm's row, which holds 256 KiB.
const REASON_POINTS_MAX: usize = 1_000;
/// The prefix of the state reason if an alarm's queries are invalid or exceed a limit.
pub(crate) const EVALUATION_FAILED: &str = "Failed to evaluate the alarm: ";
const AT_SERIES_LIMIT: &str = "One of its metrics is not stored, and the account has reached its limit of metrics. Use fewer distinct dimensions.";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Datapoint {
    #[serde(rename = "timestamp", serialize_with = "serialize_time")]
    at_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    sample_count: Option<f64>,
    value: f64,
}

fn serialize_time<S: serde::Serializer>(ms: &u64, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_str(&format::timestamp(*ms))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ReasonData<'a> {
    version: &'a str,
    query_date: String,
    start_date: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<StandardUnit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    statistic: Option<&'a str>,
    period: u32,
    recent_datapoints: Vec<f64>,
    threshold: f64,
    evaluated_datapoints: &'a [Datapoint],
}

/// Evaluates the periods that ended by `now_ms`, stores a transition and executes its actions.
pub(crate) async fn evaluate(
    host: &Host,
    metrics: &Metrics,
    alarms: Alarms<'_>,
    alarm: &Alarm,
    now_ms: u64,
) -> Result<(), Failure> {
    // Retry the pending actions first, because a transition replaces them.
    run_actions(host, alarms, alarm).await?;
    let (state, reason, data) = match decide(metrics, alarms, &alarm.settings, now_ms).await {
        Ok(Some(decision)) => decision,
        Ok(None) => return Ok(()),
        Err(QueryError::Route(error)) => return Err(error.into()),
        // Not treated as missing data, which could report OK for an alarm that cannot fire.
        Err(QueryError::Invalid(error)) => {
            let reason = format!("{EVALUATION_FAILED}{error}");
            (StateValue::InsufficientData, reason, String::new())
        }
    };
    let has_failed = |reason: &str| reason.starts_with(EVALUATION_FAILED);
    if state == alarm.state && has_failed(&reason) == has_failed(&alarm.reason) {
        return Ok(());
    }
    let transition = |current: &mut Alarm| {
        // After a concurrent change, the next pass evaluates the alarm again.
        if current.settings == alarm.settings && current.state == alarm.state {
            current.set_state(state, &reason, &data, now_ms);
        }
    };
    match alarms.modify(&alarm.name, &transition).await? {
        Some(updated) if updated.transitioned_ms == now_ms => {
            run_actions(host, alarms, &updated).await
        }
        _ => Ok(()),
    }
}

/// The state, its reason and its reason data, or `None` to keep the current state.
async fn decide(
    metrics: &Metrics,
    alarms: Alarms<'_>,
    settings: &AlarmSettings,
    now_ms: u64,
) -> Result<Option<(StateValue, String, String)>, QueryError> {
    let periods = settings.evaluation_periods.max(1);
    let window = Window {
        periods: periods as usize,
        required: settings.datapoints_to_alarm.unwrap_or(periods) as usize,
        missing: settings.missing.unwrap_or_default(),
    };
    let period = settings.effective_period_secs();
    let period_ms = u64::from(period) * 1_000;
    let count = (window.periods + EXTRA_PERIODS) as u64;
    let to_ms = now_ms / period_ms * period_ms;
    let from_ms = to_ms.saturating_sub(count * period_ms);
    let metrics = &metrics.with_completeness_tracking();
    // A standard-resolution point is dated at the start of its minute, and can arrive a minute later. An alarm with a
    // shorter period would miss it, so its extra periods are minutes, unless the metric has high-resolution points.
    let extra_ms = EXTRA_PERIODS as u64 * MINUTE_MS.saturating_sub(period_ms);
    let earliest_ms = from_ms.saturating_sub(extra_ms / period_ms * period_ms);
    let mut points = read(metrics, alarms, settings, earliest_ms..to_ms).await?;
    if points.iter().any(|point| point.at_ms % MINUTE_MS != 0) {
        points.retain(|point| point.at_ms >= from_ms);
    }
    let by_period = (earliest_ms..to_ms)
        .step_by(period_ms as usize)
        .map(|at_ms| {
            let index = points.binary_search_by_key(&at_ms, |point| point.at_ms);
            Some(breaches(settings, points[index.ok()?].value))
        });
    let state = window.state(&Vec::from_iter(by_period));
    if metrics.may_be_incomplete() && state != Some(StateValue::Alarm) {
        return Err(QueryError::Invalid(AT_SERIES_LIMIT.to_owned()));
    }
    let Some(state) = state else {
        return Ok(None);
    };
    points.reverse();
    points.truncate(window.periods);
    let reason = reason(settings, state, &points, window);
    points.truncate(REASON_POINTS_MAX);
    let metric = settings.metric.as_ref();
    let data = ReasonData {
        version: "1.0",
        query_date: format::timestamp(now_ms),
        start_date: format::timestamp(points.last().map_or(from_ms, |point| point.at_ms)),
        unit: metric.and_then(|metric| StandardUnit::from_name(&metric.unit)),
        statistic: metric.map(|metric| &*metric.statistic),
        period,
        recent_datapoints: points.iter().rev().map(|point| point.value).collect(),
        threshold: settings.threshold,
        evaluated_datapoints: &points,
    };
    Ok(Some((state, reason, format::json(&data))))
}

/// The alarm's series, oldest first.
async fn read(
    metrics: &Metrics,
    alarms: Alarms<'_>,
    settings: &AlarmSettings,
    range: Range<u64>,
) -> Result<Vec<Datapoint>, QueryError> {
    let (account, region) = (alarms.account, alarms.region);
    let Some(metric) = &settings.metric else {
        let queries = settings
            .queries
            .iter()
            .map(DataQuery::parse)
            .collect::<Result<_, _>>()?;
        let results = query::evaluate(metrics, account, region, queries, range).await?;
        let points = results.iter().take(1).flat_map(|result| &*result.points);
        let datapoint = |&(at_ms, value)| Datapoint {
            at_ms,
            sample_count: None,
            value,
        };
        return Ok(points.map(datapoint).collect());
    };
    let stat = metric.to_stat();
    let query = RangeQuery {
        series: Series::new(account, region, stat.metric, stat.unit),
        from_ms: range.start,
        to_ms: range.end,
        period_secs: settings.effective_period_secs(),
    };
    let statistic = stat.stat.parse().unwrap_or(Statistic::Average);
    let points = metrics.read(vec![query]).await?.into_iter().flatten();
    let datapoint = |(at_ms, point): (u64, Point)| Datapoint {
        at_ms,
        sample_count: Some(point.count),
        value: point.statistic(&statistic),
    };
    Ok(points.map(datapoint).collect())
}

fn breaches(settings: &AlarmSettings, value: f64) -> bool {
    match settings.comparison {
        ComparisonOperator::GreaterThanOrEqualToThreshold => value >= settings.threshold,
        ComparisonOperator::GreaterThanThreshold => value > settings.threshold,
        ComparisonOperator::LessThanThreshold => value < settings.threshold,
        ComparisonOperator::LessThanOrEqualToThreshold => value <= settings.threshold,
    }
}

fn reason(
    settings: &AlarmSettings,
    state: StateValue,
    newest: &[Datapoint],
    window: Window,
) -> String {
    let plural = |count| {
        if count == 1 {
            ("", "was")
        } else {
            ("s", "were")
        }
    };
    let (periods, is_alarm) = (window.periods, state == StateValue::Alarm);
    let (s, were) = plural(periods);
    if state == StateValue::InsufficientData {
        return format!("Insufficient Data: {periods} datapoint{s} {were} unknown.");
    }
    if newest.is_empty() {
        let non = if is_alarm { "" } else { "Non" };
        return format!(
            "Threshold Crossed: no datapoints were received for {periods} period{s} and {periods} missing datapoint{s} {were} treated as [{non}Breaching]."
        );
    }
    let decisive = newest
        .iter()
        .filter(|point| breaches(settings, point.value) == is_alarm);
    let count = decisive.clone().count();
    let values = decisive.take(QUOTED_POINTS_MAX).map(|point| {
        let time = format::strftime(point.at_ms, "%d/%m/%y %T");
        format!("{:?} ({time})", point.value)
    });
    let values = values.collect::<Vec<_>>().join(", ");
    let (s, were) = plural(count);
    let subject = if count == periods || window.required == periods {
        format!("{count} datapoint{s}")
    } else {
        format!("{count} out of the last {periods} datapoints")
    };
    let not = if is_alarm { "" } else { " not" };
    let comparison = match settings.comparison {
        ComparisonOperator::GreaterThanOrEqualToThreshold => "greater than or equal to",
        ComparisonOperator::GreaterThanThreshold => "greater than",
        ComparisonOperator::LessThanThreshold => "less than",
        ComparisonOperator::LessThanOrEqualToThreshold => "less than or equal to",
    };
    format!(
        "Threshold Crossed: {subject} [{values}] {were}{not} {comparison} the threshold ({:?}).",
        settings.threshold
    )
}
