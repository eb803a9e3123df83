//! The actions on API destinations.

use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::AwsError;

use super::call::Call;
use super::rows;
use crate::api_destinations::model::{Connection, Destination};
use crate::api_destinations::request::Request;
use crate::shapes::{
    self, ApiDestinationState, CreateApiDestinationRequest, CreateApiDestinationResponse,
    CreateConnectionRequest, DescribeApiDestinationResponse, ErrorKind,
};

fn validate(call: Call<'_>, settings: &CreateApiDestinationRequest) -> Result<(), AwsError> {
    Request::new(settings.http_method.name(), &settings.invocation_endpoint)
        .map_err(|error| ErrorKind::Validation.error(error.message))?;
    // The endpoint receives the connection's secrets, so the action must also be allowed on the connection.
    let name = settings
        .connection_arn
        .split('/')
        .nth(1)
        .unwrap_or_default();
    let own = rows::authorize::<CreateConnectionRequest>(call, name)?;
    let connection = Connection::find(call.broker(), &settings.connection_arn)
        .filter(|row| row.arn.starts_with(&own));
    connection
        .map(drop)
        .ok_or_else(|| rows::not_found::<CreateConnectionRequest>(name))
}

fn state(call: Call<'_>, row: &Destination) -> Option<ApiDestinationState> {
    Some(
        row.connection(call.broker())
            .map_or(ApiDestinationState::Inactive, |_| {
                ApiDestinationState::Active
            }),
    )
}

fn response(call: Call<'_>, row: Destination) -> CreateApiDestinationResponse {
    CreateApiDestinationResponse {
        api_destination_state: state(call, &row),
        creation_time: row.created(),
        last_modified_time: row.modified(),
        api_destination_arn: Some(row.arn),
    }
}

fn description(call: Call<'_>, row: Destination) -> DescribeApiDestinationResponse {
    DescribeApiDestinationResponse {
        api_destination_state: state(call, &row),
        creation_time: row.created(),
        last_modified_time: row.modified(),
        invocation_rate_limit_per_second: Some(row.rate()),
        api_destination_arn: Some(row.arn),
        name: Some(row.settings.name),
        description: row.settings.description,
        connection_arn: Some(row.settings.connection_arn),
        invocation_endpoint: Some(row.settings.invocation_endpoint),
        http_method: Some(row.settings.http_method),
    }
}

pub(super) async fn create(
    call: Call<'_>,
    input: &CreateApiDestinationRequest,
) -> Result<CreateApiDestinationResponse, Failure> {
    Ok(response(
        call,
        rows::create(call, input.clone(), &|settings| validate(call, settings)).await?,
    ))
}

pub(super) async fn update(
    call: Call<'_>,
    input: &shapes::UpdateApiDestinationRequest,
) -> Result<CreateApiDestinationResponse, Failure> {
    let edit = |settings: &mut CreateApiDestinationRequest| {
        input.merge_into(settings);
        validate(call, settings)
    };
    Ok(response(
        call,
        rows::update(call, &input.name, &edit).await?,
    ))
}

pub(super) async fn delete(
    call: Call<'_>,
    input: &shapes::DeleteApiDestinationRequest,
) -> Result<shapes::DeleteApiDestinationResponse, Failure> {
    rows::delete::<CreateApiDestinationRequest>(call, &input.name)
        .await
        .map(|_| Default::default())
}

pub(super) async fn describe(
    call: Call<'_>,
    input: &shapes::DescribeApiDestinationRequest,
) -> Result<DescribeApiDestinationResponse, Failure> {
    Ok(description(call, rows::read(call, &input.name)?))
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListApiDestinationsRequest,
) -> Result<shapes::ListApiDestinationsResponse, Failure> {
    let page = (
        input.name_prefix.as_deref(),
        input.next_token.as_deref(),
        input.limit,
    );
    let (rows, next_token) = rows::list(call, page, |row: &Destination| {
        input
            .connection_arn
            .as_ref()
            .is_none_or(|arn| *arn == row.settings.connection_arn)
    })?;
    Ok(shapes::ListApiDestinationsResponse {
        api_destinations: Some(
            rows.into_iter()
                .map(|row| description(call, row).convert())
                .collect(),
        ),
        next_token,
    })
}
