//! Describes, changes and deletes existing alarms.

use levada_host::Failure;
use levada_types::Timestamp;
use serde::de::IgnoredAny;

use super::call::{Call, NOT_FOUND, fail, invalid};
use super::page;
use crate::alarms::composite::{self, Selection};
use crate::alarms::describe::{composite_alarm, metric_alarm};
use crate::alarms::notify::run_actions;
use crate::model::{Alarm, AlarmMetric};
use crate::series::sorted_dimensions;
use crate::shapes::{
    AlarmType, CompositeAlarm, DescribeAlarmsForMetricInput, DescribeAlarmsForMetricOutput,
    DescribeAlarmsInput, DescribeAlarmsOutput, ErrorKind, MetricAlarm, SetAlarmStateInput,
    Statistic,
};

const PAGE_ITEMS_DEFAULT: u32 = 50;

/// The types that `AlarmTypes` selects, without duplicates. The default is metric alarms only.
pub(super) fn selected_types(types: Option<&[AlarmType]>) -> Vec<AlarmType> {
    match types.unwrap_or_default() {
        [] => vec![AlarmType::MetricAlarm],
        types => AlarmType::ALL
            .iter()
            .copied()
            .filter(|known| types.contains(known))
            .collect(),
    }
}

pub(super) fn describe(
    call: &Call<'_>,
    input: &DescribeAlarmsInput,
) -> Result<DescribeAlarmsOutput, Failure> {
    let (alarms, next_token) = select(call, input)?;
    let has_state = input.children_of_alarm_name.is_some();
    let is_summary = has_state || input.parents_of_alarm_name.is_some();
    let (mut metric_alarms, mut composite_alarms) = (Vec::new(), Vec::new());
    for alarm in alarms {
        let arn = call.alarms.arn(&alarm.name);
        macro_rules! summary {
            ($type:ident) => {
                $type {
                    alarm_name: Some(alarm.name),
                    alarm_arn: Some(arn),
                    state_value: has_state.then_some(alarm.state),
                    state_updated_timestamp: has_state
                        .then(|| Timestamp::from_millis(alarm.state_updated_ms)),
                    ..$type::default()
                }
            };
        }
        match alarm.settings.composite {
            None if is_summary => metric_alarms.push(summary!(MetricAlarm)),
            None => metric_alarms.push(metric_alarm(arn, alarm)),
            Some(_) if is_summary => composite_alarms.push(summary!(CompositeAlarm)),
            Some(_) => {
                let suppression = call.alarms.suppression(&alarm);
                composite_alarms.push(composite_alarm(arn, alarm, suppression));
            }
        }
    }
    Ok(DescribeAlarmsOutput {
        composite_alarms: Some(composite_alarms),
        metric_alarms: Some(metric_alarms),
        log_alarms: Some(Vec::new()),
        next_token,
    })
}

/// Authorizes `DescribeAlarms`, and returns the page that its filters select.
fn select(
    call: &Call<'_>,
    input: &DescribeAlarmsInput,
) -> Result<(Vec<Alarm>, Option<String>), Failure> {
    let names = input.alarm_names.as_deref().unwrap_or_default();
    match names {
        [] => call.authorize_alarms(&["*"])?,
        names => call.authorize_alarms(names)?,
    }
    let (prefix, action_prefix) = (&input.alarm_name_prefix, &input.action_prefix);
    if prefix.is_some() && !names.is_empty() {
        let message = "AlarmNamePrefix and AlarmNames are mutually exclusive.";
        return fail(ErrorKind::InvalidParameterCombination, message);
    }
    let has_filter = !names.is_empty()
        || prefix.is_some()
        || action_prefix.is_some()
        || input.state_value.is_some()
        || input
            .alarm_types
            .as_ref()
            .is_some_and(|types| !types.is_empty());
    let types = selected_types(input.alarm_types.as_deref());
    let matches_filters = |alarm: &Alarm| {
        let has_action = |prefix| alarm.settings.actions().any(|arn| arn.starts_with(prefix));
        types.contains(&alarm.settings.alarm_type())
            && input.state_value.is_none_or(|state| alarm.state == state)
            && action_prefix.as_deref().is_none_or(has_action)
    };
    let after: Option<String> = page::decode(input.next_token.as_deref())?;
    let take = |mut names: Vec<String>, matches: &dyn Fn(&Alarm) -> bool| {
        let prefix = prefix.as_deref().unwrap_or_default();
        names.retain(|name| Some(name) > after.as_ref() && name.starts_with(prefix));
        names.sort();
        names.dedup();
        let alarms = names.iter().filter_map(|name| call.alarms.get(name));
        let limit = input.max_records.unwrap_or(PAGE_ITEMS_DEFAULT) as usize;
        Ok(page::take(alarms.filter(matches), limit, |alarm| {
            &alarm.name
        }))
    };
    match (&input.children_of_alarm_name, &input.parents_of_alarm_name) {
        (None, None) if names.is_empty() => take(call.alarms.all_names(), &matches_filters),
        (None, None) => take(names.to_vec(), &matches_filters),
        (Some(parent), None) if !has_filter => {
            let parent = call.alarms.get(parent).unwrap_or_default();
            take(parent.settings.children().to_vec(), &|_| true)
        }
        (None, Some(child)) if !has_filter => take(call.alarms.all_names(), &|alarm| {
            alarm.settings.children().contains(child)
        }),
        _ => invalid(
            "ChildrenOfAlarmName or ParentsOfAlarmName can be combined only with MaxRecords and NextToken.",
        ),
    }
}

pub(super) fn describe_for_metric(
    call: &Call<'_>,
    input: DescribeAlarmsForMetricInput,
) -> Result<DescribeAlarmsForMetricOutput, Failure> {
    call.authorize_alarms(&["*"])?;
    let dimensions = sorted_dimensions(input.dimensions);
    let statistic = input.statistic.map(Statistic::name);
    let statistic = statistic.or(input.extended_statistic.as_deref());
    let matches = |metric: &AlarmMetric| {
        metric.namespace == input.namespace
            && metric.name == input.metric_name
            && metric.dimensions == dimensions
            && statistic.is_none_or(|statistic| metric.statistic == statistic)
            && input.period.is_none_or(|secs| metric.period_secs == secs)
            && input.unit.is_none_or(|unit| metric.unit == unit.name())
    };
    let alarms = call
        .alarms
        .of_type(AlarmType::MetricAlarm)
        .filter(|alarm| alarm.settings.metric.as_ref().is_some_and(matches))
        .map(|alarm| metric_alarm(call.alarms.arn(&alarm.name), alarm));
    Ok(DescribeAlarmsForMetricOutput {
        metric_alarms: Some(alarms.collect()),
    })
}

pub(super) async fn set_state(call: &Call<'_>, input: SetAlarmStateInput) -> Result<(), Failure> {
    let name = &input.alarm_name;
    call.authorize_alarms(&[name])?;
    let data = input.state_reason_data.unwrap_or_default();
    if !data.is_empty() && serde_json::from_str::<IgnoredAny>(&data).is_err() {
        let message = "Data was not syntactically valid JSON.";
        return fail(ErrorKind::InvalidFormat, message);
    }
    let (state, reason) = (input.state_value, input.state_reason);
    let set = |alarm: &mut Alarm| alarm.set_state(state, &reason, &data, call.host.now_ms());
    let Some(alarm) = call.alarms.modify(name, &set).await? else {
        return fail(ErrorKind::ResourceNotFound, NOT_FOUND);
    };
    if let Err(error) = run_actions(call.host, call.alarms, &alarm).await {
        tracing::warn!(?error, alarm = name, "alarm actions will be retried");
    }
    composite::evaluate(call.host, call.alarms, Selection::AffectedBy(name)).await;
    Ok(())
}

/// Enables or disables the actions of alarms. Unknown names are skipped, as on AWS.
pub(super) async fn set_actions_enabled(
    call: &Call<'_>,
    names: &[String],
    enabled: bool,
) -> Result<(), Failure> {
    call.authorize_alarms(names)?;
    let set = |alarm: &mut Alarm| {
        alarm.settings.actions_enabled = enabled;
        alarm.pending.take_if(|_| !enabled);
    };
    for name in names {
        call.alarms.modify(name, &set).await?;
    }
    Ok(())
}

/// Deletes alarms. Unknown names are skipped, as on AWS.
pub(super) async fn delete(call: &Call<'_>, names: &[String]) -> Result<(), Failure> {
    call.authorize_alarms(names)?;
    call.host.broker().catch_up_catalog().await?;
    for name in composite::deletion_order(call.alarms, names)? {
        call.alarms.update(name, &|_| Ok(None)).await?;
    }
    Ok(())
}
