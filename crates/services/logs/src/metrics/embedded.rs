//! The embedded metric format: a JSON event whose metadata declares which other members are metrics and dimensions.
//!
//! The metadata is in the `_aws` member, or at the top level in version 0. An invalid directive, dimension set or metric
//! does not affect the others of its event.

use std::collections::{BTreeMap, BTreeSet};

use levada_host::expressions::Budget;
use levada_host::ports::{CustomSample, StatisticSet};
use serde::Deserialize;
use serde_json::Value;

use super::samples::Samples;
use crate::pattern::{document, scalar_text};
use crate::store::records::Event;

/// The work of parsing a byte into a tree, and then into [`Metadata`].
const BYTE_COST: usize = 32;
/// The work of reading one number of a metric's value.
const NUMBER_COST: usize = 8;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Metadata {
    /// Milliseconds. Version 0 writes them as a string.
    timestamp: Option<Value>,
    cloud_watch_metrics: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Directive {
    namespace: String,
    dimensions: Option<Vec<Value>>,
    metrics: Option<Vec<Value>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Definition {
    name: String,
    unit: Option<String>,
    storage_resolution: Option<f64>,
}

/// A value that is an object: a histogram, a statistic set, or both.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Distribution {
    values: Option<Vec<f64>>,
    counts: Option<Vec<f64>>,
    count: Option<f64>,
    sum: Option<f64>,
    min: Option<f64>,
    max: Option<f64>,
}

pub(super) fn is_candidate(message: &str) -> bool {
    message.contains("\"CloudWatchMetrics\"")
}

/// Whether a message yields metrics and no error, for fuzzing.
pub fn has_embedded_metrics(message: &str, budget: &Budget) -> bool {
    let samples = extract(
        &[Event {
            timestamp_ms: 0,
            message: message.to_owned(),
        }],
        budget,
    );
    samples.errors == 0 && !samples.list.is_empty()
}

pub(super) fn extract(events: &[Event], budget: &Budget) -> Samples {
    let mut samples = Samples::default();
    for event in events.iter().filter(|event| is_candidate(&event.message)) {
        if !budget.spend(event.message.len() * BYTE_COST) {
            samples.errors += 1;
            continue;
        }
        let Some(root) = document(&event.message) else {
            samples.parsing_errors += 1;
            continue;
        };
        let count = samples.list.len();
        let mut extractor = Extractor {
            root: &root,
            samples: &mut samples,
            budget,
            has_error: false,
        };
        let is_complete = extractor.add_event(event.timestamp_ms).is_some();
        let has_error = extractor.has_error || !is_complete;
        samples.errors += usize::from(has_error);
        if !is_complete {
            samples.list.truncate(count);
        }
    }
    samples
}

/// Extracts the samples of one event. Its `add` methods return `None` if the whole event is invalid or exceeds a limit.
struct Extractor<'a> {
    root: &'a Value,
    samples: &'a mut Samples,
    budget: &'a Budget,
    /// Whether a part of the event was skipped.
    has_error: bool,
}

impl Extractor<'_> {
    /// Records an error if `part` is `None`.
    fn record_if_invalid<T>(&mut self, part: Option<T>) -> Option<T> {
        self.has_error |= part.is_none();
        part
    }

    fn add_event(&mut self, event_ms: u64) -> Option<()> {
        let metadata = Metadata::deserialize(self.root.get("_aws").unwrap_or(self.root)).ok()?;
        let timestamp_ms = match metadata.timestamp {
            None => event_ms,
            Some(Value::String(digits)) => digits.parse().ok()?,
            Some(number) => number.as_f64()? as u64,
        };
        for directive in metadata.cloud_watch_metrics {
            if let Some(directive) = self.record_if_invalid(Directive::deserialize(directive).ok())
            {
                self.add_directive(directive, timestamp_ms)?;
            }
        }
        Some(())
    }

    fn add_directive(&mut self, directive: Directive, timestamp_ms: u64) -> Option<()> {
        let sets = self.dimension_sets(directive.dimensions.unwrap_or_default());
        for definition in directive.metrics.unwrap_or_default() {
            let metric = Definition::deserialize(definition)
                .ok()
                .and_then(|metric| Some((self.root.get(&metric.name)?, metric)));
            let Some((member, metric)) = self.record_if_invalid(metric) else {
                continue;
            };
            // Many definitions can refer to one large member.
            self.budget
                .spend(size(member) * NUMBER_COST)
                .then_some(())?;
            let observed = self.record_if_invalid(observations(member));
            let Some(observed) = observed.filter(has_samples) else {
                continue;
            };
            for names in &sets {
                let sample = CustomSample {
                    namespace: directive.namespace.clone(),
                    name: metric.name.clone(),
                    dimensions: dimensions(self.root, names)?,
                    unit: metric.unit.clone(),
                    timestamp_ms,
                    is_high_resolution: metric.storage_resolution == Some(1.0),
                    ..observed.clone()
                };
                self.samples.push(sample, self.budget)?;
            }
        }
        Some(())
    }

    /// The distinct sets of names whose members can be dimensions.
    fn dimension_sets(&mut self, declared: Vec<Value>) -> BTreeSet<BTreeSet<String>> {
        if declared.is_empty() {
            return BTreeSet::from([BTreeSet::new()]);
        }
        let root = self.root;
        let is_scalar = |name: &String| {
            matches!(
                root.get(name),
                Some(Value::String(_) | Value::Number(_) | Value::Bool(_))
            )
        };
        let is_empty = |name: &String| root.get(name).and_then(Value::as_str) == Some("");
        let mut sets = BTreeSet::new();
        for names in declared {
            let names = BTreeSet::<String>::deserialize(names).ok();
            let names = self.record_if_invalid(names.filter(|names| names.iter().all(is_scalar)));
            let Some(mut names) = names else { continue };
            // As on AWS, an empty value yields a metric without dimensions.
            if names.iter().any(is_empty) {
                self.has_error = true;
                names.clear();
            }
            sets.insert(names);
        }
        sets
    }
}

fn dimensions(root: &Value, names: &BTreeSet<String>) -> Option<BTreeMap<String, String>> {
    names
        .iter()
        .map(|name| Some((name.clone(), scalar_text(root.get(name)?)?)))
        .collect()
}

/// An upper bound for the items that [`observations`] reads.
fn size(member: &Value) -> usize {
    let items = |value: &Value| value.as_array().map_or(1, Vec::len);
    match member {
        Value::Object(members) => members.values().map(|value| 1 + items(value)).sum(),
        other => items(other),
    }
}

/// False for an empty list, and for a histogram that has observed nothing in its interval.
fn has_samples(sample: &CustomSample) -> bool {
    (sample.statistics).map_or(!sample.values.is_empty(), |set| set.count > 0.0)
}

/// A sample that has only the values, counts and statistics of a member.
fn observations(member: &Value) -> Option<CustomSample> {
    let values = match member {
        Value::Object(_) => return Distribution::deserialize(member).ok()?.into_sample(),
        Value::Array(items) => items.iter().map(Value::as_f64).collect::<Option<_>>()?,
        number => vec![number.as_f64()?],
    };
    Some(CustomSample {
        values,
        ..CustomSample::default()
    })
}

impl Distribution {
    /// Statistics that the object omits are computed from its values.
    fn into_sample(self) -> Option<CustomSample> {
        let has_values = self.values.is_some();
        let values = self.values.unwrap_or_default();
        let counts = self.counts.unwrap_or_else(|| vec![1.0; values.len()]);
        let mut all_counts = counts.iter().chain(&self.count);
        if counts.len() != values.len() || all_counts.any(|count| *count < 0.0) {
            return None;
        }
        let buckets = values.into_iter().zip(counts);
        let (values, counts): (Vec<_>, Vec<_>) = buckets.filter(|(_, count)| *count > 0.0).unzip();
        let count = (self.count).or_else(|| has_values.then(|| counts.iter().sum()))?;
        if count == 0.0 {
            return Some(CustomSample::default());
        }
        let products = values.iter().zip(&counts).map(|(value, n)| value * n);
        let extreme = |pick: fn(f64, f64) -> f64| values.iter().copied().reduce(pick);
        let statistics = StatisticSet {
            count,
            sum: self.sum.or_else(|| products.reduce(|a, b| a + b))?,
            minimum: self.min.or_else(|| extreme(f64::min))?,
            maximum: self.max.or_else(|| extreme(f64::max))?,
        };
        Some(CustomSample {
            values,
            counts,
            statistics: Some(statistics),
            ..CustomSample::default()
        })
    }
}
