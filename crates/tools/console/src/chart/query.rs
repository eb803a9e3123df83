//! Reads metrics with `GetMetricData`, under the user's permissions.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Series;
use super::range::Window;
use crate::documents::PageError;
use crate::view::{View, parse};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Metric {
    pub(crate) namespace: String,
    pub(crate) metric_name: String,
    pub(crate) dimensions: Vec<Dimension>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Dimension {
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct MetricStat {
    pub(crate) metric: Metric,
    pub(crate) period: u64,
    pub(crate) stat: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unit: Option<String>,
}

/// CloudWatch's `MetricDataQuery`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Query {
    pub(crate) id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metric_stat: Option<MetricStat>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expression: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) label: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) period: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) return_data: Option<bool>,
}

impl Query {
    pub(crate) fn new(index: usize, metric: Metric, stat: &str, period: u64) -> Self {
        Self {
            id: format!("m{index}"),
            label: Some(stat.to_owned()),
            metric_stat: Some(MetricStat {
                metric,
                period,
                stat: stat.to_owned(),
                unit: None,
            }),
            ..Self::default()
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    metric_data_results: Vec<Points>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Points {
    id: String,
    label: String,
    timestamps: Vec<f64>,
    values: Vec<f64>,
}

/// One series for each query that returns data, in the same order.
pub(crate) async fn fetch(
    view: &View<'_>,
    window: Window,
    queries: &[Query],
) -> Result<Vec<Series>, PageError> {
    let request =
        json!({ "MetricDataQueries": queries, "StartTime": window.start, "EndTime": window.end });
    let response: Response = parse(
        view.call("GraniteServiceVersion20100801.GetMetricData", request)
            .await?,
    )?;
    let (results, empty) = (&response.metric_data_results, Points::default());
    let returned = queries
        .iter()
        .filter(|query| query.return_data != Some(false));
    Ok(returned
        .map(|query| {
            align(
                window,
                results
                    .iter()
                    .find(|points| points.id == query.id)
                    .unwrap_or(&empty),
            )
        })
        .collect())
}

fn align(window: Window, points: &Points) -> Series {
    let mut values = vec![None; window.times().len()];
    for (at, value) in points.timestamps.iter().zip(&points.values) {
        if let Some(offset) = (*at as u64).checked_sub(window.start)
            && let Some(slot) = values.get_mut((offset / window.period) as usize)
        {
            *slot = Some(*value);
        }
    }
    Series {
        label: points.label.clone(),
        values,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_points_stay_empty_and_outside_points_are_dropped() {
        let points = Points {
            timestamps: vec![240.0, 180.0, 60.0, 0.0],
            values: vec![4.0, 3.0, 1.0, 9.0],
            ..Points::default()
        };
        let window = Window {
            start: 60,
            end: 240,
            period: 60,
        };
        assert_eq!(align(window, &points).values, [Some(1.0), None, Some(3.0)]);
    }
}
