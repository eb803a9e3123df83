//! Time series charts. A page embeds the data, and `charts.js` draws it with uPlot.

pub(crate) mod alarm;
pub(crate) mod lag;
pub(crate) mod query;
pub(crate) mod range;
pub(crate) mod resource;

use maud::{Html, html};
use serde::Serialize;

use crate::assets::{CHARTS, UPLOT, UPLOT_STYLE};

#[derive(Default, Serialize)]
pub(crate) struct Chart {
    pub(crate) title: String,
    /// One of CloudWatch's units, or a label such as `per minute`.
    pub(crate) unit: String,
    /// In milliseconds since the epoch, ascending.
    pub(crate) times: Vec<u64>,
    pub(crate) series: Vec<Series>,
    /// Whether lines continue across missing values, because each series has its own times.
    pub(crate) spans_gaps: bool,
    pub(crate) threshold: Option<f64>,
}

#[derive(Serialize)]
pub(crate) struct Series {
    pub(crate) label: String,
    /// One for each of the chart's times.
    pub(crate) values: Vec<Option<f64>>,
}

/// Loads the chart library. A live page must include it even while it has no chart, because a refresh runs no new scripts.
pub(crate) fn scripts() -> Html {
    html! {
        link rel="stylesheet" href=(UPLOT_STYLE.address());
        script src=(UPLOT.address()) defer {}
        script src=(CHARTS.address()) type="module" {}
    }
}

impl Chart {
    pub(crate) fn render(&self) -> Html {
        let latest = |series: &Series| series.values.iter().rev().find_map(|value| *value);
        html! {
            figure.plot data-chart=(serde_json::to_string(self).unwrap_or_default()) {
                figcaption { b { bdi { (self.title) } } @if self.unit != "None" { " " span { (self.unit.to_lowercase()) } } }
                div.plot-area data-keep tabindex="0" role="img" aria-label={ (self.title) ". Use the left and right arrow keys to read values." } {}
                ul.plot-legend data-keep {
                    @for series in &self.series {
                        li { bdi { (series.label) } @if let Some(value) = latest(series) { " " b { (value) } } }
                    }
                }
                @if self.series.iter().all(|series| latest(series).is_none()) { p.plot-empty { "No data in this time range" } }
            }
        }
    }
}
