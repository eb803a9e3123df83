//! Applies a metric filter to events.

use levada_host::expressions::Budget;
use levada_host::ports::CustomSample;

use super::samples::Samples;
use crate::limits::FILTER_DIMENSIONS_MAX;
use crate::model::MetricFilter;
use crate::pattern::{Pattern, Selector};
use crate::shapes::MetricTransformation;
use crate::store::records::Event;

pub(crate) struct CompiledFilter<'a> {
    pattern: Pattern,
    metric: &'a MetricTransformation,
    constant: Option<f64>,
    /// One for each dimension, and then one for the value unless that is constant.
    selectors: Vec<Selector>,
}

fn number(text: &str) -> Option<f64> {
    text.trim()
        .parse()
        .ok()
        .filter(|value: &f64| value.is_finite())
}

impl<'a> CompiledFilter<'a> {
    pub(crate) fn new(filter: &'a MetricFilter, budget: &Budget) -> Result<Self, String> {
        let (pattern, metric) = (
            Pattern::parse(&filter.pattern, budget)?,
            &filter.transformation,
        );
        let invalid = |problem: &str| format!("Invalid metric transformation: {problem}.");
        let mut fields: Vec<_> = metric
            .dimensions
            .iter()
            .flatten()
            .map(|(_, field)| field)
            .collect();
        if metric.metric_name.is_empty()
            || metric.metric_namespace.is_empty()
            || metric.metric_namespace.starts_with("AWS/")
        {
            return Err(invalid(
                "specify a metric name, and a namespace that does not start with AWS/",
            ));
        }
        if fields.len() > FILTER_DIMENSIONS_MAX {
            return Err(invalid(&format!(
                "a metric can have at most {FILTER_DIMENSIONS_MAX} dimensions"
            )));
        }
        if !fields.is_empty() && metric.default_value.is_some() {
            return Err(invalid(
                "dimensions and default value are mutually exclusive properties",
            ));
        }
        let constant = number(&metric.metric_value);
        fields.extend(constant.is_none().then_some(&metric.metric_value));
        let selectors = fields.into_iter().map(|field| {
            pattern
                .selector(field, budget)
                .ok_or_else(|| invalid(&format!("{field:?} is not a field of the filter pattern")))
        });
        Ok(Self {
            selectors: selectors.collect::<Result<_, _>>()?,
            pattern,
            metric,
            constant,
        })
    }

    pub(super) fn extract(&self, events: &[Event], budget: &Budget) -> Samples {
        let mut samples = Samples::default();
        for event in events.iter().take_while(|_| !budget.is_exhausted()) {
            let sample = if self.pattern.matches(&event.message, budget) {
                self.sample_for_match(event)
            } else if let Some(default) = self.metric.default_value {
                Some(self.sample(event, default, Vec::new()))
            } else {
                continue;
            };
            if sample
                .and_then(|sample| samples.push(sample, budget))
                .is_none()
            {
                samples.errors += 1;
            }
        }
        samples
    }

    fn sample_for_match(&self, event: &Event) -> Option<CustomSample> {
        let mut fields = self.pattern.select(&self.selectors, &event.message)?;
        let value = self.constant.or_else(|| number(&fields.pop()?))?;
        Some(self.sample(event, value, fields))
    }

    fn sample(&self, event: &Event, value: f64, dimension_values: Vec<String>) -> CustomSample {
        let names = self
            .metric
            .dimensions
            .iter()
            .flatten()
            .map(|(name, _)| name.clone());
        CustomSample {
            namespace: self.metric.metric_namespace.clone(),
            name: self.metric.metric_name.clone(),
            dimensions: names.zip(dimension_values).collect(),
            unit: self.metric.unit.map(|unit| unit.name().to_owned()),
            timestamp_ms: event.timestamp_ms,
            is_high_resolution: false,
            values: vec![value],
            counts: Vec::new(),
            statistics: None,
        }
    }
}
