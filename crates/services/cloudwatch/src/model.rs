//! Catalog rows of alarms and dashboards. Their JSON names are shared with older nodes, and every new field needs a default.

use std::mem::replace;

use levada_broker::Document;
use levada_host::tags::Tags;
use serde::{Deserialize, Serialize};

use crate::builtin;
use crate::series::{Dimensions, dimension_list};
use crate::shapes::{
    ActionConfiguration, AlarmType, ComparisonOperator, Metric, MetricDataQuery, MetricStat,
    StandardUnit, StateValue,
};

/// Maximum size of the previous alarm state's reason data. Larger data is dropped, so that both states fit in a row.
const PREVIOUS_REASON_DATA_BYTES_MAX: usize = 16 << 10;

/// A metric alarm or a composite alarm. Times are epoch milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Alarm {
    pub(crate) name: String,
    pub(crate) settings: AlarmSettings,
    /// When the settings last changed.
    pub(crate) updated_ms: u64,
    #[serde(with = "StoredState")]
    pub(crate) state: StateValue,
    pub(crate) reason: String,
    /// The state's `StateReasonData` as JSON, or empty.
    pub(crate) reason_data: String,
    /// When the state or its reason last changed.
    pub(crate) state_updated_ms: u64,
    pub(crate) transitioned_ms: u64,
    /// When the alarm last left the state `ALARM`.
    pub(crate) recovered_ms: u64,
    pub(crate) previous: Option<PreviousState>,
    pub(crate) tags: Tags,
    #[serde(rename = "to_tell")]
    pub(crate) pending: Option<PendingActions>,
    /// The states of [`Composite::children`] at the last evaluation.
    pub(crate) child_states: Option<Vec<StateValue>>,
}

/// The state before the last transition, and the ARNs that have not been notified of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PendingActions(
    #[serde(with = "StoredState")] pub(crate) StateValue,
    pub(crate) Vec<String>,
);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PreviousState {
    pub(crate) reason: String,
    pub(crate) reason_data: String,
    pub(crate) transitioned_ms: u64,
}

/// Exactly one of `metric`, `queries` and `composite` is set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AlarmSettings {
    pub(crate) description: Option<String>,
    pub(crate) actions_enabled: bool,
    pub(crate) ok_actions: Vec<String>,
    pub(crate) alarm_actions: Vec<String>,
    pub(crate) insufficient_data_actions: Vec<String>,
    pub(crate) action_configuration: Option<ActionConfiguration>,
    pub(crate) metric: Option<AlarmMetric>,
    pub(crate) queries: Vec<MetricDataQuery>,
    pub(crate) composite: Option<Composite>,
    pub(crate) evaluation_periods: u32,
    pub(crate) evaluation_interval: Option<u32>,
    pub(crate) datapoints_to_alarm: Option<u32>,
    pub(crate) threshold: f64,
    #[serde(with = "StoredComparison")]
    pub(crate) comparison: ComparisonOperator,
    pub(crate) missing: Option<MissingData>,
    pub(crate) low_sample_percentile: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AlarmMetric {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) dimensions: Dimensions,
    /// For example `Average` or `p99`.
    pub(crate) statistic: String,
    pub(crate) period_secs: u32,
    /// The metric's unit. Empty matches any unit.
    pub(crate) unit: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Composite {
    pub(crate) rule: String,
    /// The names of the alarms in the rule.
    pub(crate) children: Vec<String>,
    pub(crate) suppressor: Option<Suppressor>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Suppressor {
    pub(crate) name: String,
    /// The suppressor alarm's name or ARN, as specified in the request.
    pub(crate) reference: String,
    pub(crate) wait_secs: u32,
    pub(crate) extension_secs: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "StateValue")]
enum StoredState {
    Ok,
    Alarm,
    InsufficientData,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "ComparisonOperator")]
#[expect(clippy::enum_variant_names, reason = "they mirror the generated enum")]
enum StoredComparison {
    #[serde(rename = "AtLeast")]
    GreaterThanOrEqualToThreshold,
    #[serde(rename = "Above")]
    GreaterThanThreshold,
    #[serde(rename = "Below")]
    LessThanThreshold,
    #[serde(rename = "AtMost")]
    LessThanOrEqualToThreshold,
}

/// The values of `TreatMissingData`, which AWS's model declares as a string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MissingData {
    Breaching,
    NotBreaching,
    Ignore,
    #[default]
    Missing,
}

impl MissingData {
    pub(crate) const ALL: [Self; 4] = [
        Self::Breaching,
        Self::NotBreaching,
        Self::Ignore,
        Self::Missing,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Breaching => "breaching",
            Self::NotBreaching => "notBreaching",
            Self::Ignore => "ignore",
            Self::Missing => "missing",
        }
    }
}

impl Alarm {
    pub(crate) fn new(name: &str, tags: Tags, now_ms: u64) -> Self {
        Self {
            name: name.to_owned(),
            state: StateValue::InsufficientData,
            reason: "Unchecked: Initial alarm creation".to_owned(),
            state_updated_ms: now_ms,
            transitioned_ms: now_ms,
            tags,
            ..Self::default()
        }
    }

    /// Sets the state. A transition replaces the pending actions with those of the new state.
    pub(crate) fn set_state(&mut self, state: StateValue, reason: &str, data: &str, now_ms: u64) {
        let old_state = replace(&mut self.state, state);
        let mut previous = PreviousState {
            reason: replace(&mut self.reason, reason.to_owned()),
            reason_data: replace(&mut self.reason_data, data.to_owned()),
            transitioned_ms: self.transitioned_ms,
        };
        self.state_updated_ms = now_ms;
        if old_state == state {
            return;
        }
        if previous.reason_data.len() > PREVIOUS_REASON_DATA_BYTES_MAX {
            previous.reason_data.clear();
        }
        self.previous = Some(previous);
        self.transitioned_ms = now_ms;
        if old_state == StateValue::Alarm {
            self.recovered_ms = now_ms;
        }
        let actions = match state {
            StateValue::Ok => &self.settings.ok_actions,
            StateValue::Alarm => &self.settings.alarm_actions,
            StateValue::InsufficientData => &self.settings.insufficient_data_actions,
        };
        self.pending = (self.settings.actions_enabled && !actions.is_empty())
            .then(|| PendingActions(old_state, actions.clone()));
    }
}

impl AlarmSettings {
    pub(crate) const fn alarm_type(&self) -> AlarmType {
        match self.composite {
            Some(_) => AlarmType::CompositeAlarm,
            None => AlarmType::MetricAlarm,
        }
    }

    /// The action ARNs of all three states.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &String> {
        let actions = self.ok_actions.iter().chain(&self.alarm_actions);
        actions.chain(&self.insufficient_data_actions)
    }

    pub(crate) fn children(&self) -> &[String] {
        self.composite
            .as_ref()
            .map_or(&[], |composite| &composite.children)
    }

    pub(crate) fn suppressor(&self) -> Option<&Suppressor> {
        self.composite.as_ref()?.suppressor.as_ref()
    }

    /// The names of the children and of the suppressor.
    pub(crate) fn dependencies(&self) -> impl Iterator<Item = &String> {
        let suppressor = self.suppressor().map(|suppressor| &suppressor.name);
        self.children().iter().chain(suppressor)
    }

    /// The namespace and period of each metric.
    fn periods(&self) -> impl Iterator<Item = (&String, u32)> {
        let stats = self.queries.iter().flat_map(|query| &query.metric_stat);
        let single = self
            .metric
            .iter()
            .map(|metric| (&metric.namespace, metric.period_secs));
        single.chain(stats.map(|stat| (&stat.metric.namespace, stat.period)))
    }

    /// The longest configured period.
    pub(crate) fn period_secs(&self) -> u32 {
        self.periods().map(|(_, secs)| secs).max().unwrap_or(60)
    }

    /// The period that is evaluated. Built-in metrics have none under a minute.
    pub(crate) fn effective_period_secs(&self) -> u32 {
        let is_builtin = self
            .periods()
            .any(|(namespace, _)| builtin::is_reserved(namespace));
        self.period_secs().max(if is_builtin { 60 } else { 1 })
    }
}

impl AlarmMetric {
    pub(crate) fn to_stat(&self) -> MetricStat {
        MetricStat {
            metric: Metric {
                namespace: self.namespace.clone(),
                metric_name: self.name.clone(),
                dimensions: Some(dimension_list(self.dimensions.clone())),
            },
            period: self.period_secs,
            stat: self.statistic.clone(),
            unit: StandardUnit::from_name(&self.unit),
        }
    }
}

/// Stored under `account/name`, because dashboards are not regional.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Dashboard {
    pub(crate) body: String,
    pub(crate) updated_ms: u64,
    pub(crate) tags: Tags,
}

impl Document for Dashboard {
    const KIND: &'static str = "dashboard";
}
