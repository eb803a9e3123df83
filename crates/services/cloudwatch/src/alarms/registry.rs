//! Reads and updates alarms in the catalog.
//!
//! The two types share one set of names, but are stored under separate kinds: a node that predates composite alarms would
//! evaluate one as a metric alarm and drop its rule.

use std::iter::successors;

use levada_broker::{Broker, DropReason, QuotaMode, RouteError};
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_host::Failure;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region};
use levada_wire::AwsError;

use super::format;
use super::history::{self, History};
use crate::model::{Alarm, AlarmSettings};
use crate::shapes::{ActionsSuppressedBy, AlarmType, ErrorKind, StateValue};

const TYPES: [AlarmType; 2] = [AlarmType::MetricAlarm, AlarmType::CompositeAlarm];
/// Attempts of an update that conflicts with concurrent ones.
const ATTEMPTS_MAX: usize = 16;

/// Maps the current row to the new one. It runs again after a conflict.
type Edit<'a> = dyn Fn(Option<Alarm>) -> Result<Option<Alarm>, AwsError> + Sync + 'a;

const fn kind(alarm_type: AlarmType) -> &'static str {
    match alarm_type {
        AlarmType::CompositeAlarm => "composite-alarm",
        _ => "alarm",
    }
}

fn parse(key: &str, row: &[u8]) -> Option<Alarm> {
    serde_json::from_slice(row)
        .inspect_err(|error| tracing::error!(key, %error, "failed to parse a stored alarm"))
        .ok()
}

/// Every account and region that has alarms of a type.
pub(crate) fn scopes(broker: &Broker, alarm_type: AlarmType) -> Vec<(AccountId, Region)> {
    let first_after = |after: Option<&str>| {
        let (key, _) = broker
            .catalog()
            .values(kind(alarm_type), "", after, 1)
            .pop()?;
        let mut parts = key.split('/').map(str::to_owned);
        Some((parts.next()?, parts.next()?))
    };
    // `0` is the character after `/`, so this skips the remaining keys of the account and region.
    successors(first_after(None), |(account, region)| {
        first_after(Some(&format!("{account}/{region}0")))
    })
    .filter_map(|(account, region)| Some((account.parse().ok()?, region.parse().ok()?)))
    .collect()
}

/// The alarms of one account in one region. Reads use the local catalog.
#[derive(Clone, Copy)]
pub(crate) struct Alarms<'a> {
    pub(crate) broker: &'a Broker,
    pub(crate) account: AccountId,
    pub(crate) region: &'a Region,
}

impl<'a> Alarms<'a> {
    pub(crate) const fn new(broker: &'a Broker, account: AccountId, region: &'a Region) -> Self {
        Self {
            broker,
            account,
            region,
        }
    }

    fn key(self, name: &str) -> String {
        format!("{}/{}/{name}", self.account, self.region)
    }

    pub(crate) fn arn(self, name: &str) -> String {
        let (partition, region, account) = (self.region.partition(), self.region, self.account);
        format!("arn:{partition}:cloudwatch:{region}:{account}:alarm:{name}")
    }

    pub(crate) fn history(self, name: &str) -> History<'a> {
        History::new(self.broker, &self.key(name))
    }

    pub(crate) fn get(self, name: &str) -> Option<Alarm> {
        let key = self.key(name);
        TYPES.into_iter().find_map(|alarm_type| {
            parse(
                &key,
                &self.broker.catalog().value(kind(alarm_type), &key)?.0,
            )
        })
    }

    /// The sorted names of the alarms of some types that follow `after`.
    fn names(
        self,
        types: &[AlarmType],
        after: Option<&str>,
    ) -> impl Iterator<Item = String> + use<> {
        let (prefix, after) = (self.key(""), after.map(|name| self.key(name)));
        let catalog = self.broker.catalog();
        let mut scans = Vec::from_iter(types.iter().map(|of| {
            catalog
                .scan_values(kind(*of), &prefix, after.clone())
                .peekable()
        }));
        std::iter::from_fn(move || {
            let mut first = scans
                .iter_mut()
                .filter_map(|scan| Some(scan.peek()?.0.clone()))
                .min()?;
            for scan in &mut scans {
                scan.next_if(|(key, _)| *key == first);
            }
            Some(first.split_off(prefix.len()))
        })
    }

    pub(crate) fn all_names(self) -> Vec<String> {
        self.names(&TYPES, None).collect()
    }

    /// The alarms that follow `after`, by name. Each is read when the iterator reaches it.
    pub(crate) fn list(self, after: Option<&str>) -> impl Iterator<Item = Alarm> + use<'a> {
        let names = self.names(&TYPES, after);
        names.filter_map(move |name| self.get(&name))
    }

    pub(crate) fn of_type(self, alarm_type: AlarmType) -> impl Iterator<Item = Alarm> + use<'a> {
        let names = self.names(&[alarm_type], None);
        names
            .filter_map(move |name| self.get(&name))
            .filter(move |alarm| alarm.settings.alarm_type() == alarm_type)
    }

    /// Why an alarm's actions are currently suppressed.
    pub(crate) fn suppression(self, alarm: &Alarm) -> Option<ActionsSuppressedBy> {
        let settings = alarm.settings.suppressor()?;
        let suppressor = self.get(&settings.name)?;
        let is_within = |since_ms: u64, secs: u32| {
            secs > 0 && since_ms > 0 && self.broker.now_ms() < since_ms + u64::from(secs) * 1_000
        };
        if suppressor.state == StateValue::Alarm {
            Some(ActionsSuppressedBy::Alarm)
        } else if is_within(suppressor.recovered_ms, settings.extension_secs) {
            Some(ActionsSuppressedBy::ExtensionPeriod)
        } else if suppressor.recovered_ms < alarm.transitioned_ms
            && is_within(alarm.transitioned_ms, settings.wait_secs)
        {
            Some(ActionsSuppressedBy::WaitPeriod)
        } else {
            None
        }
    }

    /// Creates an alarm, or replaces its settings and keeps its state and tags.
    pub(crate) async fn put(
        self,
        name: &str,
        settings: &AlarmSettings,
        tags: &Tags,
    ) -> Result<(), Failure> {
        let now_ms = self.broker.now_ms();
        let edit = |existing: Option<Alarm>| {
            if let Some(other) = existing.as_ref().map(|alarm| alarm.settings.alarm_type())
                && other != settings.alarm_type()
            {
                let message = format!(
                    "A {other} named {name} already exists. Delete it or use another name."
                );
                return Err(ErrorKind::Validation.error(message));
            }
            let mut alarm = existing.unwrap_or_else(|| Alarm::new(name, tags.clone(), now_ms));
            alarm.settings = settings.clone();
            alarm.updated_ms = now_ms;
            alarm.child_states = None;
            alarm.pending.take_if(|_| !settings.actions_enabled);
            Ok(Some(alarm))
        };
        self.update(name, &edit).await.map(drop)
    }

    /// Changes an alarm if it exists, and returns the new row.
    pub(crate) async fn modify(
        self,
        name: &str,
        change: &(dyn Fn(&mut Alarm) + Sync),
    ) -> Result<Option<Alarm>, Failure> {
        let edit = |mut alarm: Option<Alarm>| {
            alarm.iter_mut().for_each(change);
            Ok(alarm)
        };
        // An alarm must be able to change state even if its account has reached its storage quota.
        let broker = &self.broker.with_quota_mode(QuotaMode::Exempt);
        Alarms { broker, ..self }.update(name, &edit).await
    }

    /// Creates, changes or deletes an alarm atomically, and returns the new row.
    pub(crate) async fn update(
        self,
        name: &str,
        edit: &Edit<'_>,
    ) -> Result<Option<Alarm>, Failure> {
        let key = self.key(name);
        for _ in 0..ATTEMPTS_MAX {
            self.broker.catch_up_catalog().await?;
            let rows = TYPES.map(|alarm_type| self.broker.catalog().value(kind(alarm_type), &key));
            let before = rows.iter().flatten().find_map(|(row, _)| parse(&key, row));
            let after = edit(before.clone())?;
            if after == before {
                return Ok(after);
            }
            // Write the metric and the composite alarm's row together, so that only one of them can have this name.
            let writes = TYPES
                .into_iter()
                .zip(rows)
                .map(|(alarm_type, row)| ValueWrite {
                    kind: kind(alarm_type).to_owned(),
                    name: key.clone(),
                    value: after
                        .as_ref()
                        .filter(|alarm| alarm.settings.alarm_type() == alarm_type)
                        .map(|alarm| format::json(alarm).into()),
                    if_version: Some(row.map_or(0, |(_, version)| version)),
                });
            match self.broker.catalog().set_values(writes.collect()).await? {
                Ok(()) => {
                    self.record(name, before.as_ref(), after.as_ref()).await;
                    return Ok(after);
                }
                Err(CatalogError::Changed) => {}
                Err(_) => {
                    let message =
                        "The quota for alarms for this customer has already been reached.";
                    return Err(ErrorKind::LimitExceeded.error(message).into());
                }
            }
        }
        Err(RouteError::Overloaded.into())
    }

    /// Records a committed change in the log and the history, and counts the failed actions that it abandons.
    async fn record(self, name: &str, before: Option<&Alarm>, after: Option<&Alarm>) {
        let arn = self.arn(name);
        if let Some(before) = before
            && let Some(pending) = &before.pending
            && after.is_none_or(|after| {
                after.state != before.state
                    || !after.settings.actions_enabled && after.pending.is_none()
            })
            && self.suppression(before).is_none()
        {
            let count = pending.1.len() as u64;
            self.broker
                .count_dropped("cloudwatch", &arn, DropReason::RetriesExhausted, count);
        }
        if let Some((before, after)) = before.zip(after)
            && before.state != after.state
        {
            tracing::info!(
                alarm = name,
                state = after.state.name(),
                reason = after.reason,
                "an alarm has changed state"
            );
        }
        if let Some(item) = history::change_item(&arn, before, after) {
            self.history(name).append(item).await;
        }
    }
}
