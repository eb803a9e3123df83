//! The metric browser: a searchable list, and the chart of one metric.

use levada_admin_model::metrics::{self as model, MetricList, PAGE};
use maud::{Html, html};
use serde_json::json;

use super::components::pager;
use crate::chart::Chart;
use crate::chart::query::{Dimension, Metric, Query, fetch};
use crate::chart::range::{Window, choices, heading};
use crate::documents::PageError;
use crate::layout::{Page, empty, scope_inputs};
use crate::view::View;
use crate::words;

const STATISTICS: [&str; 7] = [
    "Average",
    "Sum",
    "Minimum",
    "Maximum",
    "SampleCount",
    "p50",
    "p99",
];

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let name = view.query.get("metric");
    let body = match name {
        Some(name) => chart(view, name).await?,
        None => list(view).await?,
    };
    Ok(Page {
        title: name.unwrap_or("Metrics").to_owned(),
        section: "metrics",
        commands: vec![view.aws(&["cloudwatch", "list-metrics"])],
        is_live: name.is_some(),
        body,
    })
}

async fn list(view: &View<'_>) -> Result<Html, PageError> {
    let (namespace, text) = (
        view.query.get("namespace"),
        view.query.get("q").unwrap_or_default(),
    );
    let page = view
        .query
        .number("page")
        .unwrap_or(1)
        .clamp(1, u32::MAX.into()) as usize;
    let request =
        json!({ "prefix": namespace, "text": text, "after": ((page - 1) * PAGE).to_string() });
    let mut list: MetricList = view.fetch("metrics/list", request).await?;
    if let Some(namespace) = namespace {
        list.namespaces.entry(namespace.to_owned()).or_default();
    }
    Ok(html! {
        h1 { "Metrics " small { (words::count(list.total as u64)) } }
        form.query action=(view.link(&["metrics"], &[])) {
            (scope_inputs(view))
            label.wide { span { "Metric or resource name" } input type="search" name="q" value=(text) placeholder="orders age"; }
            label { span { "Namespace" } select name="namespace" {
                option value="" { "All namespaces" }
                @for (name, count) in &list.namespaces {
                    option value=(name) selected[Some(name.as_str()) == namespace] { (name) " (" (words::count(*count)) ")" }
                }
            } }
            button { "Filter" }
        }
        @if list.metrics.is_empty() {
            (empty("No metrics found. Queues, topics, streams and functions publish metrics automatically. To publish your own, run:", &[
                view.aws(&["cloudwatch", "put-metric-data", "--namespace", "Shop", "--metric-name", "Orders", "--value", "1"]),
            ]))
        } @else {
            div.table.metrics { table {
                thead { tr { th { "Metric" } th { "Dimensions" } th { "Namespace" } th { "Unit" } } }
                tbody { @for metric in &list.metrics { (row(view, metric)) } }
            } }
            (pager(view, &["metrics"], &[("namespace", namespace.unwrap_or_default()), ("q", text)], (page, list.total.div_ceil(PAGE))))
        }
    })
}

fn row(view: &View<'_>, metric: &model::Metric) -> Html {
    let dimensions = json!(metric.dimensions).to_string();
    let is_counter = metric.unit == "Count" && !metric.name.starts_with("Approximate");
    let query: [(&str, &str); 5] = [
        ("namespace", metric.namespace.as_str()),
        ("metric", &metric.name),
        ("dimensions", &dimensions),
        ("unit", &metric.unit),
        ("stat", if is_counter { "Sum" } else { "" }),
    ];
    html! {
        tr data-row {
            td.name { a href=(view.link(&["metrics"], &query)) { bdi { (metric.name) } } }
            td.wrap { @for (name, value) in &metric.dimensions { div { bdi.soft { (name) } " " bdi { (value) } } } }
            td.wrap data-label="Namespace" { bdi { (metric.namespace) } }
            td data-label="Unit" { (metric.unit) }
        }
    }
}

async fn chart(view: &View<'_>, name: &str) -> Result<Html, PageError> {
    let namespace = view.query.get("namespace").unwrap_or_default();
    let statistic = view.query.get("stat").unwrap_or(STATISTICS[0]);
    let dimensions: Vec<(String, String)> =
        serde_json::from_str(view.query.get("dimensions").unwrap_or("[]")).map_err(|_| {
            PageError {
                status: 400,
                why: "The URL has invalid dimensions. Select the metric from the list".to_owned(),
            }
        })?;
    let metric = Metric {
        namespace: namespace.to_owned(),
        metric_name: name.to_owned(),
        dimensions: dimensions
            .iter()
            .cloned()
            .map(|(name, value)| Dimension { name, value })
            .collect(),
    };
    let window = Window::current(view, None);
    let series = fetch(
        view,
        window,
        &[Query::new(0, metric, statistic, window.period)],
    )
    .await?;
    let chart = Chart {
        title: format!("{statistic} per {}", words::age(window.period * 1_000)),
        unit: view
            .query
            .get("unit")
            .filter(|_| statistic != "SampleCount")
            .unwrap_or_default()
            .to_owned(),
        times: window.times(),
        series,
        ..Chart::default()
    };
    Ok(html! {
        h1 { bdi { (name) } " " small { "metric" } }
        dl.facts {
            dt { "Namespace" } dd { a href=(view.link(&["metrics"], &[("namespace", namespace)])) { bdi { (namespace) } } }
            @for (name, value) in &dimensions { dt.wrap { bdi { (name) } } dd { bdi { (value) } } }
        }
        (heading(view, "Chart"))
        div.plots.large { (chart.render()) }
        (choices(view, "Statistic", "stat", &STATISTICS, statistic))
    })
}
