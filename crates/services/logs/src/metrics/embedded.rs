//! The embedded metric format: a JSON event whose `_aws` member declares which other members are metrics and dimensions.

use std::collections::{BTreeMap, BTreeSet};

use levada_host::expressions::Budget;
use levada_host::ports::CustomSample;
use serde::Deserialize;
use serde_json::Value;

use super::samples::Samples;
use crate::pattern::{document, scalar_text};
use crate::store::records::Event;

/// The work of parsing a byte into a tree, and then into [`Metadata`].
const BYTE_COST: usize = 32;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Metadata {
    timestamp: Option<u64>,
    cloud_watch_metrics: Vec<Directive>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Directive {
    namespace: String,
    #[serde(default)]
    dimensions: BTreeSet<BTreeSet<String>>,
    metrics: Vec<Definition>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Definition {
    name: String,
    unit: Option<String>,
    storage_resolution: Option<u32>,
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
        let count = samples.list.len();
        if !budget.spend(event.message.len() * BYTE_COST)
            || add(event, &mut samples, budget).is_none()
        {
            samples.list.truncate(count);
            samples.errors += 1;
        }
    }
    samples
}

fn add(event: &Event, samples: &mut Samples, budget: &Budget) -> Option<()> {
    let root = document(&event.message)?;
    let metadata = Metadata::deserialize(root.get("_aws")?).ok()?;
    for mut directive in metadata.cloud_watch_metrics {
        if directive.dimensions.is_empty() {
            directive.dimensions.insert(BTreeSet::new());
        }
        for metric in &directive.metrics {
            for names in &directive.dimensions {
                let sample = CustomSample {
                    namespace: directive.namespace.clone(),
                    name: metric.name.clone(),
                    dimensions: dimensions(&root, names)?,
                    unit: metric.unit.clone(),
                    timestamp_ms: metadata.timestamp.unwrap_or(event.timestamp_ms),
                    is_high_resolution: metric.storage_resolution == Some(1),
                    values: values(root.get(&metric.name)?)?,
                };
                samples.push(sample, budget)?;
            }
        }
    }
    Some(())
}

fn dimensions(root: &Value, names: &BTreeSet<String>) -> Option<BTreeMap<String, String>> {
    names
        .iter()
        .map(|name| Some((name.clone(), scalar_text(root.get(name)?)?)))
        .collect()
}

fn values(member: &Value) -> Option<Vec<f64>> {
    let items = member
        .as_array()
        .map_or(std::slice::from_ref(member), Vec::as_slice);
    items.iter().map(Value::as_f64).collect()
}
