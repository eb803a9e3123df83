//! Creates, configures, lists and deletes log groups.

use std::time::Duration;

use futures::future::join_all;
use levada_host::encryption::KeyOperation;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Failure, tags};
use tokio::time::timeout;
use tracing::warn;

use super::call::{Call, Paging, already_exists, conflict, invalid, limit_exceeded};
use crate::limits::{GROUPS_MAX, RETENTION_DAYS};
use crate::model::{Group, SHARDS, Settings, stream_region};
use crate::shapes::{
    Action, CreateLogGroupRequest, DescribeLogGroupsRequest, DescribeLogGroupsResponse, ErrorKind,
    LogGroup, PutLogGroupDeletionProtectionRequest,
};
use crate::store::streams;

/// How long one attempt to create a group waits for the removal of a deleted group with the same name.
const DELETION_WAIT: Duration = Duration::from_millis(250);
/// `storedBytes` is omitted if the group's partition does not respond within this time.
const SIZE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn create(call: Call<'_>, input: CreateLogGroupRequest) -> Result<(), Failure> {
    let name = &input.log_group_name;
    let settings = Settings {
        kms_key: input.kms_key_id.filter(|key| !key.is_empty()),
        class: input.log_group_class.unwrap_or_default(),
        is_protected: input.deletion_protection_enabled.unwrap_or_default(),
        tags: input.tags.unwrap_or_default(),
        ..Settings::default()
    };
    call.caller.set_request_tags(tags::added(&settings.tags));
    call.authorize(name, None, None)?;
    if !settings.tags.is_empty() {
        let authorize = |action| Call { action, ..call }.authorize(name, None, None);
        authorize(Action::TagResource)
            .or_else(|denied| authorize(Action::TagLogGroup).map_err(|_| denied))?;
    }
    check_new_key(call, name, settings.kms_key.as_deref())?;
    if insert(call, name, &settings).await? {
        Ok(())
    } else {
        Err(already_exists("log group"))
    }
}

/// Creates a group for an authorized caller. Returns false if it already exists.
pub(super) async fn insert(
    call: Call<'_>,
    name: &str,
    settings: &Settings,
) -> Result<bool, Failure> {
    let (broker, account) = (call.broker, call.caller.account);
    let region = stream_region(&call.caller.region)
        .ok_or_else(|| invalid("The region name is too long."))?;
    let row = Group::new_row(account, &region, name, settings);
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        if call.find(name)?.is_some() {
            return Ok(false);
        }
        if broker
            .streams()
            .find_local(account, &region, &row.name)
            .is_some()
        {
            tokio::time::sleep(DELETION_WAIT).await;
            continue;
        }
        if broker.streams().counts(account, &region).provisioned >= GROUPS_MAX {
            return Err(limit_exceeded(format!(
                "An account can have at most {GROUPS_MAX} log groups in a region."
            )));
        }
        let created = broker.streams().create(row.clone(), SHARDS).await?;
        broker.catch_up_catalog().await?;
        if created.is_ok() {
            return Ok(true);
        }
    }
    Err(conflict())
}

pub(super) async fn delete(call: Call<'_>, name: &str) -> Result<(), Failure> {
    let mut group = call.group(name, None)?;
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        if group.settings.is_protected {
            return Err(ErrorKind::Validation.error("Cannot delete a log group with deletion protection. Disable deletion protection first.").into());
        }
        if call.broker.streams().delete(&group.stream).await?.is_ok() {
            if let Err(error) = streams::remove_all(call.broker, &group).await {
                warn!(group = group.arn(), %error, "failed to remove the log streams of a deleted group");
            }
            return Ok(());
        }
        group = call.reload(&group).await?;
    }
    Err(conflict())
}

pub(super) async fn set_retention(
    call: Call<'_>,
    name: &str,
    days: Option<i64>,
) -> Result<(), Failure> {
    let valid = RETENTION_DAYS
        .into_iter()
        .find(|valid| Some(i64::from(*valid)) == days);
    if days.is_some() && valid.is_none() {
        return Err(invalid(format!(
            "Invalid retention value. Valid values are: {RETENTION_DAYS:?}"
        )));
    }
    call.update(call.group(name, None)?, &|settings| {
        settings.retention_days = valid;
        Ok(())
    })
    .await
}

pub(super) async fn set_protection(
    call: Call<'_>,
    input: PutLogGroupDeletionProtectionRequest,
) -> Result<(), Failure> {
    call.update(
        call.group(&input.log_group_identifier, None)?,
        &|settings| {
            settings.is_protected = input.deletion_protection_enabled;
            Ok(())
        },
    )
    .await
}

pub(super) async fn set_key(
    call: Call<'_>,
    name: &str,
    key: Option<String>,
) -> Result<(), Failure> {
    let group = call.group(name, None)?;
    check_new_key(call, name, key.as_deref())?;
    call.update(group, &|settings| {
        if let Some(current) = settings.kms_key.as_deref()
            && key.as_deref() != Some(current)
        {
            call.check_key_change(name, current)?;
        }
        settings.kms_key.clone_from(&key);
        Ok(())
    })
    .await
}

fn check_new_key(call: Call<'_>, group: &str, key: Option<&str>) -> Result<(), Failure> {
    call.check_key(group, key, &[KeyOperation::GenerateDataKey])
}

pub(super) async fn describe(
    call: Call<'_>,
    input: DescribeLogGroupsRequest,
) -> Result<DescribeLogGroupsResponse, Failure> {
    call.authorize("", Some(""), None)?;
    let (prefix, pattern) = (
        input.log_group_name_prefix.as_deref(),
        input.log_group_name_pattern.as_deref(),
    );
    if prefix.is_some() && pattern.is_some() {
        return Err(invalid(
            "LogGroup name prefix and LogGroup name pattern are mutually exclusive parameters.",
        ));
    }
    let is_selected = |group: &Group| {
        let is_listed =
            |list: &Vec<String>| list.contains(&group.name) || list.contains(&group.arn());
        group.name.contains(pattern.unwrap_or_default())
            && input
                .log_group_class
                .is_none_or(|class| class == group.settings.class)
            && input.log_group_identifiers.as_ref().is_none_or(is_listed)
    };
    let paging = Paging::new(input.next_token.as_deref(), input.limit)?;
    let owner = (call.caller.account, &call.caller.region);
    let mut groups = Group::list(
        call.broker,
        owner,
        (prefix.unwrap_or_default(), paging.after.as_deref()),
        paging.limit + 1,
        &is_selected,
    )?;
    let next_token = paging.truncate(&mut groups, |group| group.name.clone());
    let described = groups
        .into_iter()
        .map(|group| description(call, group, pattern.is_none()));
    Ok(DescribeLogGroupsResponse {
        log_groups: Some(join_all(described).await),
        next_token,
    })
}

async fn description(call: Call<'_>, group: Group, is_detailed: bool) -> LogGroup {
    let summary = LogGroup {
        arn: Some(format!("{}:*", group.arn())),
        log_group_arn: Some(group.arn()),
        log_group_name: Some(group.name.clone()),
        log_group_class: Some(group.settings.class),
        creation_time: Some(group.stream.row.created_at),
        metric_filter_count: group.settings.metric_filters.len().try_into().ok(),
        ..LogGroup::default()
    };
    if !is_detailed {
        return summary;
    }
    let ends = timeout(
        SIZE_TIMEOUT,
        call.broker.streams().shard_ends(group.event_shard(), None),
    )
    .await;
    LogGroup {
        // An estimate, from the average size of all records that were ever stored.
        stored_bytes: ends.ok().and_then(Result::ok).map(|ends| {
            ends.bytes_written / (ends.next.max(2) - 1) * ends.next.saturating_sub(ends.horizon)
        }),
        retention_in_days: group.settings.retention_days.map(i64::from),
        deletion_protection_enabled: Some(group.settings.is_protected),
        kms_key_id: group
            .settings
            .kms_key
            .filter(|_| call.host.encryption().may_report_enabled()),
        ..summary
    }
}
