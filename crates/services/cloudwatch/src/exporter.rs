//! Exports totals of custom metrics on the Prometheus page. Each node counts the requests that it received, in memory only.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};

use levada_host::prometheus::Page;

use crate::point::Point;
use crate::series::Series;

/// Exported metrics. Above either limit, the least recently updated one is evicted.
const METRICS_MAX: usize = 4_096;
const LABEL_BYTES_MAX: usize = METRICS_MAX * 256;

const LABEL_NAMES: [&str; 5] = ["account", "region", "namespace", "metric", "dimensions"];
type Labels = [String; 5];

/// The suffix of a sample's name, and its value.
type Sample = (&'static str, fn(&Totals) -> f64);
#[rustfmt::skip]
const FAMILIES: [(&str, &str, &str, &[Sample]); 4] = [
    ("levada_reported_values_total", "counter", "Samples of a custom metric", &[("", |t| t.count)]),
    ("levada_reported", "summary", "Values of a custom metric", &[("_sum", |t| t.sum), ("_count", |t| t.count)]),
    ("levada_reported_minimum", "gauge", "Lowest value of a custom metric", &[("", |t| t.minimum)]),
    ("levada_reported_maximum", "gauge", "Highest value of a custom metric", &[("", |t| t.maximum)]),
];

#[derive(Clone, Copy)]
struct Totals {
    count: f64,
    sum: f64,
    minimum: f64,
    maximum: f64,
    last_update: u64,
}

#[derive(Default)]
pub(crate) struct Exporter(Mutex<State>);

#[derive(Default)]
struct State {
    totals: BTreeMap<Labels, Totals>,
    by_last_update: BTreeMap<u64, Labels>,
    label_bytes: usize,
    updates: u64,
}

impl Exporter {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, series: &Series, point: &Point) {
        let pair = |(name, value): &(String, String)| format!("{name}={value}");
        let mut dimensions: Vec<_> = series.dimensions.iter().map(pair).collect();
        dimensions.sort_unstable();
        let labels = [
            &series.account,
            &series.region,
            &series.namespace,
            &series.name,
            &dimensions.join(","),
        ];
        self.lock().add(labels.map(String::clone), point);
    }

    pub(crate) fn write(&self, page: &mut Page) {
        let metrics = self.lock().totals.clone();
        if metrics.is_empty() {
            return;
        }
        for (name, kind, help, samples) in FAMILIES {
            page.family(name, kind, help);
            for (values, totals) in &metrics {
                let labels: [_; 5] =
                    std::array::from_fn(|n| (LABEL_NAMES[n], &values[n] as &dyn Display));
                for (suffix, value) in samples {
                    page.line(&format!("{name}{suffix}"), &labels, value(totals));
                }
            }
        }
    }
}

impl State {
    fn add(&mut self, labels: Labels, point: &Point) {
        let bytes = |labels: &Labels| labels.iter().map(String::len).sum::<usize>();
        let totals = self.totals.entry(labels.clone()).or_insert_with(|| {
            self.label_bytes += bytes(&labels);
            Totals {
                count: 0.0,
                sum: 0.0,
                minimum: f64::INFINITY,
                maximum: f64::NEG_INFINITY,
                last_update: 0,
            }
        });
        totals.count += point.count;
        totals.sum += point.sum;
        totals.minimum = totals.minimum.min(point.minimum);
        totals.maximum = totals.maximum.max(point.maximum);
        self.by_last_update.remove(&totals.last_update);
        self.updates += 1;
        totals.last_update = self.updates;
        self.by_last_update.insert(self.updates, labels);
        while (self.totals.len() > METRICS_MAX || self.label_bytes > LABEL_BYTES_MAX)
            && let Some((_, oldest)) = self.by_last_update.pop_first()
        {
            self.label_bytes -= bytes(&oldest);
            self.totals.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceeding_a_limit_evicts_the_least_recently_updated_metric() {
        for (width, capacity) in [(4, METRICS_MAX), (6_000, LABEL_BYTES_MAX / 30_000)] {
            let labels = |n: usize| std::array::from_fn(|_| format!("{n:width$}"));
            let mut state = State::default();
            for n in [0, 1, 0].into_iter().chain(2..=capacity) {
                state.add(labels(n), &Point::from_samples(3.0, 1.0));
            }
            assert_eq!(state.totals.len(), capacity);
            assert_eq!(state.by_last_update.len(), capacity);
            assert_eq!(state.totals[&labels(0)].sum, 6.0);
            assert!(!state.totals.contains_key(&labels(1)));
        }
    }
}
