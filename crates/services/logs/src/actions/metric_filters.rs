//! Creates, lists and deletes metric filters.

use levada_host::Failure;

use super::call::{Call, Paging, invalid, limit_exceeded, not_found};
use crate::limits::METRIC_FILTERS_MAX;
use crate::metrics::filter::CompiledFilter;
use crate::model::{Group, MetricFilter};
use crate::shapes::{
    self, DeleteMetricFilterRequest, DescribeMetricFiltersRequest, DescribeMetricFiltersResponse,
    PutMetricFilterRequest,
};

pub(super) async fn put(call: Call<'_>, mut input: PutMetricFilterRequest) -> Result<(), Failure> {
    let group = call.group(&input.log_group_name, None)?;
    call.check_filter_pattern(&input.filter_pattern).await?;
    let filter = MetricFilter {
        created_ms: call.host.now_ms(),
        pattern: input.filter_pattern,
        transformation: input.metric_transformations.pop().unwrap_or_default(),
        applies_to_transformed: input.apply_on_transformed_logs.unwrap_or_default(),
    };
    let compiled = call
        .host
        .expressions
        .evaluate(call.caller.account, |budget| {
            CompiledFilter::new(&filter, budget).map(drop)
        });
    compiled
        .await?
        .unwrap_or_else(|error| Err(error.to_string()))
        .map_err(invalid)?;
    call.update(group, &|settings| {
        let filters = &mut settings.metric_filters;
        let created_ms = filters
            .get(&input.filter_name)
            .unwrap_or(&filter)
            .created_ms;
        filters.insert(
            input.filter_name.clone(),
            MetricFilter {
                created_ms,
                ..filter.clone()
            },
        );
        if filters.len() > METRIC_FILTERS_MAX {
            return Err(limit_exceeded("Resource limit exceeded."));
        }
        Ok(())
    })
    .await
}

pub(super) async fn delete(
    call: Call<'_>,
    input: DeleteMetricFilterRequest,
) -> Result<(), Failure> {
    call.update(call.group(&input.log_group_name, None)?, &|settings| {
        let removed = settings.metric_filters.remove(&input.filter_name);
        removed.map(drop).ok_or_else(|| not_found("metric filter"))
    })
    .await
}

/// The pagination key of a filter. It sorts by group first, because a space precedes every character of a group's name.
fn sort_key(group: &Group, name: &str) -> String {
    format!("{} {name}", group.name)
}

pub(super) fn describe(
    call: Call<'_>,
    input: &DescribeMetricFiltersRequest,
) -> Result<DescribeMetricFiltersResponse, Failure> {
    let paging = Paging::new(input.next_token.as_deref(), input.limit)?;
    let is_selected = |group: &Group, name: &str, filter: &MetricFilter| {
        let metric = &filter.transformation;
        name.starts_with(input.filter_name_prefix.as_deref().unwrap_or_default())
            && input
                .metric_name
                .as_ref()
                .is_none_or(|name| *name == metric.metric_name)
            && input
                .metric_namespace
                .as_ref()
                .is_none_or(|name| *name == metric.metric_namespace)
            && paging.includes(&sort_key(group, name))
    };
    let groups = match &input.log_group_name {
        Some(name) => vec![call.group(name, None)?],
        None => {
            call.authorize("", Some(""), None)?;
            let has_selected = |group: &Group| {
                group
                    .settings
                    .metric_filters
                    .iter()
                    .any(|(name, filter)| is_selected(group, name, filter))
            };
            Group::list(
                call.broker,
                (call.caller.account, &call.caller.region),
                ("", None),
                paging.limit + 1,
                &has_selected,
            )?
        }
    };
    let mut filters = Vec::new();
    for group in &groups {
        filters.extend(
            group
                .settings
                .metric_filters
                .iter()
                .map(|(name, filter)| (group, name, filter)),
        );
    }
    filters.retain(|(group, name, filter)| is_selected(group, name, filter));
    let next_token = paging.truncate(&mut filters, |(group, name, _)| sort_key(group, name));
    let described = filters
        .into_iter()
        .map(|(group, name, filter)| shapes::MetricFilter {
            filter_name: Some(name.clone()),
            log_group_name: Some(group.name.clone()),
            filter_pattern: Some(filter.pattern.clone()),
            metric_transformations: Some(vec![filter.transformation.clone()]),
            creation_time: Some(filter.created_ms),
            apply_on_transformed_logs: Some(filter.applies_to_transformed),
            ..shapes::MetricFilter::default()
        });
    Ok(DescribeMetricFiltersResponse {
        metric_filters: Some(described.collect()),
        next_token,
    })
}
