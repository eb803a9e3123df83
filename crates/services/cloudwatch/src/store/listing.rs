//! Evaluates the filter and the position of a request for a page of series.

use crate::series::Series;
use crate::store::rpc::List;

fn accepts(filter: Option<&String>, value: &str) -> bool {
    filter.is_none_or(|filter| filter == value)
}

impl List {
    pub(crate) fn limit(&self) -> usize {
        self.series_max.map_or(usize::MAX, |max| max as usize)
    }

    /// The metric after which the page starts.
    pub(crate) fn position(&self) -> Option<Series> {
        self.after.clone().map(Series::from)
    }

    /// No series of the page sorts before this one.
    pub(crate) fn lower_bound(&self) -> Series {
        let first = Series {
            account: self.account.clone(),
            region: self.region.clone(),
            namespace: self.namespace.clone().unwrap_or_default(),
            name: self
                .namespace
                .as_ref()
                .and(self.name.clone())
                .unwrap_or_default(),
            dimensions: Vec::new(),
            unit: String::new(),
        };
        self.position().into_iter().fold(first, Series::max)
    }

    /// Whether `series`, or one that sorts after it, can match. It must not sort before [`Self::lower_bound`].
    pub(crate) fn reaches(&self, series: &Series) -> bool {
        (&series.account, &series.region) == (&self.account, &self.region)
            && (self.namespace.is_none() || self.accepts_name(&series.namespace, &series.name))
    }

    pub(crate) fn accepts_name(&self, namespace: &str, name: &str) -> bool {
        accepts(self.namespace.as_ref(), namespace) && accepts(self.name.as_ref(), name)
    }

    /// Whether a series passes the filter, and follows `position`.
    pub(crate) fn accepts(&self, series: &Series, position: Option<&Series>) -> bool {
        let has_dimensions = self.dimensions.iter().all(|filter| {
            let mut dimensions = series.dimensions.iter();
            dimensions
                .any(|(name, value)| *name == filter.name && accepts(filter.value.as_ref(), value))
        });
        has_dimensions
            && self.accepts_name(&series.namespace, &series.name)
            && Some(series.metric_key()) > position.map(Series::metric_key)
    }
}
