//! The actions that describe pipes.

use levada_host::{Failure, Host, pagination};
use levada_shapes::Convert as _;
use levada_types::Timestamp;

use super::call::Call;
use super::settings::settings_for_describe;
use crate::model::PipeRow;
use crate::shapes::{self, PipeState, RequestedPipeStateDescribeResponse as DesiredState};

const PAGE_ITEMS_DEFAULT: u32 = 100;

/// Returns a pipe's desired and current states. They always agree, because workers read the catalog before each batch.
pub(super) fn states(row: &PipeRow) -> (DesiredState, PipeState) {
    if row.is_running() {
        (DesiredState::Running, PipeState::Running)
    } else {
        (DesiredState::Stopped, PipeState::Stopped)
    }
}

fn state_reason(host: &Host, row: &PipeRow) -> String {
    let failure = || {
        row.destinations()
            .into_iter()
            .find_map(|arn| Some(host.deliveries.failure(&row.arn, arn)?.message))
    };
    let error = row
        .source_error(host)
        .or_else(failure)
        .filter(|_| row.is_running());
    error.map_or_else(
        || "USER_INITIATED".to_owned(),
        |error| format!("PROBLEM: {error}"),
    )
}

pub(super) fn describe(
    call: Call<'_>,
    name: &str,
) -> Result<shapes::DescribePipeResponse, Failure> {
    let row = call.load(name)?;
    let ((desired, current), settings) = (states(&row), settings_for_describe(&row));
    Ok(shapes::DescribePipeResponse {
        desired_state: Some(desired),
        current_state: Some(current),
        state_reason: Some(state_reason(call.host, &row)),
        creation_time: Some(Timestamp::from_millis(row.created_ms)),
        last_modified_time: Some(Timestamp::from_millis(row.modified_ms)),
        arn: Some(row.arn),
        tags: Some(row.tags),
        ..settings.convert()
    })
}

pub(super) fn list(
    call: Call<'_>,
    input: &shapes::ListPipesRequest,
) -> Result<shapes::ListPipesResponse, Failure> {
    call.host
        .access
        .permit_account(call.caller, "pipes:ListPipes")?;
    let catalog = call.host.broker().catalog();
    let rows = catalog.documents_after::<PipeRow>(&call.row_name(""), input.next_token.as_deref());
    let rows = rows.map(|(_, row)| row).filter(|row| {
        row.settings
            .name
            .starts_with(input.name_prefix.as_deref().unwrap_or_default())
            && row
                .settings
                .source
                .starts_with(input.source_prefix.as_deref().unwrap_or_default())
            && row
                .settings
                .target
                .starts_with(input.target_prefix.as_deref().unwrap_or_default())
            && input
                .desired_state
                .is_none_or(|state| Some(state) == row.settings.desired_state)
            && input
                .current_state
                .is_none_or(|state| state == states(row).1)
    });
    let (page, next_token) = pagination::take(
        rows,
        input.limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize,
        |row| row.settings.name.clone(),
    );
    let summary = |row: PipeRow| shapes::Pipe {
        desired_state: row.settings.desired_state,
        current_state: Some(states(&row).1),
        state_reason: Some(state_reason(call.host, &row)),
        creation_time: Some(Timestamp::from_millis(row.created_ms)),
        last_modified_time: Some(Timestamp::from_millis(row.modified_ms)),
        arn: Some(row.arn),
        name: Some(row.settings.name),
        source: Some(row.settings.source),
        target: Some(row.settings.target),
        enrichment: row.settings.enrichment,
    };
    Ok(shapes::ListPipesResponse {
        pipes: Some(page.into_iter().map(summary).collect()),
        next_token,
    })
}

pub(super) fn tags(
    call: Call<'_>,
    arn: &str,
) -> Result<shapes::ListTagsForResourceResponse, Failure> {
    Ok(shapes::ListTagsForResourceResponse {
        tags: Some(call.load(call.name_from_arn(arn)?)?.tags),
    })
}
