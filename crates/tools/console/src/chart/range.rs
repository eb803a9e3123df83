//! The time range of a page's charts, selected by the query parameter `range`.

use maud::{Html, html};

use crate::view::View;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// Label, length and period, in seconds.
const RANGES: [(&str, u64, u64); 7] = [
    ("15m", 900, 60),
    ("1h", HOUR, 60),
    ("3h", 3 * HOUR, 60),
    ("12h", 12 * HOUR, 300),
    ("1d", DAY, 300),
    ("1w", 7 * DAY, HOUR),
    ("30d", 30 * DAY, 3 * HOUR),
];
/// The number of points when an alarm determines the period.
const POINTS_MIN: u64 = 6;
const POINTS_MAX: u64 = 10_080;

/// Consecutive periods, in seconds since the epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) period: u64,
}

impl Window {
    /// Complete periods only, so that a rate does not drop at the end.
    pub(crate) fn completed(view: &View<'_>) -> Self {
        let (_, length, period) = selected(view);
        let step = period.min(300);
        let end = view.now_ms / 1_000 / step * step;
        Self {
            start: end.saturating_sub(length),
            end,
            period,
        }
    }

    /// Includes the current period. `period` overrides that of the range.
    pub(crate) fn current(view: &View<'_>, period: Option<u64>) -> Self {
        let (_, length, default) = selected(view);
        let period = period.unwrap_or(default).max(1);
        let end = (view.now_ms / 1_000 / period + 1) * period;
        let points = (length / period).clamp(POINTS_MIN, POINTS_MAX);
        Self {
            start: end.saturating_sub(points * period),
            end,
            period,
        }
    }

    /// The start of each period, in milliseconds.
    pub(crate) fn times(self) -> Vec<u64> {
        (self.start..self.end)
            .step_by(self.period as usize)
            .map(|at| at * 1_000)
            .collect()
    }
}

fn selected(view: &View<'_>) -> (&'static str, u64, u64) {
    RANGES
        .into_iter()
        .find(|range| Some(range.0) == view.query.get("range"))
        .unwrap_or(RANGES[1])
}

/// The heading of a page's charts, with the range selector.
pub(crate) fn heading(view: &View<'_>, title: &str) -> Html {
    html! {
        (super::scripts())
        div.section-head {
            h2 id="charts" { (title) }
            (choices(view, "Time range", "range", &RANGES.map(|range| range.0), selected(view).0))
        }
    }
}

/// Links to the current page that differ in one query parameter.
pub(crate) fn choices(
    view: &View<'_>,
    label: &str,
    name: &str,
    values: &[&str],
    current: &str,
) -> Html {
    let link = |value: &str| {
        let others = form_urlencoded::parse(view.request.query.as_bytes())
            .filter(|(key, _)| ![name, "notice"].contains(&&**key));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(others)
            .append_pair(name, value)
            .finish();
        format!("?{query}#charts")
    };
    html! {
        div.segments role="group" aria-label=(label) {
            @for &value in values { a href=(link(value)) aria-current=[(value == current).then_some("true")] { (value) } }
        }
    }
}
