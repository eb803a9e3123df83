//! `AWS::Kinesis::Stream`.

use std::cmp::Ordering;

use levada_engine::proto::StreamRow;
use levada_host::Failure;
use levada_host::stacks::{
    Findings, Physical, ResourceType, Retention, Schema, StackContext, TagList, invalid,
};
use levada_types::limits::{MAX_RECORD_SIZE_KIB_MIN, SHARD_COUNT_MAX, STREAM_RETENTION_HOURS_MIN};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::wait::wait_until_stable;
use crate::codec::API;

/// Maximum length of a stream name.
const NAME_LEN_MAX: usize = 128;
const DISTRIBUTION_STRATEGY_DEFAULT: &str = "USER_PARTITION_KEY";

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Stream {
    name: Option<String>,
    #[serde(default)]
    desired_shard_level_metrics: Vec<String>,
    #[serde(rename = "MaxRecordSizeInKiB")]
    max_record_size_kib: Option<u32>,
    record_distribution_strategy: Option<String>,
    retention_period_hours: Option<u32>,
    shard_count: Option<usize>,
    stream_encryption: Option<Encryption>,
    stream_mode_details: Option<ModeDetails>,
    #[serde(default)]
    tags: TagList,
    #[serde(rename = "WarmThroughputMiBps")]
    warm_throughput_mibps: Option<u32>,
}

#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Encryption {
    encryption_type: String,
    key_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ModeDetails {
    stream_mode: Mode,
}

#[derive(Clone, Copy, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Mode {
    Provisioned,
    OnDemand,
}

impl Stream {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let name = cx.name(self.name.as_deref(), NAME_LEN_MAX);
        Physical::new(&name).with("Arn", cx.arn("kinesis", &format!("stream/{name}")))
    }

    fn mode(&self) -> Mode {
        match (&self.stream_mode_details, self.shard_count) {
            (Some(details), _) => details.stream_mode,
            (None, Some(_)) => Mode::Provisioned,
            (None, None) => Mode::OnDemand,
        }
    }

    /// Returns the API requests that update the stream's mode and capacity settings to match the template.
    fn capacity_changes(
        &self,
        arn: &str,
        row: &StreamRow,
        old: &Self,
    ) -> Vec<(&'static str, Value)> {
        let mut changes = Vec::new();
        if row.on_demand != (self.mode() == Mode::OnDemand) {
            changes.push((
                "UpdateStreamMode",
                json!({"StreamARN": arn, "StreamModeDetails": {"StreamMode": self.mode()}}),
            ));
        }
        // The warm throughput and the distribution strategy can change only while the stream is in on-demand mode.
        let at = if row.on_demand { 0 } else { changes.len() };
        let warm = self.warm_throughput_mibps.unwrap_or(0);
        if self.warm_throughput_mibps != old.warm_throughput_mibps && warm != row.warm_mib_per_s {
            changes.insert(
                at,
                (
                    "UpdateStreamWarmThroughput",
                    json!({"StreamARN": arn, "WarmThroughputMiBps": warm}),
                ),
            );
        }
        let strategy = self
            .record_distribution_strategy
            .as_deref()
            .unwrap_or(DISTRIBUTION_STRATEGY_DEFAULT);
        let current = if row.distribution.is_empty() {
            DISTRIBUTION_STRATEGY_DEFAULT
        } else {
            &row.distribution
        };
        if self.record_distribution_strategy != old.record_distribution_strategy
            && strategy != current
        {
            changes.insert(
                at,
                (
                    "UpdateStreamRecordDistributionStrategy",
                    json!({"StreamARN": arn, "RecordDistributionStrategy": strategy}),
                ),
            );
        }
        if self.max_record_size_kib != old.max_record_size_kib {
            let size = self.max_record_size_kib.unwrap_or(MAX_RECORD_SIZE_KIB_MIN);
            changes.push((
                "UpdateMaxRecordSize",
                json!({"StreamARN": arn, "MaxRecordSizeInKiB": size}),
            ));
        }
        changes
    }

    /// The requests for the properties that `CreateStream` lacks. A property that the template did not change retains
    /// its value.
    fn setting_changes(
        &self,
        arn: &str,
        row: &StreamRow,
        old: &Self,
    ) -> Vec<(&'static str, Value)> {
        let mut changes = Vec::new();
        if self.stream_encryption != old.stream_encryption {
            let input = |kind: &str, key: &str| json!({"StreamARN": arn, "EncryptionType": kind, "KeyId": key});
            match &self.stream_encryption {
                Some(new) => changes.push((
                    "StartStreamEncryption",
                    input(&new.encryption_type, &new.key_id),
                )),
                None if row.encryption_key.is_empty() => {}
                None => changes.push(("StopStreamEncryption", input("KMS", &row.encryption_key))),
            }
        }
        if self.desired_shard_level_metrics != old.desired_shard_level_metrics {
            let input = |metrics: Value| json!({"StreamARN": arn, "ShardLevelMetrics": metrics});
            if !row.shard_metrics.is_empty() {
                changes.push(("DisableEnhancedMonitoring", input(json!(["ALL"]))));
            }
            if !self.desired_shard_level_metrics.is_empty() {
                changes.push((
                    "EnableEnhancedMonitoring",
                    input(json!(self.desired_shard_level_metrics)),
                ));
            }
        }
        // Change the retention period last, because a rollback cannot restore the records that a shorter period
        // expires.
        if self.retention_period_hours != old.retention_period_hours {
            let hours = self
                .retention_period_hours
                .unwrap_or(STREAM_RETENTION_HOURS_MIN);
            let input = json!({"StreamARN": arn, "RetentionPeriodHours": hours});
            match hours.cmp(&row.retention_hours) {
                Ordering::Greater => changes.push(("IncreaseStreamRetentionPeriod", input)),
                Ordering::Less => changes.push(("DecreaseStreamRetentionPeriod", input)),
                Ordering::Equal => {}
            }
        }
        changes
    }
}

async fn apply_changes(
    cx: &StackContext<'_>,
    name: &str,
    changes: Vec<(&'static str, Value)>,
) -> Result<(), Failure> {
    for (action, input) in changes {
        cx.call(&API, action, input).await?;
        wait_until_stable(cx, name).await?;
    }
    Ok(())
}

/// Scales in steps, because one request can at most double or halve the shards.
async fn scale(cx: &StackContext<'_>, name: &str, target: usize) -> Result<(), Failure> {
    if !(1..=SHARD_COUNT_MAX as usize).contains(&target) {
        return Err(invalid(format!(
            "ShardCount must be between 1 and {SHARD_COUNT_MAX}."
        )));
    }
    loop {
        let current = wait_until_stable(cx, name).await?.open_shards().len();
        let step = target.clamp(current.div_ceil(2), current * 2);
        if step == current {
            return Ok(());
        }
        let input =
            json!({"StreamName": name, "TargetShardCount": step, "ScalingType": "UNIFORM_SCALING"});
        cx.call(&API, "UpdateShardCount", input).await?;
    }
}

impl ResourceType for Stream {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        attributes: &["Arn"],
        ..Schema::new("AWS::Kinesis::Stream")
    };

    fn check(&self, findings: &mut Findings) {
        if self.mode() == Mode::OnDemand && self.shard_count.is_some() {
            findings.errors.push(
                "property ShardCount cannot be used with the StreamMode ON_DEMAND".to_owned(),
            );
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = self.physical(cx);
        let stream = cx
            .host
            .broker()
            .streams()
            .find(cx.account, cx.region, &physical.id)
            .await?;
        Ok(stream.map(|_| physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let physical = self.physical(cx);
        let input = json!({
            "StreamName": physical.id,
            "MaxRecordSizeInKiB": self.max_record_size_kib,
            "RecordDistributionStrategy": self.record_distribution_strategy,
            "ShardCount": self.shard_count,
            "StreamModeDetails": {"StreamMode": self.mode()},
            "Tags": self.tags.map(),
            "WarmThroughputMiBps": self.warm_throughput_mibps,
        });
        cx.call(&API, "CreateStream", input).await?;
        Ok(physical)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let (name, arn) = (physical.id.as_str(), physical.attribute("Arn"));
        let stream = wait_until_stable(cx, name).await?;
        if let Some(old) = old {
            apply_changes(cx, name, self.capacity_changes(arn, &stream.row, old)).await?;
            if let Some(target) = self
                .shard_count
                .filter(|_| self.shard_count != old.shard_count)
            {
                scale(cx, name, target).await?;
            }
            cx.update_tags(arn, &old.tags, &self.tags).await?;
        }
        let changes = self.setting_changes(arn, &stream.row, old.unwrap_or(&Self::default()));
        apply_changes(cx, name, changes).await
    }

    async fn retention(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> Result<Option<Retention>, Failure> {
        let hours = wait_until_stable(cx, &physical.id)
            .await?
            .row
            .retention_hours;
        Ok(Some(("RetentionPeriodHours".into(), hours.into())))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        wait_until_stable(cx, &physical.id).await?;
        cx.call(&API, "DeleteStream", json!({"StreamName": physical.id}))
            .await?;
        wait_until_stable(cx, &physical.id).await.map(drop)
    }
}
