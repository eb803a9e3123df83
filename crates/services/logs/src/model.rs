//! Log groups, subscription filters and resource policies as they are stored.
//!
//! All settings of a group are in the catalog row of its internal stream, so every change is one atomic write.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_broker::{Broker, Document, RouteError, Stream, decode_row};
use levada_engine::LOG_GROUP_REGION_SUFFIX as REGION_SUFFIX;
use levada_engine::proto::{ShardRow, StreamRow, StreamStatus};
use levada_host::Host;
use levada_host::ports::Metric;
use levada_host::tags::Tags;
use levada_types::limits::MAX_RECORD_SIZE_KIB_MIN;
use levada_types::{AccountId, Region};
use serde::{Deserialize, Serialize};

use crate::limits::DAY_MS;
use crate::shapes::{Distribution, LogGroupClass, MetricTransformation};

/// The retention of a group whose events never expire.
const UNLIMITED_DAYS: u32 = 100 * 365;
/// One shard for events, and one for the index.
pub(crate) const SHARDS: u32 = 2;
/// Rows that a listing copies from the catalog at a time.
const LIST_PAGE_ROWS: usize = 100;

/// One version of a log group.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) stream: Arc<Stream>,
    pub(crate) region: Region,
    pub(crate) name: String,
    pub(crate) settings: Settings,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Settings {
    pub(crate) retention_days: Option<u32>,
    pub(crate) kms_key: Option<String>,
    pub(crate) class: LogGroupClass,
    pub(crate) is_protected: bool,
    pub(crate) tags: Tags,
    /// The subscription filters, ordered by name.
    pub(crate) filters: Vec<Filter>,
    /// The metric filters, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) metric_filters: BTreeMap<String, MetricFilter>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MetricFilter {
    pub(crate) created_ms: u64,
    pub(crate) pattern: String,
    pub(crate) transformation: MetricTransformation,
    pub(crate) applies_to_transformed: bool,
}

/// A subscription filter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    /// The name of the filter's checkpoint. Updating the filter does not change it.
    pub(crate) id: String,
    /// The end of the group's events when the filter was created.
    pub(crate) start: u64,
    pub(crate) created_ms: u64,
    pub(crate) name: String,
    pub(crate) pattern: String,
    pub(crate) destination: String,
    pub(crate) role: Option<String>,
    pub(crate) distribution: Distribution,
    pub(crate) applies_to_transformed: bool,
}

/// A resource policy, stored under [`Policy::key`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Policy {
    pub(crate) name: String,
    pub(crate) document: String,
    pub(crate) updated_ms: u64,
}

impl Document for Policy {
    const KIND: &'static str = "logs-policy";
}

impl Policy {
    pub(crate) fn key(account: AccountId, region: &Region, name: &str) -> String {
        format!("{account}/{region}/{name}")
    }

    pub(crate) fn list(broker: &Broker, account: AccountId, region: &Region) -> Vec<Self> {
        let rows = broker.catalog().documents(&Self::key(account, region, ""));
        rows.into_iter().map(|(_, policy)| policy).collect()
    }
}

impl Settings {
    /// Stores the settings in a row. The broker treats `policy` as opaque text.
    pub(crate) fn write_to(&self, row: &mut StreamRow) {
        row.retention_hours = 24 * self.retention_days.unwrap_or(UNLIMITED_DAYS);
        row.policy = serde_json::to_string(self).unwrap_or_default();
    }
}

/// The internal region of a group's backing stream. `None` if the region's name is too long for the suffix.
pub(crate) fn stream_region(region: &Region) -> Option<Region> {
    format!("{region}{REGION_SUFFIX}").parse().ok()
}

/// Escapes `/`, which the catalog rejects, and preserves the order of names. The colon makes the name invalid in Kinesis's API.
fn stream_name(group: &str) -> String {
    format!(":{}", group.replace('.', ".a").replace('/', ".b"))
}

fn group_name(stream: &str) -> Option<String> {
    Some(
        stream
            .strip_prefix(':')?
            .replace(".b", "/")
            .replace(".a", "."),
    )
}

/// The group name in the resource part of an ARN.
pub(crate) fn name_in_arn(resource: &str) -> Option<&str> {
    let name = resource.strip_prefix("log-group:")?;
    Some(name.strip_suffix(":*").unwrap_or(name))
}

impl Group {
    /// The row for a new group. `region` is the result of [`stream_region`].
    pub(crate) fn new_row(
        account: AccountId,
        region: &Region,
        name: &str,
        settings: &Settings,
    ) -> StreamRow {
        let mut row = StreamRow {
            account: account.to_string(),
            region: region.to_string(),
            name: stream_name(name),
            record_kib_max: MAX_RECORD_SIZE_KIB_MIN,
            ..StreamRow::default()
        };
        settings.write_to(&mut row);
        row
    }

    /// Returns `None` for other streams, and for a group that is being deleted.
    pub(crate) fn from_stream(stream: Arc<Stream>) -> Option<Result<Self, RouteError>> {
        let row = &stream.row;
        if row.status() == StreamStatus::Deleting || row.shards.len() != SHARDS as usize {
            return None;
        }
        let (region, name) = (
            row.region.strip_suffix(REGION_SUFFIX)?.parse().ok()?,
            group_name(&row.name)?,
        );
        let settings = decode_row("log group", &name, row.policy.as_bytes());
        Some(settings.map(|settings| Self {
            stream,
            region,
            name,
            settings,
        }))
    }

    /// Looks a group up in the local catalog.
    pub(crate) fn find(
        broker: &Broker,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Self>, RouteError> {
        let stream = stream_region(region).and_then(|region| {
            broker
                .streams()
                .find_local(account, &region, &stream_name(name))
        });
        stream.and_then(Self::from_stream).transpose()
    }

    /// Up to `limit` selected groups whose names start with `prefix` and follow `after`, ordered by name.
    pub(crate) fn list(
        broker: &Broker,
        (account, region): (AccountId, &Region),
        (prefix, after): (&str, Option<&str>),
        limit: usize,
        is_selected: &dyn Fn(&Self) -> bool,
    ) -> Result<Vec<Self>, RouteError> {
        let prefix = stream_name(prefix);
        // Sorts just before the prefix: `~` follows every character of a name.
        let mut before = prefix.clone().into_bytes();
        before
            .last_mut()
            .into_iter()
            .for_each(|last| *last = last.saturating_sub(1));
        let before = format!("{}~", String::from_utf8_lossy(&before));
        let (mut groups, mut after) = (Vec::new(), after.map(stream_name).max(Some(before)));
        let Some(region) = stream_region(region) else {
            return Ok(groups);
        };
        while groups.len() < limit {
            let mut page = broker.streams().list(
                account,
                &region,
                after.as_deref(),
                LIST_PAGE_ROWS.min(limit),
            );
            page.retain(|stream| stream.row.name.starts_with(&prefix));
            let Some(last) = page.last() else { break };
            after = Some(last.row.name.clone());
            for group in page.into_iter().map(Arc::new).filter_map(Self::from_stream) {
                groups.extend(Some(group?).filter(is_selected));
            }
        }
        groups.truncate(limit);
        Ok(groups)
    }

    /// The groups of all accounts whose rows `is_selected` accepts.
    pub(crate) fn all(
        broker: &Broker,
        is_selected: &dyn Fn(&StreamRow) -> bool,
    ) -> impl Iterator<Item = Result<Self, RouteError>> + use<> {
        let streams = broker
            .streams_where(&|row| row.region.ends_with(REGION_SUFFIX) && is_selected(row))
            .map(Arc::new);
        streams.filter_map(Self::from_stream)
    }

    /// Distinguishes the group from earlier groups with the same name.
    pub(crate) fn id(&self) -> u64 {
        self.stream.row.stream
    }

    pub(crate) fn account(&self) -> AccountId {
        self.stream.account
    }

    /// The ARN without the suffix `:*`.
    pub(crate) fn arn(&self) -> String {
        let (region, account, name) = (&self.region, self.account(), &self.name);
        format!(
            "arn:{}:logs:{region}:{account}:log-group:{name}",
            region.partition()
        )
    }

    pub(crate) fn event_shard(&self) -> &ShardRow {
        &self.stream.row.shards[0]
    }

    pub(crate) fn index_shard(&self) -> &ShardRow {
        &self.stream.row.shards[1]
    }

    /// The oldest timestamp within the retention period.
    pub(crate) fn retained_from_ms(&self, now_ms: u64) -> u64 {
        let days = self.settings.retention_days.unwrap_or(UNLIMITED_DAYS);
        now_ms.saturating_sub(u64::from(days) * DAY_MS)
    }

    /// Records a sample of a metric in `AWS/Logs`.
    pub(crate) fn record_metric(&self, host: &Host, name: &'static str, value: usize) {
        let metric = Metric {
            account: self.account(),
            region: &self.region,
            namespace: "AWS/Logs",
            name,
            unit: if name.ends_with("Bytes") {
                "Bytes"
            } else {
                "None"
            },
            dimension: ("LogGroupName", &self.name),
        };
        if let Some(metrics) = &host.ports.metrics {
            metrics.record(metric, value as f64, 1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn stream_names_round_trip_in_order(a in "[-./0ab]{1,6}", b in "[-./0ab]{1,6}") {
            prop_assert_eq!(stream_name(&a).cmp(&stream_name(&b)), a.cmp(&b));
            prop_assert_eq!(group_name(&stream_name(&a)), Some(a));
        }
    }
}
