//! The history of an alarm, stored in the broker's checkpoint table.
//!
//! An item's key is its sequence number: its time in milliseconds, followed by one digit for items of the same millisecond.

use std::ops::ControlFlow;

use levada_broker::{Broker, RouteError};
use levada_shapes::{ToValue as _, Value};
use serde::{Deserialize, Serialize};

use super::{describe, format};
use crate::limits::DAY_MS;
use crate::model::Alarm;
use crate::shapes::{AlarmType, HistoryItemType, StateValue};

/// Limits per alarm. Appending an item deletes the oldest ones that exceed any of them.
const RETENTION_MS: u64 = 30 * DAY_MS;
const ITEMS_MAX: usize = 1_000;
const BYTES_MAX: usize = 4 << 20;
/// Items per read or delete.
const ITEMS_PER_BATCH: usize = 100;

pub(crate) const SEQUENCES_PER_MS: u64 = 10;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HistoryItem {
    pub(crate) at_ms: u64,
    pub(crate) kind: HistoryItemType,
    pub(crate) summary: String,
    /// The item's `HistoryData`, as JSON.
    pub(crate) data: String,
    is_composite: bool,
}

impl HistoryItem {
    fn new(alarm: &Alarm, kind: HistoryItemType, summary: String, data: &impl Serialize) -> Self {
        Self {
            at_ms: 0,
            kind,
            summary,
            data: format::json(data),
            is_composite: alarm.settings.composite.is_some(),
        }
    }

    pub(crate) const fn alarm_type(&self) -> AlarmType {
        if self.is_composite {
            AlarmType::CompositeAlarm
        } else {
            AlarmType::MetricAlarm
        }
    }
}

fn key(sequence: u64) -> String {
    format!("{sequence:016}")
}

pub(crate) struct History<'a> {
    broker: &'a Broker,
    name: String,
}

impl<'a> History<'a> {
    pub(super) fn new(broker: &'a Broker, alarm_key: &str) -> Self {
        let name = format!("alarm/{alarm_key}");
        Self { broker, name }
    }

    /// Visits the items from the sequence number `from`, oldest first, holding one batch in memory.
    pub(crate) async fn scan(
        &self,
        from: u64,
        mut visit: impl FnMut(u64, HistoryItem) -> ControlFlow<()>,
    ) -> Result<(), RouteError> {
        let mut after = from.checked_sub(1).map(key);
        loop {
            let batch = self
                .broker
                .checkpoints()
                .list(&self.name, after.as_deref(), ITEMS_PER_BATCH)
                .await?;
            // A batch is also limited in bytes, so a short one need not be the last.
            if batch.is_empty() {
                return Ok(());
            }
            for (key, value) in batch {
                if let (Ok(sequence), Ok(item)) = (key.parse(), serde_json::from_slice(&value))
                    && visit(sequence, item).is_break()
                {
                    return Ok(());
                }
                after = Some(key);
            }
        }
    }

    /// Appends an item with the current time. An error is only logged, because the event itself has happened.
    pub(super) async fn append(&self, mut item: HistoryItem) {
        item.at_ms = self.broker.now_ms();
        if let Err(error) = self.try_append(&item).await {
            tracing::warn!(%error, history = self.name, "failed to update an alarm's history");
        }
    }

    async fn try_append(&self, item: &HistoryItem) -> Result<(), RouteError> {
        for slot in 0..SEQUENCES_PER_MS {
            let (key, value) = (
                key(item.at_ms * SEQUENCES_PER_MS + slot),
                format::json(item).into(),
            );
            if self
                .broker
                .checkpoints()
                .set(&self.name, &key, value, None)
                .await?
            {
                return self.trim(item.at_ms).await;
            }
        }
        Err(RouteError::Overloaded)
    }

    async fn trim(&self, now_ms: u64) -> Result<(), RouteError> {
        let mut items = Vec::new();
        let collect = |sequence, item: HistoryItem| {
            items.push((sequence, item.at_ms, item.summary.len() + item.data.len()));
            ControlFlow::Continue(())
        };
        self.scan(0, collect).await?;
        let (mut total_bytes, mut expired) = (0, Vec::new());
        for (newer, (sequence, at_ms, bytes)) in items.into_iter().rev().enumerate() {
            total_bytes += bytes;
            if newer >= ITEMS_MAX || total_bytes > BYTES_MAX || at_ms + RETENTION_MS < now_ms {
                expired.push(key(sequence));
            }
        }
        for keys in expired.chunks(ITEMS_PER_BATCH) {
            self.broker
                .checkpoints()
                .remove_named(&self.name, keys)
                .await?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
struct Versioned<T> {
    version: &'static str,
    #[serde(flatten)]
    data: T,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
enum ConfigurationUpdate {
    Create {
        created_alarm: Value,
    },
    Update {
        updated_alarm: Value,
        original_updated_fields: Value,
    },
    Delete {
        deleted_alarm: Value,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StateUpdate {
    old_state: State,
    new_state: State,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct State {
    state_value: StateValue,
    state_reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    state_reason_data: Option<Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ActionResult<'a> {
    action_state: &'a str,
    state_update_timestamp: u64,
    notification_resource: &'a str,
    error: Option<&'a str>,
}

/// The item for an attempt to execute an action.
pub(super) fn action_item(alarm: &Alarm, arn: &str, error: Option<&str>) -> HistoryItem {
    let (action_state, summary) = match error {
        None => ("Succeeded", format!("Successfully executed action {arn}")),
        Some(error) => ("Failed", format!("Failed to execute action {arn}: {error}")),
    };
    let data = ActionResult {
        action_state,
        state_update_timestamp: alarm.transitioned_ms,
        notification_resource: arn,
        error,
    };
    HistoryItem::new(alarm, HistoryItemType::Action, summary, &data)
}

/// The item for a write, if it changed the alarm's state or its settings.
pub(super) fn change_item(
    arn: &str,
    before: Option<&Alarm>,
    after: Option<&Alarm>,
) -> Option<HistoryItem> {
    use ConfigurationUpdate::{Create, Delete, Update};
    let alarm = after.or(before)?;
    let (verb, data) = match (before, after) {
        (None, _) => (
            "created",
            Create {
                created_alarm: configuration(arn, alarm),
            },
        ),
        (_, None) => (
            "deleted",
            Delete {
                deleted_alarm: configuration(arn, alarm),
            },
        ),
        (Some(before), _) if before.state != alarm.state => return Some(state_item(before, alarm)),
        (Some(before), _) if before.settings == alarm.settings => return None,
        (Some(before), _) => {
            let (mut original, updated) = (configuration(arn, before), configuration(arn, alarm));
            if let (Value::Structure(old), Value::Structure(new)) = (&mut original, &updated) {
                old.retain(|member| !new.contains(member));
            }
            (
                "updated",
                Update {
                    updated_alarm: updated,
                    original_updated_fields: original,
                },
            )
        }
    };
    let summary = format!("Alarm \"{}\" {verb}", alarm.name);
    let data = Versioned {
        version: "1.0",
        data,
    };
    Some(HistoryItem::new(
        alarm,
        HistoryItemType::ConfigurationUpdate,
        summary,
        &data,
    ))
}

fn configuration(arn: &str, alarm: &Alarm) -> Value {
    let mut alarm = alarm.clone();
    alarm.reason_data.clear();
    let mut value = match alarm.settings.composite {
        Some(_) => describe::composite_alarm(arn.to_owned(), alarm, None).to_value(),
        None => describe::metric_alarm(arn.to_owned(), alarm).to_value(),
    };
    format::embed(&mut value, |_| true);
    value
}

fn state_item(before: &Alarm, after: &Alarm) -> HistoryItem {
    let state = |alarm: &Alarm| State {
        state_value: alarm.state,
        state_reason: alarm.reason.clone(),
        state_reason_data: serde_json::from_str(&alarm.reason_data).ok(),
    };
    let data = Versioned {
        version: "1.0",
        data: StateUpdate {
            old_state: state(before),
            new_state: state(after),
        },
    };
    let summary = format!("Alarm updated from {} to {}", before.state, after.state);
    HistoryItem::new(after, HistoryItemType::StateUpdate, summary, &data)
}
