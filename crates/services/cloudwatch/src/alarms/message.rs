//! The SNS message for a transition. Topics deduplicate by its text, so it contains nothing that differs between attempts.

use levada_shapes::{ToValue as _, Value};
use levada_types::Region;
use serde::{Deserialize, Serialize};

use super::format;
use super::registry::Alarms;
use crate::model::{Alarm, AlarmSettings};
use crate::shapes::{ComparisonOperator, StandardUnit, StateValue, Statistic};

/// SNS's length limit for a subject.
const SUBJECT_CHARS_MAX: usize = 100;

/// Display names. Other regions appear by their code.
const REGIONS: &[(&str, &str)] = &[
    ("us-east-1", "US East (N. Virginia)"),
    ("us-east-2", "US East (Ohio)"),
    ("us-west-1", "US West (N. California)"),
    ("us-west-2", "US West (Oregon)"),
    ("ca-central-1", "Canada (Central)"),
    ("sa-east-1", "South America (Sao Paulo)"),
    ("eu-central-1", "EU (Frankfurt)"),
    ("eu-west-1", "EU (Ireland)"),
    ("eu-west-2", "EU (London)"),
    ("eu-west-3", "EU (Paris)"),
    ("eu-north-1", "EU (Stockholm)"),
    ("ap-northeast-1", "Asia Pacific (Tokyo)"),
    ("ap-northeast-2", "Asia Pacific (Seoul)"),
    ("ap-south-1", "Asia Pacific (Mumbai)"),
    ("ap-southeast-1", "Asia Pacific (Singapore)"),
    ("ap-southeast-2", "Asia Pacific (Sydney)"),
];

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Message<'a> {
    alarm_name: &'a str,
    alarm_description: Option<&'a str>,
    #[serde(rename = "AWSAccountId")]
    account: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    alarm_configuration_updated_timestamp: Option<String>,
    new_state_value: StateValue,
    new_state_reason: &'a str,
    state_change_time: String,
    region: &'a str,
    alarm_arn: String,
    old_state_value: StateValue,
    action_executed_after_mute_window: bool,
    #[serde(rename = "OKActions")]
    ok_actions: &'a [String],
    alarm_actions: &'a [String],
    insufficient_data_actions: &'a [String],
    #[serde(flatten)]
    cause: Cause<'a>,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum Cause<'a> {
    Metric {
        trigger: Trigger<'a>,
    },
    Composite {
        alarm_rule: &'a str,
        triggering_children: Vec<ChildAlarm>,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Trigger<'a> {
    period: u32,
    evaluation_periods: u32,
    comparison_operator: ComparisonOperator,
    threshold: f64,
    treat_missing_data: &'a str,
    evaluate_low_sample_count_percentile: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    datapoints_to_alarm: Option<u32>,
    #[serde(flatten)]
    source: Source<'a>,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
enum Source<'a> {
    Metric {
        metric_name: &'a str,
        namespace: &'a str,
        dimensions: Value,
        unit: Option<StandardUnit>,
        #[serde(flatten)]
        statistic: TriggerStatistic,
    },
    Queries {
        metrics: Value,
    },
}

#[derive(Serialize)]
#[serde(tag = "StatisticType", rename_all_fields = "PascalCase")]
enum TriggerStatistic {
    Statistic { statistic: String },
    ExtendedStatistic { extended_statistic: String },
}

/// The reason data of a composite alarm. Its names are in camel case, and the message repeats them in Pascal case.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReasonData {
    triggering_alarms: Vec<ChildAlarm>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
struct ChildAlarm {
    arn: String,
    state: ChildState,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
struct ChildState {
    value: StateValue,
    timestamp: String,
}

fn display_name(region: &Region) -> &str {
    let known = REGIONS.iter().find(|(code, _)| *code == region.as_str());
    known.map_or(region.as_str(), |(_, name)| name)
}

/// The message's subject: one line of ASCII, as SNS requires.
pub(super) fn subject(region: &Region, alarm: &Alarm) -> String {
    let region = display_name(region);
    let subject = format!("{}: \"{}\" in {region}", alarm.state, alarm.name);
    let printable = subject.chars().filter(|c| matches!(c, ' '..='~'));
    printable.take(SUBJECT_CHARS_MAX).collect()
}

pub(super) fn encode(alarms: Alarms<'_>, alarm: &Alarm, old_state: StateValue) -> String {
    let settings = &alarm.settings;
    let (cause, updated_ms) = match &settings.composite {
        Some(composite) => {
            let data: ReasonData = serde_json::from_str(&alarm.reason_data).unwrap_or_default();
            let cause = Cause::Composite {
                alarm_rule: &composite.rule,
                triggering_children: data.triggering_alarms,
            };
            (cause, None)
        }
        None => {
            let trigger = trigger(settings);
            (Cause::Metric { trigger }, Some(alarm.updated_ms))
        }
    };
    let message = Message {
        alarm_name: &alarm.name,
        alarm_description: settings.description.as_deref(),
        account: alarms.account.to_string(),
        alarm_configuration_updated_timestamp: updated_ms.map(format::timestamp),
        new_state_value: alarm.state,
        new_state_reason: &alarm.reason,
        state_change_time: format::timestamp(alarm.transitioned_ms),
        region: display_name(alarms.region),
        alarm_arn: alarms.arn(&alarm.name),
        old_state_value: old_state,
        action_executed_after_mute_window: false,
        ok_actions: &settings.ok_actions,
        alarm_actions: &settings.alarm_actions,
        insufficient_data_actions: &settings.insufficient_data_actions,
        cause,
    };
    // Sorts the keys, so that a retry by any version is deduplicated.
    format::json(&serde_json::to_value(message).unwrap_or_default())
}

fn trigger(settings: &AlarmSettings) -> Trigger<'_> {
    let with_lowercase_dimensions = |mut value| {
        format::embed(&mut value, |name| matches!(name, "Name" | "Value"));
        value
    };
    let source = match &settings.metric {
        Some(metric) => {
            let stat = metric.to_stat();
            Source::Metric {
                metric_name: &metric.name,
                namespace: &metric.namespace,
                dimensions: with_lowercase_dimensions(stat.metric.dimensions.to_value()),
                unit: stat.unit,
                statistic: match Statistic::from_name(&stat.stat) {
                    Some(_) => TriggerStatistic::Statistic {
                        statistic: stat.stat.replace("Count", "_Count").to_uppercase(),
                    },
                    None => TriggerStatistic::ExtendedStatistic {
                        extended_statistic: stat.stat,
                    },
                },
            }
        }
        None => {
            let mut queries = settings.queries.clone();
            for query in &mut queries {
                query.return_data.get_or_insert(true);
            }
            Source::Queries {
                metrics: with_lowercase_dimensions(queries.to_value()),
            }
        }
    };
    Trigger {
        period: settings.period_secs(),
        evaluation_periods: settings.evaluation_periods,
        comparison_operator: settings.comparison,
        threshold: settings.threshold,
        treat_missing_data: settings.missing.unwrap_or_default().name(),
        evaluate_low_sample_count_percentile: settings
            .low_sample_percentile
            .as_deref()
            .unwrap_or_default(),
        datapoints_to_alarm: settings.datapoints_to_alarm,
        source,
    }
}
