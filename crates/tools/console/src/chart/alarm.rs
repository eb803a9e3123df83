//! An alarm's description, and the chart of its metric or expression with the threshold.

use levada_admin_model::metrics::MetricList;
use maud::{Html, html};
use serde::Deserialize;
use serde_json::json;

use super::Chart;
use super::query::{Metric, Query, fetch};
use super::range::{Window, heading};
use crate::documents::PageError;
use crate::view::{View, parse};
use crate::words;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Response {
    metric_alarms: Vec<Definition>,
    composite_alarms: Vec<Definition>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Definition {
    alarm_description: String,
    #[serde(flatten)]
    metric: Metric,
    #[serde(alias = "ExtendedStatistic")]
    statistic: String,
    period: u64,
    unit: Option<String>,
    metrics: Vec<Query>,
    /// None for a composite alarm.
    threshold: Option<f64>,
    evaluation_periods: u64,
    datapoints_to_alarm: Option<u64>,
}

pub(crate) async fn section(view: &View<'_>, name: &str) -> Result<Html, PageError> {
    let request = json!({ "AlarmNames": [name], "AlarmTypes": ["MetricAlarm", "CompositeAlarm"] });
    let mut response: Response = parse(
        view.call("GraniteServiceVersion20100801.DescribeAlarms", request)
            .await?,
    )?;
    let alarm = response
        .metric_alarms
        .pop()
        .or(response.composite_alarms.pop())
        .unwrap_or_default();
    let chart = match alarm.threshold {
        Some(_) => chart(view, &alarm).await,
        None => html! {},
    };
    Ok(html! {
        div { @if !alarm.alarm_description.is_empty() { h2 { "Description" } p.description dir="auto" { (alarm.alarm_description) } } }
        (chart)
    })
}

async fn chart(view: &View<'_>, alarm: &Definition) -> Html {
    let mut queries = alarm.metrics.clone();
    let mut chart = Chart {
        title: "Metric math".to_owned(),
        threshold: alarm.threshold,
        ..Chart::default()
    };
    let mut is_unknown = false;
    if queries.is_empty() {
        let mut query = Query::new(0, alarm.metric.clone(), &alarm.statistic, alarm.period);
        if let Some(stat) = &mut query.metric_stat {
            stat.unit.clone_from(&alarm.unit);
        }
        queries.push(query);
        let request = json!({ "prefix": alarm.metric.namespace, "name": alarm.metric.metric_name });
        let known = view.fetch::<MetricList>("metrics/list", request).await;
        is_unknown = known.as_ref().is_ok_and(|known| known.total == 0);
        let unit = alarm
            .unit
            .clone()
            .or_else(|| Some(known.ok()?.metrics.pop()?.unit));
        chart.unit = unit
            .filter(|_| alarm.statistic != "SampleCount")
            .unwrap_or_default();
        chart.title.clone_from(&alarm.metric.metric_name);
    }
    let period = queries
        .iter()
        .filter_map(|query| {
            query
                .metric_stat
                .as_ref()
                .map(|stat| stat.period)
                .or(query.period)
        })
        .max();
    let window = Window::current(view, period);
    let chart = fetch(view, window, &queries).await.map(|series| Chart {
        times: window.times(),
        series,
        ..chart
    });
    html! {
        (heading(view, "Metric"))
        @match chart {
            Ok(chart) => { div.plots.large { (chart.render()) } }
            Err(error) => { p.soft { "The chart is unavailable: " (error.why) } }
        }
        p.soft {
            "The alarm triggers when the threshold is breached in " (alarm.datapoints_to_alarm.unwrap_or(alarm.evaluation_periods))
            " of " (words::of(alarm.evaluation_periods, "period", "periods")) " of " (words::age(window.period * 1_000)) "."
        }
        @if is_unknown {
            p.stale {
                "No metric with this name was published recently. Check the name in the "
                a href=(view.link(&["metrics"], &[("namespace", &alarm.metric.namespace)])) { "metric browser" } "."
            }
        }
    }
}
