//! The actions on connections. No response contains a secret.

use http::{HeaderName, HeaderValue};
use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::AwsError;

use super::call::Call;
use super::rows;
use crate::api_destinations::model::Connection;
use crate::api_destinations::request::{Request, is_reserved};
use crate::api_destinations::resource_types::secret_arn;
use crate::shapes::{
    self, ConnectionAuthorizationType as Type, ConnectionState, CreateConnectionRequest, ErrorKind,
    UpdateConnectionResponse,
};

/// Validates a connection, and removes the credentials of other authorization types.
fn validate(settings: &mut CreateConnectionRequest) -> Result<(), AwsError> {
    let (kind, parameters) = (settings.authorization_type, &mut settings.auth_parameters);
    parameters
        .basic_auth_parameters
        .take_if(|_| kind != Type::Basic);
    parameters
        .api_key_auth_parameters
        .take_if(|_| kind != Type::ApiKey);
    parameters
        .o_auth_parameters
        .take_if(|_| kind != Type::OauthClientCredentials);
    if let Some(oauth) = &mut parameters.o_auth_parameters {
        oauth.http_method.make_ascii_uppercase();
        if oauth.http_method.is_empty() {
            return Err(ErrorKind::Validation.error("OAuthParameters must contain HttpMethod."));
        }
        Request::new(&oauth.http_method, &oauth.authorization_endpoint)
            .map_err(|error| ErrorKind::Validation.error(error.message))?;
    }
    if parameters
        .api_key_auth_parameters
        .as_ref()
        .is_some_and(|key| {
            !HeaderName::try_from(key.api_key_name.trim()).is_ok_and(|name| !is_reserved(&name))
                || HeaderValue::from_bytes(key.api_key_value.as_bytes()).is_err()
        })
    {
        return Err(ErrorKind::Validation.error(
            "ApiKeyName and ApiKeyValue must form a valid HTTP header that is not reserved.",
        ));
    }
    settings.is_authorized().then_some(()).ok_or_else(|| {
        ErrorKind::Validation.error(format!(
            "AuthParameters must contain complete credentials for AuthorizationType {kind}."
        ))
    })
}

fn state(row: &Connection) -> Option<ConnectionState> {
    Some(if row.settings.is_authorized() {
        ConnectionState::Authorized
    } else {
        ConnectionState::Deauthorized
    })
}

fn response(row: Connection) -> UpdateConnectionResponse {
    UpdateConnectionResponse {
        connection_state: state(&row),
        creation_time: row.created(),
        last_modified_time: row.modified(),
        last_authorized_time: row.modified(),
        connection_arn: Some(row.arn),
    }
}

pub(super) async fn create(
    call: Call<'_>,
    input: &CreateConnectionRequest,
) -> Result<UpdateConnectionResponse, Failure> {
    rows::create(call, input.clone(), &validate)
        .await
        .map(response)
}

/// Rejects an update that would send a stored secret to another endpoint.
fn check_redirection(
    retained: &mut shapes::CreateConnectionOAuthRequestParameters,
    new: &shapes::UpdateConnectionOAuthRequestParameters,
) -> Result<(), AwsError> {
    let is_redirected = new
        .authorization_endpoint
        .as_ref()
        .is_some_and(|url| *url != retained.authorization_endpoint);
    let mut values = retained
        .o_auth_http_parameters
        .iter_mut()
        .flat_map(|http| http.values_mut());
    let member = match new
        .client_parameters
        .as_ref()
        .and_then(|client| client.client_secret.as_ref())
    {
        _ if !is_redirected => return Ok(()),
        None => "ClientSecret",
        Some(_) if values.any(|(_, is_secret)| *is_secret == Some(true)) => "OAuthHttpParameters",
        Some(_) => return Ok(()),
    };
    Err(ErrorKind::Validation.error(format!(
        "To change AuthorizationEndpoint, specify {member} again."
    )))
}

/// Rejects credentials of another authorization type, which would be discarded.
fn check_type(
    kind: Type,
    new: &shapes::UpdateConnectionAuthRequestParameters,
) -> Result<(), AwsError> {
    let given = [
        new.basic_auth_parameters.as_ref().map(|_| Type::Basic),
        new.api_key_auth_parameters.as_ref().map(|_| Type::ApiKey),
        new.o_auth_parameters
            .as_ref()
            .map(|_| Type::OauthClientCredentials),
    ];
    match given.iter().flatten().next() {
        Some(other) if !given.contains(&Some(kind)) => Err(ErrorKind::Validation.error(format!(
            "AuthParameters contains credentials for {other}, but AuthorizationType is {kind}."
        ))),
        _ => Ok(()),
    }
}

pub(super) async fn update(
    call: Call<'_>,
    input: &shapes::UpdateConnectionRequest,
) -> Result<UpdateConnectionResponse, Failure> {
    let edit = |settings: &mut CreateConnectionRequest| {
        if let Some(new) = &input.auth_parameters {
            check_type(
                input
                    .authorization_type
                    .unwrap_or(settings.authorization_type),
                new,
            )?;
            // HTTP parameters are replaced as a whole.
            settings
                .auth_parameters
                .invocation_http_parameters
                .take_if(|_| new.invocation_http_parameters.is_some());
            if let Some((old, new)) = settings
                .auth_parameters
                .o_auth_parameters
                .as_mut()
                .zip(new.o_auth_parameters.as_ref())
            {
                old.o_auth_http_parameters
                    .take_if(|_| new.o_auth_http_parameters.is_some());
                check_redirection(old, new)?;
            }
        }
        input.merge_into(settings);
        validate(settings)
    };
    rows::update(call, &input.name, &edit).await.map(response)
}

pub(super) async fn deauthorize(
    call: Call<'_>,
    input: &shapes::DeauthorizeConnectionRequest,
) -> Result<UpdateConnectionResponse, Failure> {
    let edit = |settings: &mut CreateConnectionRequest| {
        settings.auth_parameters = Default::default();
        Ok(())
    };
    rows::update(call, &input.name, &edit).await.map(response)
}

pub(super) async fn delete(
    call: Call<'_>,
    input: &shapes::DeleteConnectionRequest,
) -> Result<UpdateConnectionResponse, Failure> {
    Ok(UpdateConnectionResponse {
        connection_state: Some(ConnectionState::Deleting),
        ..response(rows::delete(call, &input.name).await?)
    })
}

pub(super) async fn describe(
    call: Call<'_>,
    input: &shapes::DescribeConnectionRequest,
) -> Result<shapes::DescribeConnectionResponse, Failure> {
    let row: Connection = rows::read(call, &input.name)?;
    let mut parameters: shapes::ConnectionAuthResponseParameters =
        row.settings.auth_parameters.convert();
    let oauth = parameters
        .o_auth_parameters
        .as_mut()
        .and_then(|oauth| oauth.o_auth_http_parameters.as_mut());
    for (value, is_secret) in oauth
        .into_iter()
        .chain(&mut parameters.invocation_http_parameters)
        .flat_map(|http| http.values_mut())
    {
        value.take_if(|_| *is_secret == Some(true));
    }
    Ok(shapes::DescribeConnectionResponse {
        connection_state: state(&row),
        state_reason: None,
        creation_time: row.created(),
        last_modified_time: row.modified(),
        last_authorized_time: row.modified(),
        secret_arn: Some(secret_arn(&row.arn)),
        connection_arn: Some(row.arn),
        name: Some(row.settings.name),
        description: row.settings.description,
        authorization_type: Some(row.settings.authorization_type),
        auth_parameters: Some(parameters),
    })
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListConnectionsRequest,
) -> Result<shapes::ListConnectionsResponse, Failure> {
    let page = (
        input.name_prefix.as_deref(),
        input.next_token.as_deref(),
        input.limit,
    );
    let (rows, next_token) = rows::list(call, page, |row: &Connection| {
        input.connection_state.is_none() || input.connection_state == state(row)
    })?;
    let summary = |row: Connection| shapes::Connection {
        connection_state: state(&row),
        state_reason: None,
        creation_time: row.created(),
        last_modified_time: row.modified(),
        last_authorized_time: row.modified(),
        connection_arn: Some(row.arn),
        name: Some(row.settings.name),
        authorization_type: Some(row.settings.authorization_type),
    };
    Ok(shapes::ListConnectionsResponse {
        connections: Some(rows.into_iter().map(summary).collect()),
        next_token,
    })
}
