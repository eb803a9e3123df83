//! The actions on schedule groups and their tags.

use levada_broker::Document as _;
use levada_engine::proto::BlobWrite;
use levada_host::tags::{self, Tags};
use levada_host::{Failure, pagination};
use levada_types::Timestamp;
use levada_wire::AwsError;

use super::call::{Call, PAGE_ITEMS_DEFAULT, invalid};
use crate::failures::index_key;
use crate::limits::GROUPS_MAX;
use crate::model::{DEFAULT_GROUP, Group, GroupKey};
use crate::shapes::{self, Action, ErrorKind, ScheduleGroupState, ScheduleGroupSummary, Tag};

type Edit<'a, T> = &'a (dyn Fn(T) -> Result<T, AwsError> + Sync);

async fn update_row(
    call: Call<'_>,
    key: GroupKey<'_>,
    edit: Edit<'_, Option<Group>>,
) -> Result<(), Failure> {
    let changed = call
        .broker
        .catalog()
        .change_document(key.row_name(), |row| {
            Ok((edit(key.stored_or_default(row))?, ()))
        });
    changed.await.map_err(|error| {
        Failure::from_document_error(error, |message| {
            ErrorKind::ServiceQuotaExceeded.error(message)
        })
    })
}

async fn modify(call: Call<'_>, key: GroupKey<'_>, edit: Edit<'_, Group>) -> Result<(), Failure> {
    update_row(call, key, &|group| {
        edit(group.ok_or_else(|| key.not_found())?).map(Some)
    })
    .await
}

fn pairs(list: &[Tag]) -> impl Iterator<Item = (&String, &String)> {
    list.iter().map(|tag| (&tag.key, &tag.value))
}

fn merge_tags(mut all: Tags, new: &[Tag]) -> Result<Tags, AwsError> {
    tags::merge(&mut all, pairs(new), "schedule group")
        .map_err(|error| ErrorKind::Validation.error(error.to_string()))?;
    Ok(all)
}

pub(super) async fn create(
    call: Call<'_>,
    input: shapes::CreateScheduleGroupInput,
) -> Result<shapes::CreateScheduleGroupOutput, Failure> {
    let new_tags = input.tags.unwrap_or_default();
    call.caller.set_request_tags(tags::added(pairs(&new_tags)));
    let key = call.authorize(Some(&input.name), None)?;
    call.host
        .access
        .permit_tag_on_create(call.caller, "scheduler:TagResource", &key.arn())?;
    update_row(call, key, &|group| match group {
        Some(group) if group.client_token.is_some() && group.client_token == input.client_token => {
            Ok(Some(group))
        }
        Some(_) => {
            Err(ErrorKind::Conflict.error(format!("Schedule group {} already exists.", key.name)))
        }
        None if call
            .broker
            .catalog()
            .values(Group::KIND, &call.key("").row_name(), None, GROUPS_MAX)
            .len()
            >= GROUPS_MAX =>
        {
            Err(ErrorKind::ServiceQuotaExceeded.error(format!(
                "An account can have at most {GROUPS_MAX} schedule groups in a region."
            )))
        }
        None => Ok(Some(Group {
            name: input.name.clone(),
            created_ms: call.host.now_ms(),
            client_token: input.client_token.clone(),
            tags: merge_tags(Tags::new(), &new_tags)?,
            is_deleting: false,
        })),
    })
    .await?;
    Ok(shapes::CreateScheduleGroupOutput {
        schedule_group_arn: key.arn(),
    })
}

/// If the request fails midway, the group remains `DELETING` and its schedules do not fire. Repeating the request completes it.
pub(super) async fn delete(
    call: Call<'_>,
    input: shapes::DeleteScheduleGroupInput,
) -> Result<shapes::DeleteScheduleGroupOutput, Failure> {
    let key = call.authorize(Some(&input.name), None)?;
    Call {
        action: Action::DeleteSchedule,
        ..call
    }
    .authorize(Some(key.name), Some("*"))?;
    if key.name == DEFAULT_GROUP {
        return Err(invalid("The default schedule group cannot be deleted."));
    }
    modify(call, key, &|group| {
        Ok(Group {
            is_deleting: true,
            ..group
        })
    })
    .await?;
    for store in key.timers(call.broker).stores() {
        call.broker
            .blobs()
            .write(
                &store,
                Vec::new(),
                vec![
                    BlobWrite::delete_prefix(key.timer_key("")),
                    BlobWrite::delete_prefix(index_key(&key.timer_key(""))),
                ],
                None,
            )
            .await?;
    }
    update_row(call, key, &|group| {
        Ok(group.filter(|group| !group.is_deleting))
    })
    .await?;
    Ok(Default::default())
}

fn summary(call: Call<'_>, group: Group) -> ScheduleGroupSummary {
    let created = Some(Timestamp::from_millis(group.created_ms));
    ScheduleGroupSummary {
        arn: Some(call.key(&group.name).arn()),
        name: Some(group.name),
        state: Some(if group.is_deleting {
            ScheduleGroupState::Deleting
        } else {
            ScheduleGroupState::Active
        }),
        creation_date: created,
        last_modification_date: created,
    }
}

pub(super) fn get(
    call: Call<'_>,
    input: shapes::GetScheduleGroupInput,
) -> Result<ScheduleGroupSummary, Failure> {
    let key = call.authorize(Some(&input.name), None)?;
    Ok(summary(
        call,
        key.find(call.broker)?.ok_or_else(|| key.not_found())?,
    ))
}

pub(super) fn list(
    call: Call<'_>,
    input: shapes::ListScheduleGroupsInput,
) -> Result<shapes::ListScheduleGroupsOutput, Failure> {
    let key = call.authorize(Some("*"), None)?;
    let mut groups = Group::all(call.broker, key.account, key.region);
    groups.retain(|group| {
        group
            .name
            .starts_with(input.name_prefix.as_deref().unwrap_or_default())
            && Some(&group.name) > input.next_token.as_ref()
    });
    let next_token = pagination::truncate(
        &mut groups,
        input.max_results.unwrap_or(PAGE_ITEMS_DEFAULT) as usize,
        |group| group.name.clone(),
    );
    Ok(shapes::ListScheduleGroupsOutput {
        next_token,
        schedule_groups: groups
            .into_iter()
            .map(|group| summary(call, group))
            .collect(),
    })
}

fn group_for_tagging<'a>(call: Call<'a>, arn: &'a str) -> Result<GroupKey<'a>, Failure> {
    let name = arn.strip_prefix(&call.key("").arn()).ok_or_else(|| {
        ErrorKind::ResourceNotFound.error(format!(
            "{arn} is not a schedule group in this account and region."
        ))
    })?;
    call.authorize(Some(name), None)
}

pub(super) fn list_tags(
    call: Call<'_>,
    input: shapes::ListTagsForResourceInput,
) -> Result<shapes::ListTagsForResourceOutput, Failure> {
    let key = group_for_tagging(call, &input.resource_arn)?;
    let group = key.find(call.broker)?.ok_or_else(|| key.not_found())?;
    Ok(shapes::ListTagsForResourceOutput {
        tags: Some(
            group
                .tags
                .into_iter()
                .map(|(key, value)| Tag { key, value })
                .collect(),
        ),
    })
}

pub(super) async fn tag(
    call: Call<'_>,
    input: shapes::TagResourceInput,
) -> Result<shapes::TagResourceOutput, Failure> {
    call.caller
        .set_request_tags(tags::added(pairs(&input.tags)));
    modify(
        call,
        group_for_tagging(call, &input.resource_arn)?,
        &|group| {
            Ok(Group {
                tags: merge_tags(group.tags, &input.tags)?,
                ..group
            })
        },
    )
    .await?;
    Ok(Default::default())
}

pub(super) async fn untag(
    call: Call<'_>,
    input: shapes::UntagResourceInput,
) -> Result<shapes::UntagResourceOutput, Failure> {
    call.caller.set_request_tags(tags::removed(&input.tag_keys));
    modify(
        call,
        group_for_tagging(call, &input.resource_arn)?,
        &|mut group| {
            group.tags.retain(|key, _| !input.tag_keys.contains(key));
            Ok(group)
        },
    )
    .await?;
    Ok(Default::default())
}
