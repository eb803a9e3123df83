//! The charts of a stream's consumer lag, with one line for each consumer.

use levada_admin_model::streams::ConsumerLag;
use maud::{Html, html};

use super::query::{Dimension, Metric, Query, fetch};
use super::range::Window;
use super::{Chart, Series};
use crate::view::View;

/// The number of colors in `charts.js`.
const LINES_MAX: usize = 5;

const METRICS: [&str; 2] = ["ConsumerLagMilliseconds", "ConsumerLagRecords"];

/// Draws the first of `consumers`. The page's Monitoring section selects the range and loads the scripts.
pub(crate) async fn charts(view: &View<'_>, stream: &str, consumers: &[ConsumerLag]) -> Html {
    if consumers.is_empty() {
        return html! {};
    }
    let shown = &consumers[..consumers.len().min(LINES_MAX)];
    let (window, mut queries) = (Window::completed(view), Vec::new());
    for name in METRICS {
        for consumer in shown {
            let metric = metric(name, stream, consumer);
            queries.push(Query::new(queries.len(), metric, "Maximum", window.period));
        }
    }
    let results = match fetch(view, window, &queries).await {
        Ok(results) => results,
        Err(error) => return html! { p.soft { "Charts are unavailable: " (error.why) } },
    };
    let ages = results.iter().take(shown.len());
    let ages = ages.flat_map(|series| series.values.iter().flatten().copied());
    let (age_unit, unit_ms) = time_unit(ages.fold(0.0, f64::max));
    let mut results = results.into_iter();
    let panels = [("Lag", age_unit, unit_ms), ("Records behind", "None", 1.0)];
    let charts = panels.map(|(title, unit, divisor)| {
        let series = shown.iter().zip(&mut results).map(|(consumer, series)| {
            let values = series.values.into_iter();
            Series {
                label: format!("{} ({})", consumer.name, consumer.kind.noun()),
                values: values.map(|value| Some(value? / divisor)).collect(),
            }
        });
        Chart {
            title: title.to_owned(),
            unit: unit.to_owned(),
            times: window.times(),
            series: series.collect(),
            ..Chart::default()
        }
    });
    html! {
        div.plots { @for chart in &charts { (chart.render()) } }
        @if consumers.len() > shown.len() { p.soft { "The charts show the " (shown.len()) " consumers that are furthest behind." } }
    }
}

/// The unit in which a duration is easy to read, and its length in milliseconds.
fn time_unit(ms: f64) -> (&'static str, f64) {
    [("Hours", 3_600_000.0), ("Minutes", 60_000.0)]
        .into_iter()
        .find(|(_, length)| ms >= 2.0 * length)
        .unwrap_or(("Seconds", 1_000.0))
}

fn metric(name: &str, stream: &str, consumer: &ConsumerLag) -> Metric {
    let dimensions = [
        ("StreamName", stream),
        ("ConsumerName", &consumer.name),
        ("ConsumerType", consumer.kind.as_str()),
    ];
    let dimensions = dimensions.map(|(name, value)| Dimension {
        name: name.to_owned(),
        value: value.to_owned(),
    });
    Metric {
        namespace: "AWS/Kinesis".to_owned(),
        metric_name: name.to_owned(),
        dimensions: dimensions.into(),
    }
}
