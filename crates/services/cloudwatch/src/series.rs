//! The identity of a time series.

use levada_host::ports;
use levada_types::{AccountId, Region};

use crate::shapes::{Dimension, Metric, StandardUnit};

/// The names and values of a metric's dimensions, sorted.
pub(crate) type Dimensions = Vec<(String, String)>;

/// A metric with an exact set of dimensions and a unit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Series {
    pub(crate) account: String,
    pub(crate) region: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) dimensions: Dimensions,
    /// The series' unit. In a query, empty matches any unit.
    pub(crate) unit: String,
}

impl Series {
    pub(crate) fn new(
        account: AccountId,
        region: &Region,
        metric: Metric,
        unit: Option<StandardUnit>,
    ) -> Self {
        Self {
            account: account.to_string(),
            region: region.to_string(),
            namespace: metric.namespace,
            name: metric.metric_name,
            dimensions: sorted_dimensions(metric.dimensions),
            unit: unit.map_or("", StandardUnit::name).to_owned(),
        }
    }

    /// The estimated memory usage of this identity.
    pub(crate) fn bytes(&self) -> usize {
        let dimensions = self
            .dimensions
            .iter()
            .map(|(name, value)| name.len() + value.len() + 48);
        let texts = [
            &self.account,
            &self.region,
            &self.namespace,
            &self.name,
            &self.unit,
        ];
        160 + texts.map(String::len).iter().sum::<usize>() + dimensions.sum::<usize>()
    }

    /// What identifies the metric within an account and region, whatever its unit.
    pub(crate) fn metric_key(&self) -> (&String, &String, &Dimensions) {
        (&self.namespace, &self.name, &self.dimensions)
    }

    pub(crate) fn matches(&self, query: &Self) -> bool {
        self.account == query.account
            && self.region == query.region
            && self.metric_key() == query.metric_key()
            && (query.unit.is_empty() || query.unit == self.unit)
    }
}

impl From<ports::Metric<'_>> for Series {
    fn from(metric: ports::Metric<'_>) -> Self {
        Self {
            account: metric.account.to_string(),
            region: metric.region.to_string(),
            namespace: metric.namespace.to_owned(),
            name: metric.name.to_owned(),
            dimensions: vec![(metric.dimension.0.to_owned(), metric.dimension.1.to_owned())],
            unit: metric.unit.to_owned(),
        }
    }
}

pub(crate) fn sorted_dimensions(list: Option<Vec<Dimension>>) -> Dimensions {
    let pair = |Dimension { name, value }| (name, value);
    let mut pairs: Vec<_> = list.into_iter().flatten().map(pair).collect();
    pairs.sort_unstable();
    pairs
}

pub(crate) fn dimension_list(pairs: Dimensions) -> Vec<Dimension> {
    let dimension = |(name, value)| Dimension { name, value };
    pairs.into_iter().map(dimension).collect()
}
