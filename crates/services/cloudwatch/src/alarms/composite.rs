//! Composite alarms: their dependency graph and their evaluation.
//!
//! The graph is checked before a write, but not atomically with it. Evaluation therefore tolerates what concurrent requests can
//! produce: a missing child counts as `INSUFFICIENT_DATA`, and alarms that depend on a cycle keep their state.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use levada_host::{Failure, Host};
use levada_wire::AwsError;
use serde::Serialize;

use super::format;
use super::notify::run_actions;
use super::registry::Alarms;
use super::rule::Rule;
use crate::model::{Alarm, AlarmSettings};
use crate::shapes::{AlarmType, ErrorKind, StateValue};

/// Composite alarms per account and region. It bounds the work of one evaluation.
const COMPOSITES_MAX: usize = 1_000;
/// AWS's limit of composite alarms that reference one alarm.
const PARENTS_MAX: usize = 150;

/// The dependencies of each composite alarm, by name.
struct Graph(BTreeMap<String, BTreeSet<String>>);

impl Graph {
    fn load(alarms: Alarms<'_>) -> Self {
        let entry = |alarm: Alarm| (alarm.name, alarm.settings.dependencies().cloned().collect());
        Self(
            alarms
                .of_type(AlarmType::CompositeAlarm)
                .map(entry)
                .collect(),
        )
    }

    fn parents(&self, name: &str) -> impl Iterator<Item = &String> {
        let parents = self
            .0
            .iter()
            .filter(move |(_, dependencies)| dependencies.contains(name));
        parents.map(|(parent, _)| parent)
    }

    /// A topological order, dependencies first. Alarms that depend on a cycle are left out.
    fn sorted(&self) -> Vec<&String> {
        let mut parents: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut blockers: BTreeMap<_, usize> = BTreeMap::new();
        for (name, dependencies) in &self.0 {
            for dependency in dependencies
                .iter()
                .filter(|name| self.0.contains_key(*name))
            {
                parents.entry(dependency).or_default().push(name);
                *blockers.entry(name).or_default() += 1;
            }
        }
        let mut ready: Vec<_> = self
            .0
            .keys()
            .filter(|name| !blockers.contains_key(name))
            .collect();
        let mut sorted = Vec::new();
        while let Some(name) = ready.pop() {
            sorted.push(name);
            for parent in parents.remove(name).unwrap_or_default() {
                let count = blockers.entry(parent).or_default();
                *count -= 1;
                if *count == 0 {
                    ready.push(parent);
                }
            }
        }
        sorted
    }
}

/// Rejects settings that reference a missing alarm, form a cycle or exceed a quota.
pub(crate) fn check_put(
    alarms: Alarms<'_>,
    name: &str,
    settings: &AlarmSettings,
) -> Result<(), AwsError> {
    let missing = settings
        .children()
        .iter()
        .filter(|child| alarms.get(child).is_none());
    let missing = missing.cloned().collect::<Vec<_>>().join(", ");
    if !missing.is_empty() {
        return Err(ErrorKind::Validation.error(format!("Could not save the composite alarm as alarms [{missing}] in the alarm rule do not exist")));
    }
    if let Some(suppressor) = settings.suppressor()
        && alarms.get(&suppressor.name).is_none()
    {
        let message = format!("The suppressor alarm {} does not exist.", suppressor.name);
        return Err(ErrorKind::Validation.error(message));
    }
    let mut graph = Graph::load(alarms);
    let dependencies = settings.dependencies().cloned().collect();
    if graph.0.insert(name.to_owned(), dependencies).is_none() && graph.0.len() > COMPOSITES_MAX {
        return Err(ErrorKind::LimitExceeded.error(format!(
            "An account can have at most {COMPOSITES_MAX} composite alarms in a region."
        )));
    }
    if let Some(child) = settings
        .dependencies()
        .find(|child| graph.parents(child).count() > PARENTS_MAX)
    {
        return Err(ErrorKind::LimitExceeded.error(format!(
            "At most {PARENTS_MAX} composite alarms can reference the alarm {child}."
        )));
    }
    if !graph.sorted().iter().any(|sorted| *sorted == name) {
        return Err(ErrorKind::Validation.error(format!(
            "The dependencies of {name} form a cycle. Remove one of the references."
        )));
    }
    Ok(())
}

/// Orders alarms for deletion, parents first, so that none fires because its child was deleted. Fails if another alarm
/// depends on one.
pub(crate) fn deletion_order<'a>(
    alarms: Alarms<'_>,
    names: &'a [String],
) -> Result<Vec<&'a String>, AwsError> {
    let graph = Graph::load(alarms);
    let is_in_use = |name: &&String| graph.parents(name).any(|parent| !names.contains(parent));
    let in_use: Vec<_> = names.iter().filter(is_in_use).cloned().collect();
    if in_use.is_empty() {
        let (sorted, mut names) = (graph.sorted(), Vec::from_iter(names));
        names.sort_by_cached_key(|name| Reverse(sorted.iter().position(|other| other == name)));
        return Ok(names);
    }
    let pronoun = if in_use.len() == 1 { "it" } else { "them" };
    Err(ErrorKind::Validation.error(format!(
        "Cannot delete {} as there are composite alarm(s) depending on {pronoun}.",
        in_use.join(",")
    )))
}

/// Which composite alarms to evaluate.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// Every composite alarm. Failed and suppressed actions are retried too.
    All,
    /// The alarm with this name, and those that depend on it.
    AffectedBy(&'a str),
}

/// Evaluates composite alarms and executes their actions. Errors are logged, and the next evaluation retries.
pub(crate) async fn evaluate(host: &Host, alarms: Alarms<'_>, selection: Selection<'_>) {
    let graph = Graph::load(alarms);
    let mut affected = BTreeSet::new();
    let mut states = BTreeMap::new();
    for name in graph.sorted() {
        if let Selection::AffectedBy(origin) = selection {
            let is_affected = |name: &String| name == origin || affected.contains(name);
            if !is_affected(name) && !graph.0[name].iter().any(is_affected) {
                continue;
            }
            affected.insert(name);
        }
        let retries = matches!(selection, Selection::All);
        if let Err(error) = evaluate_one(host, alarms, name, &mut states, retries).await {
            tracing::warn!(
                ?error,
                alarm = alarms.arn(name),
                "failed to evaluate a composite alarm"
            );
        }
        tokio::task::yield_now().await;
    }
}

/// Evaluates one composite alarm. `states` caches the children's states, so that a pass without changes reads each
/// child once.
async fn evaluate_one(
    host: &Host,
    alarms: Alarms<'_>,
    name: &str,
    states: &mut BTreeMap<String, StateValue>,
    retries: bool,
) -> Result<(), Failure> {
    let Some(alarm) = alarms.get(name) else {
        return Ok(());
    };
    if retries {
        run_actions(host, alarms, &alarm).await?;
    }
    let cached = |name: &String| {
        *states
            .entry(name.clone())
            .or_insert_with(|| child_state(alarms, name).0)
    };
    if alarm.child_states == Some(alarm.settings.children().iter().map(cached).collect()) {
        return Ok(());
    }
    match alarms
        .modify(name, &|alarm| apply_rule(alarms, alarm))
        .await?
    {
        Some(updated) if updated.state != alarm.state => run_actions(host, alarms, &updated).await,
        _ => Ok(()),
    }
}

/// A child's state, and the time of its last transition.
fn child_state(alarms: Alarms<'_>, name: &str) -> (StateValue, u64) {
    match alarms.get(name) {
        Some(child) => (child.state, child.transitioned_ms),
        None => (StateValue::InsufficientData, alarms.broker.now_ms()),
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ReasonData {
    triggering_alarms: Vec<TriggeringAlarm>,
}

#[derive(Serialize)]
struct TriggeringAlarm {
    arn: String,
    state: TriggeringState,
}

#[derive(Serialize)]
struct TriggeringState {
    value: StateValue,
    timestamp: String,
}

/// Applies the rule if a child or the settings have changed. Until then, a state from `SetAlarmState` remains.
fn apply_rule(alarms: Alarms<'_>, alarm: &mut Alarm) {
    let composite = alarm.settings.composite.as_ref();
    let Some(Ok(rule)) = composite.map(|composite| Rule::parse(&composite.rule, &alarms.arn("")))
    else {
        return;
    };
    let children = rule.children.iter().map(|name| child_state(alarms, name));
    let (states, times): (Vec<_>, Vec<_>) = children.unzip();
    let previous = alarm.child_states.replace(states.clone());
    let state = if rule.evaluate(&states) {
        StateValue::Alarm
    } else {
        StateValue::Ok
    };
    if state == alarm.state || previous == alarm.child_states {
        return;
    }
    let has_changed = |n: &usize| {
        previous
            .as_ref()
            .is_none_or(|old| old.get(*n) != states.get(*n))
    };
    let changed = (0..states.len()).filter(has_changed);
    let reason = match changed.clone().max_by_key(|n| times[*n]) {
        Some(n) if previous.is_some() => {
            let arn = alarms.arn(&rule.children[n]);
            let time = format::strftime(times[n], "%A %d %B, %Y %T UTC");
            format!("{arn} transitioned to {} at {time}", states[n])
        }
        _ => {
            let arn = alarms.arn(&alarm.name);
            let verb = alarm.previous.as_ref().map_or("created", |_| "updated");
            format!("{arn} was {verb} and its alarm rule evaluates to {state}")
        }
    };
    let triggering = changed.map(|n| TriggeringAlarm {
        arn: alarms.arn(&rule.children[n]),
        state: TriggeringState {
            value: states[n],
            timestamp: format::timestamp(times[n]),
        },
    });
    let data = format::json(&ReasonData {
        triggering_alarms: triggering.collect(),
    });
    alarm.set_state(state, &reason, &data, alarms.broker.now_ms());
}
