//! Tags, backup settings and time to live. They are stored in the table's row and returned, but no backups are taken.
//! The `expiry` module deletes expired items.

use std::collections::BTreeMap;

use levada_broker::Table;
use levada_host::Failure;
use levada_host::protection::Protection;
use levada_types::Timestamp;

use super::context::Context;
use super::create_table::put_tags;
use super::reserved::is_reserved;
use crate::codec::{
    ContinuousBackupsDescription, ContinuousBackupsResponse, DescribeContinuousBackupsRequest,
    DescribeTimeToLiveRequest, DescribeTimeToLiveResponse, DynamoDbError, DynamoDbErrorKind, Empty,
    ListTagsOfResourceRequest, ListTagsOfResourceResponse, PointInTimeRecoveryDescription, Switch,
    Tag, TagResourceRequest, TimeToLiveDescription, TimeToLiveSpecification, UntagResourceRequest,
    UpdateContinuousBackupsRequest, UpdateTimeToLiveRequest, UpdateTimeToLiveResponse, table_name,
};

/// The recovery period that AWS sets if a request gives none.
const RECOVERY_DAYS_DEFAULT: u32 = 35;

pub(super) async fn tag(cx: &Context<'_>, request: TagResourceRequest) -> Result<Empty, Failure> {
    let edit = |table: &Table| {
        let mut row = table.row.clone();
        put_tags(&mut row.tags, request.tags.as_deref())?;
        Ok(row)
    };
    cx.change(request.resource_arn.as_deref(), edit).await?;
    Ok(Empty {})
}

pub(super) async fn untag(
    cx: &Context<'_>,
    request: UntagResourceRequest,
) -> Result<Empty, Failure> {
    let keys = request.tag_keys.unwrap_or_default();
    let edit = |table: &Table| {
        let mut row = table.row.clone();
        row.tags
            .retain(|key, _| is_reserved(key) || !keys.contains(key));
        Ok(row)
    };
    cx.change(request.resource_arn.as_deref(), edit).await?;
    Ok(Empty {})
}

pub(super) async fn list_tags(
    cx: &Context<'_>,
    request: ListTagsOfResourceRequest,
) -> Result<ListTagsOfResourceResponse, Failure> {
    let table = cx.current(request.resource_arn.as_deref()).await?;
    let tags = tags_of_table(&table).into_iter();
    let tags = tags.map(|(key, value)| Tag { key, value });
    Ok(ListTagsOfResourceResponse {
        tags: Some(tags.collect()),
    })
}

/// The table's tags, without the reserved ones.
pub(crate) fn tags_of_table(table: &Table) -> BTreeMap<String, String> {
    let tags = table.row.tags.iter();
    tags.filter(|(key, _)| !is_reserved(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

/// Maps the error for a missing table to the exception that the backup actions use.
fn map_backup_error(failure: Failure, name_or_arn: Option<&str>) -> Failure {
    match failure {
        Failure::DynamoDb(error) if error.kind == DynamoDbErrorKind::ResourceNotFound => {
            let message = format!("Table not found: {}", table_name(name_or_arn));
            DynamoDbError::new(DynamoDbErrorKind::TableNotFound, message).into()
        }
        other => other,
    }
}

pub(super) async fn update_backups(
    cx: &Context<'_>,
    request: UpdateContinuousBackupsRequest,
) -> Result<ContinuousBackupsResponse, Failure> {
    let name_or_arn = request.table_name.as_deref();
    let requested = request
        .point_in_time_recovery_specification
        .clone()
        .unwrap_or_default();
    let edit = |table: &Table| {
        let mut row = table.row.clone();
        row.point_in_time = requested.point_in_time_recovery_enabled == Some(true);
        let days = requested
            .recovery_period_in_days
            .and_then(|days| u32::try_from(days).ok());
        row.recovery_days = match days {
            Some(days) if row.point_in_time => days,
            None if row.point_in_time => RECOVERY_DAYS_DEFAULT,
            _ => 0,
        };
        Ok(row)
    };
    let changed = cx.change(name_or_arn, edit).await;
    let (_, table) = changed.map_err(|failure| map_backup_error(failure, name_or_arn))?;
    Ok(backups_response(cx, &table))
}

pub(super) async fn describe_backups(
    cx: &Context<'_>,
    request: DescribeContinuousBackupsRequest,
) -> Result<ContinuousBackupsResponse, Failure> {
    let name_or_arn = request.table_name.as_deref();
    let table = cx.current(name_or_arn).await;
    let table = table.map_err(|failure| map_backup_error(failure, name_or_arn))?;
    Ok(backups_response(cx, &table))
}

fn backups_response(cx: &Context<'_>, table: &Table) -> ContinuousBackupsResponse {
    let row = &table.row;
    let now = Timestamp::from_millis(cx.host.now_ms());
    let is_on = row.point_in_time && cx.host.accepts(Protection::UnappliedAgainstLoss);
    ContinuousBackupsResponse {
        continuous_backups_description: Some(ContinuousBackupsDescription {
            continuous_backups_status: Switch::Enabled,
            point_in_time_recovery_description: Some(PointInTimeRecoveryDescription {
                point_in_time_recovery_status: Some(to_switch(is_on)),
                recovery_period_in_days: is_on.then_some(row.recovery_days),
                earliest_restorable_date_time: is_on
                    .then(|| Timestamp::from_millis(row.created_at).into()),
                latest_restorable_date_time: is_on.then(|| now.into()),
            }),
        }),
    }
}

fn to_switch(is_on: bool) -> Switch {
    if is_on {
        Switch::Enabled
    } else {
        Switch::Disabled
    }
}

pub(super) async fn update_time_to_live(
    cx: &Context<'_>,
    request: UpdateTimeToLiveRequest,
) -> Result<UpdateTimeToLiveResponse, Failure> {
    let requested = request
        .time_to_live_specification
        .clone()
        .unwrap_or_default();
    let (enabled, attribute) = (
        requested.enabled == Some(true),
        requested.attribute_name.unwrap_or_default(),
    );
    let edit = |table: &Table| {
        let mut row = table.row.clone();
        let has = Some(row.ttl_attribute.as_str()).filter(|has| !has.is_empty());
        check_time_to_live(has, enabled, &attribute)?;
        row.ttl_attribute = if enabled {
            attribute.clone()
        } else {
            String::new()
        };
        Ok(row)
    };
    cx.change(request.table_name.as_deref(), edit).await?;
    Ok(UpdateTimeToLiveResponse {
        time_to_live_specification: Some(TimeToLiveSpecification {
            enabled,
            attribute_name: attribute.clone(),
        }),
    })
}

/// Rejects an update that conflicts with the current time to live settings.
fn check_time_to_live(
    has: Option<&str>,
    requested: bool,
    attribute: &str,
) -> Result<(), DynamoDbError> {
    match (has, requested) {
        (Some(_), true) => Err(DynamoDbError::validation("TimeToLive is already enabled")),
        (None, false) => Err(DynamoDbError::validation("TimeToLive is already disabled")),
        (Some(has), false) if has != attribute => Err(DynamoDbError::validation(format!(
            "TimeToLive is active on a different AttributeName: current AttributeName is {has}"
        ))),
        _ => Ok(()),
    }
}

pub(super) async fn describe_time_to_live(
    cx: &Context<'_>,
    request: DescribeTimeToLiveRequest,
) -> Result<DescribeTimeToLiveResponse, Failure> {
    let table = cx.current(request.table_name.as_deref()).await?;
    let attribute = &table.row.ttl_attribute;
    Ok(DescribeTimeToLiveResponse {
        time_to_live_description: Some(TimeToLiveDescription {
            time_to_live_status: Some(to_switch(!attribute.is_empty())),
            attribute_name: (!attribute.is_empty()).then(|| attribute.clone()),
        }),
    })
}
