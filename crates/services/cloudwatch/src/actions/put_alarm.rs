//! `PutMetricAlarm` and `PutCompositeAlarm`.

use levada_host::Failure;

use super::call::{Call, invalid};
use super::{queries, tags};
use crate::alarms::composite::{self, Selection};
use crate::alarms::notify::route;
use crate::alarms::rule::Rule;
use crate::model::{AlarmMetric, AlarmSettings, Composite, MissingData, Suppressor};
use crate::point::Statistic;
use crate::series::sorted_dimensions;
use crate::shapes::{MetricDataQuery, PutCompositeAlarmInput, PutMetricAlarmInput, StandardUnit};

/// Queries of one alarm, as in AWS's documentation of `MetricDataQuery`.
const QUERIES_MAX: usize = 20;

pub(super) async fn put_metric(
    call: &Call<'_>,
    mut input: PutMetricAlarmInput,
) -> Result<(), Failure> {
    let arn = call.alarms.arn(&input.alarm_name);
    call.authorize(&arn)?;
    let tags = tags::for_creation(call, &arn, input.tags.take())?;
    let mut queries = input.metrics.take().unwrap_or_default();
    let metric = if queries.is_empty() {
        Some(single_metric(&input)?)
    } else {
        check_queries(&input, &queries)?;
        None
    };
    for stat in queries.iter_mut().flat_map(|query| &mut query.metric_stat) {
        stat.metric.dimensions.get_or_insert_default();
    }
    let settings = AlarmSettings {
        description: input.alarm_description,
        actions_enabled: input.actions_enabled.unwrap_or(true),
        ok_actions: input.ok_actions.unwrap_or_default(),
        alarm_actions: input.alarm_actions.unwrap_or_default(),
        insufficient_data_actions: input.insufficient_data_actions.unwrap_or_default(),
        action_configuration: input.action_configuration,
        metric,
        queries,
        composite: None,
        evaluation_periods: input.evaluation_periods,
        evaluation_interval: input.evaluation_interval,
        datapoints_to_alarm: input.datapoints_to_alarm,
        threshold: input.threshold,
        comparison: input.comparison_operator,
        missing: input.treat_missing_data.map(missing_data).transpose()?,
        low_sample_percentile: input.evaluate_low_sample_count_percentile,
    };
    check_evaluation(&settings)?;
    authorize_actions(call, &arn, &settings).await?;
    call.alarms.put(&input.alarm_name, &settings, &tags).await
}

pub(super) async fn put_composite(
    call: &Call<'_>,
    input: PutCompositeAlarmInput,
) -> Result<(), Failure> {
    let name = input.alarm_name.as_str();
    // A rule reveals the states of other alarms, so AWS requires the permission on all alarms.
    call.authorize_alarms(&[name, "*"])?;
    let (arn, arn_prefix) = (call.alarms.arn(name), call.alarms.arn(""));
    let tags = tags::for_creation(call, &arn, input.tags)?;
    let rule = Rule::parse(&input.alarm_rule, &arn_prefix).or_else(invalid)?;
    let suppressor = match (
        input.actions_suppressor,
        input.actions_suppressor_wait_period,
        input.actions_suppressor_extension_period,
    ) {
        (None, None | Some(0), None | Some(0)) => None,
        (Some(reference), Some(wait_secs), Some(extension_secs)) => Some(Suppressor {
            name: reference
                .strip_prefix(&arn_prefix)
                .unwrap_or(&reference)
                .to_owned(),
            reference,
            wait_secs,
            extension_secs,
        }),
        _ => {
            return invalid(
                "ActionsSuppressor, ActionsSuppressorWaitPeriod and ActionsSuppressorExtensionPeriod must be specified together.",
            );
        }
    };
    let settings = AlarmSettings {
        description: input.alarm_description,
        actions_enabled: input.actions_enabled.unwrap_or(true),
        ok_actions: input.ok_actions.unwrap_or_default(),
        alarm_actions: input.alarm_actions.unwrap_or_default(),
        insufficient_data_actions: input.insufficient_data_actions.unwrap_or_default(),
        action_configuration: input.action_configuration,
        composite: Some(Composite {
            rule: input.alarm_rule,
            children: rule.children,
            suppressor,
        }),
        ..AlarmSettings::default()
    };
    authorize_actions(call, &arn, &settings).await?;
    call.host.broker().catch_up_catalog().await?;
    composite::check_put(call.alarms, name, &settings)?;
    call.alarms.put(name, &settings, &tags).await?;
    composite::evaluate(call.host, call.alarms, Selection::AffectedBy(name)).await;
    Ok(())
}

/// Checks that each action is a topic or a function to which the caller may send the alarm's notifications.
async fn authorize_actions(
    call: &Call<'_>,
    alarm_arn: &str,
    settings: &AlarmSettings,
) -> Result<(), Failure> {
    for arn in settings.actions() {
        match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, "sns", _, _, topic] if !topic.is_empty() => {}
            ["arn", _, "lambda", _, _, function] if function.starts_with("function:") => {}
            ["arn", _, _, _, _, _] => {
                return invalid(format!(
                    "The action {arn} is not supported. Use an SNS topic or a Lambda function."
                ));
            }
            _ => return invalid(format!("Invalid arn syntax: {arn}")),
        }
        call.host
            .authorize_route(call.caller, &route(call.caller.account, alarm_arn, arn))
            .await?;
    }
    Ok(())
}

fn single_metric(input: &PutMetricAlarmInput) -> Result<AlarmMetric, Failure> {
    let statistic = match (input.statistic, &input.extended_statistic) {
        (Some(statistic), None) => statistic.name(),
        (None, Some(name)) if name.parse::<Statistic>().is_ok() => name,
        (None, Some(name)) => {
            return invalid(format!(
                "The value {name} for parameter ExtendedStatistic is not supported."
            ));
        }
        _ => return invalid("Exactly one of Statistic and ExtendedStatistic must be specified."),
    };
    let Some(period_secs) = input.period else {
        return invalid("Period must not be null");
    };
    if !matches!(period_secs, 10 | 20 | 30) && !period_secs.is_multiple_of(60) {
        return invalid("Period must be 10, 20, 30 or a multiple of 60");
    }
    let (Some(namespace), Some(name)) = (&input.namespace, &input.metric_name) else {
        return invalid("Namespace and MetricName are required unless Metrics is set.");
    };
    Ok(AlarmMetric {
        namespace: namespace.clone(),
        name: name.clone(),
        dimensions: sorted_dimensions(input.dimensions.clone()),
        statistic: statistic.to_owned(),
        period_secs,
        unit: input.unit.map_or("", StandardUnit::name).to_owned(),
    })
}

fn check_queries(input: &PutMetricAlarmInput, queries: &[MetricDataQuery]) -> Result<(), Failure> {
    if queries.len() > QUERIES_MAX {
        return invalid(format!(
            "The collection Metrics must not have a size greater than {QUERIES_MAX}."
        ));
    }
    let dimensions = input.dimensions.as_deref().unwrap_or_default();
    let exclusive = [
        ("Namespace", input.namespace.is_some()),
        ("MetricName", input.metric_name.is_some()),
        ("Dimensions", !dimensions.is_empty()),
        ("Period", input.period.is_some()),
        ("Unit", input.unit.is_some()),
        ("Statistic", input.statistic.is_some()),
        ("ExtendedStatistic", input.extended_statistic.is_some()),
    ];
    if let Some((name, _)) = exclusive.iter().find(|(_, is_set)| *is_set) {
        return invalid(format!(
            "{name} should not be set if list of Metrics is set."
        ));
    }
    queries::parse(queries, "Metrics")?;
    let is_returned = |query: &&MetricDataQuery| query.return_data != Some(false);
    if queries.iter().filter(is_returned).count() != 1 {
        return invalid("Exactly one element of the metrics list should return data.");
    }
    Ok(())
}

fn missing_data(name: String) -> Result<MissingData, Failure> {
    match MissingData::ALL.iter().find(|value| value.name() == name) {
        Some(value) => Ok(*value),
        None => invalid(format!(
            "The value {name} is not supported for TreatMissingData parameter. Supported values are [{}].",
            MissingData::ALL.map(MissingData::name).join(", ")
        )),
    }
}

fn check_evaluation(settings: &AlarmSettings) -> Result<(), Failure> {
    if let Some(option) = settings.low_sample_percentile.as_deref()
        && !matches!(option, "evaluate" | "ignore")
    {
        return invalid(format!(
            "Option {option} is not supported. Supported options for parameter EvaluateLowSampleCountPercentile are evaluate and ignore."
        ));
    }
    if settings.datapoints_to_alarm > Some(settings.evaluation_periods) {
        return invalid("DatapointsToAlarm must be less than or equal to EvaluationPeriods.");
    }
    let declared = settings.queries.iter().filter_map(|query| {
        query
            .metric_stat
            .as_ref()
            .map(|stat| stat.period)
            .or(query.period)
    });
    let period = declared.max().unwrap_or(settings.period_secs());
    let (span, limit) = if period < 3_600 {
        ("day", 86_400)
    } else {
        ("week", 604_800)
    };
    if period.saturating_mul(settings.evaluation_periods) > limit {
        return invalid(format!(
            "Metrics cannot be checked across more than a {span} (EvaluationPeriods * Period must be <= {limit})."
        ));
    }
    Ok(())
}
