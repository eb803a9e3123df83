//! Default labels of results, and `${...}` placeholders. Source: "Using dynamic labels" in CloudWatch's user guide.

use super::{DataQuery, MetricQuery};

/// The metric's name, with the properties that distinguish it from the request's other metrics.
pub(super) fn default_label(queries: &[DataQuery], metric: &MetricQuery) -> String {
    let metrics = || queries.iter().filter_map(DataQuery::metric);
    let namesakes: Vec<_> = metrics()
        .filter(|other| other.name == metric.name)
        .collect();
    let mut parts = Vec::new();
    if namesakes
        .iter()
        .any(|other| other.namespace != metric.namespace)
    {
        parts.push(metric.namespace.clone());
    }
    parts.push(metric.name.clone());
    for dimension in &metric.dimensions {
        if namesakes
            .iter()
            .any(|other| other.dimensions.binary_search(dimension).is_err())
        {
            parts.push(dimension.1.clone());
        }
    }
    if metrics().any(|other| other.statistic_name != metric.statistic_name) {
        parts.push(metric.statistic_name.clone());
    }
    if metrics().any(|other| other.period_secs != metric.period_secs) {
        parts.push(metric.period_secs.to_string());
    }
    parts.join(" ")
}

/// Substitutes placeholders. Unknown ones are left unchanged.
pub(super) fn expand(
    template: &str,
    label: &str,
    metric: Option<&MetricQuery>,
    points: &[(u64, f64)],
) -> String {
    let mut filled = String::with_capacity(template.len());
    let mut rest = template;
    while let Some(start) = rest.find("${") {
        let Some(length) = rest[start..].find('}') else {
            break;
        };
        filled.push_str(&rest[..start]);
        let placeholder = &rest[start..=start + length];
        match resolve(
            placeholder[2..placeholder.len() - 1].trim(),
            label,
            metric,
            points,
        ) {
            Some(text) => filled.push_str(&text),
            None => filled.push_str(placeholder),
        }
        rest = &rest[start + length + 1..];
    }
    filled.push_str(rest);
    filled
}

fn resolve(
    name: &str,
    label: &str,
    metric: Option<&MetricQuery>,
    points: &[(u64, f64)],
) -> Option<String> {
    let values = || points.iter().map(|(_, value)| *value);
    #[expect(clippy::cast_precision_loss, reason = "there are some thousands")]
    let number = match name {
        "LABEL" => return Some(label.to_owned()),
        "DATAPOINT_COUNT" => return Some(points.len().to_string()),
        "MIN" => values().reduce(f64::min),
        "MAX" => values().reduce(f64::max),
        "SUM" => values().reduce(|sum, value| sum + value),
        "AVG" => values()
            .reduce(|sum, value| sum + value)
            .map(|sum| sum / points.len() as f64),
        "FIRST" => values().next(),
        "LAST" => values().next_back(),
        _ => {
            let property = name.strip_prefix("PROP('")?.strip_suffix("')")?;
            let metric = metric?;
            return match property {
                "MetricName" => Some(metric.name.clone()),
                "Namespace" => Some(metric.namespace.clone()),
                "Stat" => Some(metric.statistic_name.clone()),
                "Period" => Some(metric.period_secs.to_string()),
                _ => {
                    let dimension = property.strip_prefix("Dim.")?;
                    let found = metric.dimensions.iter().find(|(name, _)| name == dimension);
                    found.map(|(_, value)| value.clone())
                }
            };
        }
    };
    Some(number.map_or_else(|| "--".to_owned(), |number| number.to_string()))
}
