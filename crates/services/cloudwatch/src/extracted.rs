//! Stores the custom metrics that CloudWatch Logs extracts. Unlike in `PutMetricData`, an invalid sample does not affect others.

use levada_host::ports::{CustomSample, StatisticSet};
use levada_host::{Caller, Failure};

use crate::builtin;
use crate::exporter::Exporter;
use crate::limits::{MAGNITUDE_MAX, METRIC_DATA_MAX, TIMESTAMP_AGE_MS_MAX, TIMESTAMP_LEAD_MS_MAX};
use crate::point::Point;
use crate::series::Series;
use crate::shapes::{Dimension, Metric, StandardUnit};
use crate::store::{Metrics, PutError, Sample};

/// The constraints of `PutMetricData`.
const NAME_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 1_024;
const DIMENSIONS_MAX: usize = 30;

/// Implements [`levada_host::ports::Metrics::put`].
pub(crate) async fn put(
    metrics: &Metrics,
    exporter: &Exporter,
    caller: &Caller,
    samples: Vec<CustomSample>,
) -> Result<usize, Failure> {
    let (now_ms, mut rejected) = (metrics.broker.now_ms(), samples.len());
    let mut valid = samples
        .into_iter()
        .filter_map(|sample| convert(caller, sample, now_ms));
    loop {
        let batch: Vec<_> = valid.by_ref().take(METRIC_DATA_MAX).collect();
        let count = batch.len();
        if count == 0 {
            return Ok(rejected);
        }
        for sample in &batch {
            exporter.record(&sample.series, &sample.point);
        }
        match metrics.put(batch, false).await {
            Ok(omitted) => rejected -= count.saturating_sub(omitted),
            Err(PutError::TooManyMetrics) => {}
            Err(PutError::Route(error)) => return Err(error.into()),
        }
    }
}

fn is_valid(sample: &CustomSample, now_ms: u64) -> bool {
    let fits = |text: &str, bytes_max| {
        (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control)
    };
    fits(&sample.namespace, NAME_BYTES_MAX)
        && !builtin::is_reserved(&sample.namespace)
        && fits(&sample.name, NAME_BYTES_MAX)
        && sample.dimensions.len() <= DIMENSIONS_MAX
        && sample
            .dimensions
            .iter()
            .all(|(name, value)| fits(name, NAME_BYTES_MAX) && fits(value, VALUE_BYTES_MAX))
        && (now_ms.saturating_sub(TIMESTAMP_AGE_MS_MAX)..=now_ms + TIMESTAMP_LEAD_MS_MAX)
            .contains(&sample.timestamp_ms)
        && (sample.values.iter().chain(&sample.counts).copied())
            .chain(sample.statistics.into_iter().flat_map(members))
            .all(|value| value.abs() <= MAGNITUDE_MAX)
}

const fn members(set: StatisticSet) -> [f64; 4] {
    [set.count, set.sum, set.minimum, set.maximum]
}

/// Converts a sample to a point. Its values provide the percentiles, and its statistic set, if any, the other
/// statistics.
fn point(sample: &CustomSample) -> Option<Point> {
    let counts = sample.counts.iter().copied().chain(std::iter::repeat(1.0));
    let distribution = Point::from_weighted_values(sample.values.iter().copied().zip(counts));
    let Some(set) = sample.statistics else {
        return distribution;
    };
    Some(Point {
        count: set.count,
        sum: set.sum,
        minimum: set.minimum,
        maximum: set.maximum,
        buckets: distribution.unwrap_or_default().buckets,
    })
}

fn convert(caller: &Caller, sample: CustomSample, now_ms: u64) -> Option<Sample> {
    if !is_valid(&sample, now_ms) {
        return None;
    }
    // OpenTelemetry's exporters write an empty unit, and pass on those that CloudWatch does not have.
    let unit = sample.unit.as_deref().and_then(StandardUnit::from_name);
    let (unit, point) = (unit.unwrap_or(StandardUnit::None), point(&sample)?);
    let dimensions = sample
        .dimensions
        .into_iter()
        .map(|(name, value)| Dimension { name, value });
    let metric = Metric {
        namespace: sample.namespace,
        metric_name: sample.name,
        dimensions: Some(dimensions.collect()),
    };
    Some(Sample {
        series: Series::new(caller.account, &caller.region, metric, Some(unit)),
        at_ms: sample.timestamp_ms,
        point,
        is_high_resolution: sample.is_high_resolution,
    })
}
