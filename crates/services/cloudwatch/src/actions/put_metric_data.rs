//! `PutMetricData`. The bounds are those of the API reference.

use std::fmt::Arguments;

use levada_host::Failure;
use levada_types::Timestamp;

use super::call::{Call, fail};
use crate::builtin;
use crate::limits::{MAGNITUDE_MAX, METRIC_DATA_MAX, TIMESTAMP_AGE_MS_MAX, TIMESTAMP_LEAD_MS_MAX};
use crate::point::Point;
use crate::series::Series;
use crate::shapes::ErrorKind::{
    InvalidParameterCombination, InvalidParameterValue, LimitExceeded, MissingRequiredParameter,
};
use crate::shapes::{Metric, MetricDatum, PutMetricDataInput, StandardUnit};
use crate::store::{PutError, Sample};

pub(super) async fn put(call: &Call<'_>, input: PutMetricDataInput) -> Result<(), Failure> {
    let namespace = &input.namespace;
    call.authorize_action(call.action, "*", &[("cloudwatch:namespace", namespace)])?;
    if builtin::is_reserved(namespace) {
        let message = format!("The value {namespace} for parameter Namespace is invalid.");
        return fail(InvalidParameterValue, message);
    }
    let mut lists = vec![(String::new(), input.metric_data)];
    for (entity, number) in input.entity_metric_data.into_iter().flatten().zip(1..) {
        lists.push((
            format!("EntityMetricData.member.{number}."),
            entity.metric_data,
        ));
    }
    let (now_ms, mut samples) = (call.host.now_ms(), Vec::new());
    for (parent, data) in lists {
        for (datum, number) in data.into_iter().flatten().zip(1..) {
            if samples.len() == METRIC_DATA_MAX {
                let message = format!(
                    "The collection MetricData must not have a size greater than {METRIC_DATA_MAX}."
                );
                return fail(InvalidParameterValue, message);
            }
            let path = format!("{parent}MetricData.member.{number}");
            samples.push(sample(call, namespace, datum, &path, now_ms)?);
        }
    }
    if samples.is_empty() {
        return fail(
            MissingRequiredParameter,
            "The parameter MetricData is required.",
        );
    }
    for sample in &samples {
        call.exporter.record(&sample.series, &sample.point);
    }
    match call.metrics.put(samples, true).await {
        Ok(_) => Ok(()),
        Err(PutError::Route(error)) => Err(error.into()),
        Err(error @ PutError::TooManyMetrics) => fail(LimitExceeded, error.to_string()),
    }
}

fn sample(
    call: &Call<'_>,
    namespace: &str,
    datum: MetricDatum,
    path: &str,
    now_ms: u64,
) -> Result<Sample, Failure> {
    let at_ms = datum.timestamp.map_or(now_ms, Timestamp::as_millis);
    if at_ms + TIMESTAMP_AGE_MS_MAX < now_ms || at_ms > now_ms + TIMESTAMP_LEAD_MS_MAX {
        let bound = if at_ms < now_ms {
            "two weeks in the past"
        } else {
            "two hours in the future"
        };
        let message =
            format!("The parameter {path}.Timestamp must specify a time no more than {bound}.");
        return fail(InvalidParameterValue, message);
    }
    let resolution = datum.storage_resolution.unwrap_or(60);
    if !matches!(resolution, 1 | 60) {
        let message = format!(
            "The value {resolution} for parameter {path}.StorageResolution is invalid: it must be 1 or 60."
        );
        return fail(InvalidParameterValue, message);
    }
    let point = point(&datum, path)?;
    let metric = Metric {
        namespace: namespace.to_owned(),
        metric_name: datum.metric_name,
        dimensions: datum.dimensions,
    };
    let unit = datum.unit.or(Some(StandardUnit::None));
    Ok(Sample {
        series: Series::new(call.caller.account, &call.caller.region, metric, unit),
        at_ms,
        point,
        is_high_resolution: resolution == 1,
    })
}

fn point(datum: &MetricDatum, path: &str) -> Result<Point, Failure> {
    let checked = |value: f64, member: Arguments<'_>| {
        if value.abs() > MAGNITUDE_MAX {
            let message = format!("The value {value} for parameter {path}.{member} is invalid.");
            return fail(InvalidParameterValue, message);
        }
        Ok(value)
    };
    let conflict = |first, second| {
        let message = format!(
            "The parameters {path}.{first} and {path}.{second} are mutually exclusive and you have specified both."
        );
        fail(InvalidParameterCombination, message)
    };
    let values = datum.values.as_deref().unwrap_or_default();
    let counts = datum.counts.as_deref().unwrap_or_default();
    match (datum.value, &datum.statistic_values, values) {
        (None, None, []) => fail(
            MissingRequiredParameter,
            format!(
                "At least one of the parameters {path}.Value, {path}.StatisticValues or {path}.Values must be specified."
            ),
        ),
        (Some(value), None, []) => Ok(Point::from_samples(
            checked(value, format_args!("Value"))?,
            1.0,
        )),
        (None, Some(set), []) => {
            let member = |value, name| checked(value, format_args!("StatisticValues.{name}"));
            Ok(Point {
                count: member(set.sample_count, "SampleCount")?,
                sum: member(set.sum, "Sum")?,
                minimum: member(set.minimum, "Minimum")?,
                maximum: member(set.maximum, "Maximum")?,
                buckets: Vec::new(),
            })
        }
        (None, None, _) if !counts.is_empty() && counts.len() != values.len() => fail(
            InvalidParameterValue,
            format!("The parameters {path}.Values and {path}.Counts must be of the same size."),
        ),
        (None, None, _) => {
            let mut pairs = Vec::with_capacity(values.len());
            for (value, number) in values.iter().zip(1..) {
                let count = counts.get(number - 1).copied().unwrap_or(1.0);
                pairs.push((
                    checked(*value, format_args!("Values.member.{number}"))?,
                    checked(count, format_args!("Counts.member.{number}"))?,
                ));
            }
            Ok(Point::from_weighted_values(pairs).unwrap_or_default())
        }
        (Some(_), Some(_), _) => conflict("Value", "StatisticValues"),
        (Some(_), None, _) => conflict("Value", "Values"),
        (None, Some(_), _) => conflict("Values", "StatisticValues"),
    }
}
