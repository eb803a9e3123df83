//! CloudWatch metrics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The number of metrics in one page.
pub const PAGE: usize = 50;

/// `metrics/list`. `namespaces` counts the matches in every namespace, and `total` those in the requested one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricList {
    pub namespaces: BTreeMap<String, u64>,
    pub total: usize,
    pub metrics: Vec<Metric>,
}

/// A metric with one set of dimensions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Metric {
    pub namespace: String,
    pub name: String,
    pub dimensions: Vec<(String, String)>,
    pub unit: String,
}
