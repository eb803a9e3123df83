//! The actions that change pipes.

use levada_broker::Document as _;
use levada_host::delivery::Source;
use levada_host::{Failure, random, tags};
use levada_types::Timestamp;

use super::call::{Call, invalid};
use super::read::states;
use super::settings::{merge_update, remove_empty};
use crate::limits::PIPES_MAX;
use crate::model::PipeRow;
use crate::pipe::Pipe;
use crate::shapes::{
    self, CreatePipeRequest, DeletePipeResponse as Changed, ErrorKind,
    KinesisStreamStartPosition as Start, PipeState, RequestedPipeState,
    RequestedPipeStateDescribeResponse, UpdatePipeRequest,
};

/// Builds the response to a change. As on AWS, it reports a transitional state, although the change is complete.
fn change_response(row: PipeRow, transition: PipeState) -> Changed {
    Changed {
        desired_state: Some(states(&row).0),
        current_state: Some(transition),
        creation_time: Some(Timestamp::from_millis(row.created_ms)),
        last_modified_time: Some(Timestamp::from_millis(row.modified_ms)),
        arn: Some(row.arn),
        name: Some(row.settings.name),
    }
}

/// Advances the modification time, by which workers detect an update.
fn touch(call: Call<'_>, row: &mut PipeRow) {
    row.modified_ms = call.host.now_ms().max(row.modified_ms + 1);
}

/// Validates a new version, and checks that the caller may connect its source to its destinations.
async fn check(call: Call<'_>, row: &mut PipeRow) -> Result<(), Failure> {
    remove_empty(&mut row.settings);
    Pipe::new(call.host, row.clone()).map_err(invalid)?;
    call.host
        .authorize_source(call.caller, &row.route(&row.settings.source))
        .await?;
    for arn in row.destinations() {
        let route = row.route(arn);
        call.host.authorize_route(call.caller, &route).await?;
        call.host
            .resolve_target(&route)
            .ok_or_else(|| invalid(format!("{arn} is not a valid target.")))?;
    }
    Ok(())
}

pub(super) async fn create(
    call: Call<'_>,
    mut settings: CreatePipeRequest,
) -> Result<Changed, Failure> {
    let (name, new_tags, now_ms, broker) = (
        settings.name.clone(),
        settings.tags.take().unwrap_or_default(),
        call.host.now_ms(),
        call.host.broker(),
    );
    call.caller.set_request_tags(tags::added(&new_tags));
    call.host.access.permit_new(
        call.caller,
        "pipes:CreatePipe",
        &call.arn(&name),
        "pipes:TagResource",
    )?;
    settings
        .desired_state
        .get_or_insert(RequestedPipeState::Running);
    let mut row = PipeRow {
        arn: call.arn(&name),
        uuid: random::uuid().text().to_string(),
        settings,
        tags: new_tags,
        created_ms: now_ms,
        modified_ms: now_ms,
        ..PipeRow::default()
    };
    check(call, &mut row).await?;
    if let Source::Stream(stream) = row.clone().source(call.host).map_err(invalid)? {
        let parameters = row.stream_parameters().cloned().unwrap_or_default();
        row.stream = Some(stream.row.stream);
        for shard in stream.shards() {
            // Without a starting timestamp, `ends.since` is the end of the shard.
            let ends = broker
                .streams()
                .shard_ends(shard, parameters.starting_position_timestamp)
                .await?;
            row.starts.insert(
                shard.number,
                if parameters.starting_position == Some(Start::TrimHorizon) {
                    ends.horizon
                } else {
                    ends.since
                },
            );
        }
    }
    call.change(&name, &|stored| match stored.replace(row.clone()) {
        Some(_) => Err(ErrorKind::Conflict.error(format!("Pipe {name} already exists."))),
        None if broker.catalog().has_at_least_values(
            PipeRow::KIND,
            &call.row_name(""),
            PIPES_MAX,
        ) =>
        {
            Err(ErrorKind::ServiceQuotaExceeded.error(format!(
                "An account can have at most {PIPES_MAX} pipes in a region."
            )))
        }
        None => Ok(()),
    })
    .await?;
    Ok(change_response(row, PipeState::Creating))
}

pub(super) async fn update(call: Call<'_>, input: UpdatePipeRequest) -> Result<Changed, Failure> {
    let old = call.load(&input.name)?;
    let mut new = PipeRow {
        settings: merge_update(call.host, old.settings.clone(), input)?,
        ..old.clone()
    };
    check(call, &mut new).await?;
    let row = call
        .modify(&old.settings.name, &|row| {
            if row.settings != old.settings {
                return Err(ErrorKind::Conflict
                    .error("The pipe was changed concurrently. Retry the request."));
            }
            row.settings = new.settings.clone();
            touch(call, row);
            Ok(())
        })
        .await?;
    Ok(change_response(row, PipeState::Updating))
}

pub(super) async fn set_state(
    call: Call<'_>,
    name: &str,
    state: RequestedPipeState,
) -> Result<Changed, Failure> {
    let row = call
        .modify(name, &|row| {
            if row.settings.desired_state.replace(state) != Some(state) {
                touch(call, row);
            }
            Ok(())
        })
        .await?;
    let transition = if row.is_running() {
        PipeState::Starting
    } else {
        PipeState::Stopping
    };
    Ok(change_response(row, transition))
}

pub(super) async fn delete(call: Call<'_>, name: &str) -> Result<Changed, Failure> {
    let row = call.load(name)?;
    call.change(name, &|stored| {
        stored.take_if(|stored| stored.uuid == row.uuid);
        Ok(())
    })
    .await?;
    call.host.broker().checkpoints().remove(&row.uuid).await?;
    Ok(Changed {
        desired_state: Some(RequestedPipeStateDescribeResponse::Deleted),
        ..change_response(row, PipeState::Deleting)
    })
}

pub(super) async fn tag(
    call: Call<'_>,
    input: shapes::TagResourceRequest,
) -> Result<shapes::TagResourceResponse, Failure> {
    call.caller.set_request_tags(tags::added(&input.tags));
    call.modify(call.name_from_arn(&input.resource_arn)?, &|row| {
        tags::merge(&mut row.tags, &input.tags, "pipe").map_err(invalid)
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn untag(
    call: Call<'_>,
    input: shapes::UntagResourceRequest,
) -> Result<shapes::UntagResourceResponse, Failure> {
    call.caller.set_request_tags(tags::removed(&input.tag_keys));
    call.modify(call.name_from_arn(&input.resource_arn)?, &|row| {
        row.tags.retain(|key, _| !input.tag_keys.contains(key));
        Ok(())
    })
    .await?;
    Ok(Default::default())
}
