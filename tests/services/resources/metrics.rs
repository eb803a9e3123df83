//! Reads a CloudWatch metric.

use serde_json::{Value, json};

use super::items;
use crate::harness::{Client, TestResult, eventually};

/// A namespace, a metric's name, and its dimensions.
pub(crate) struct Metric<'a>(
    pub(crate) &'a str,
    pub(crate) &'a str,
    pub(crate) &'a [(&'a str, &'a str)],
);

/// The statistics of all minutes with a nonzero sum, or of all minutes if there is no such minute.
#[derive(Debug)]
pub(crate) struct Statistics {
    pub(crate) count: f64,
    pub(crate) sum: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
}

impl Metric<'_> {
    /// Waits until the metric has a data point.
    pub(crate) async fn read(&self, client: &Client) -> TestResult<Statistics> {
        let dimensions: Vec<_> = self
            .2
            .iter()
            .map(|(name, value)| json!({"Name": name, "Value": value}))
            .collect();
        let mut points = Vec::new();
        eventually(async || {
            let now = client.now_ms() / 1_000;
            let input = json!({
                "Namespace": self.0, "MetricName": self.1, "Dimensions": dimensions, "Period": 60,
                "StartTime": now - 3_600, "EndTime": now + 120, "Statistics": ["SampleCount", "Sum", "Minimum", "Maximum"],
            });
            points = items(&client.cloudwatch("GetMetricStatistics", input).await?["Datapoints"]);
            Ok(!points.is_empty())
        })
        .await?;
        let is_nonzero = |point: &Value| point["Sum"].as_f64() != Some(0.0);
        if points.iter().any(is_nonzero) {
            points.retain(is_nonzero);
        }
        let values = |name| {
            points
                .iter()
                .map(move |point| point[name].as_f64().unwrap())
        };
        Ok(Statistics {
            count: values("SampleCount").sum(),
            sum: values("Sum").sum(),
            min: values("Minimum").fold(f64::MAX, f64::min),
            max: values("Maximum").fold(f64::MIN, f64::max),
        })
    }
}
