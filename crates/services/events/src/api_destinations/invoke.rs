//! Delivers a record to an API destination.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    DeliveryError, DeliveryResult, ErrorKind, Record, Route, TargetInfo, Write,
};
use levada_outbound::CallResponse;
use levada_types::json::compact;
use levada_wire::protocol::tree;
use serde_json::Value;

use super::model::{Connection, Destination};
use super::oauth::Tokens;
use super::request::{Request, form};
use super::{rate_limit, response};

pub(crate) fn is_destination(arn: &str) -> bool {
    arn.contains(":api-destination/")
}

/// Resolves a route's API destination. A destination has no policy, so only its own account can use it.
pub(crate) fn resolve(host: &Host, route: &Route<'_>) -> Option<TargetInfo> {
    let resource = Destination::find(host.broker(), route.target).map(|_| Resource::default());
    Some(TargetInfo {
        needs_role: true,
        keys: vec![(
            levada_policy::iam::RESOURCE_ALIAS,
            super::model::without_uuid(route.target).to_owned(),
        )],
        ..TargetInfo::new(
            "events:InvokeApiDestination",
            &Arn::parse(route.target)?,
            resource,
        )
    })
}

#[derive(Default)]
pub(crate) struct Invoker {
    tokens: Tokens,
}

impl Invoker {
    pub(crate) async fn invoke(&self, write: Write<'_>, mut record: Record) -> DeliveryResult {
        let (broker, arn) = (write.host.broker(), write.route.target);
        let found = Destination::find(broker, arn)
            .and_then(|destination| Some((destination.connection(broker)?, destination)));
        let (connection, destination) = found.ok_or_else(|| {
            ErrorKind::NotFound.error(format!(
                "{arn} is inactive, because its connection was deleted or deauthorized."
            ))
        })?;
        let parameters = record.take_parameters();
        let mut request = Request::new(
            destination.settings.http_method.name(),
            &destination.settings.invocation_endpoint,
        )?;
        request.add_invocation_headers();
        if !record.trace.is_empty() {
            // An invalid trace header must not prevent the delivery.
            let _ = request.set_header("x-amzn-trace-id", &record.trace);
        }
        request.add_target_parameters(parameters.http)?;
        request.add_connection_parameters(
            connection
                .settings
                .auth_parameters
                .invocation_http_parameters
                .clone(),
        )?;
        let body = body(&request, record.body)?;
        rate_limit::acquire(broker, &destination).await?;
        let response = self.send(write, &connection, request, body).await?;
        let text = parameters
            .awaits_response
            .then(|| response::text(&response));
        text.transpose()
    }

    /// Sends the request with the connection's credentials. If an OAuth token is rejected, it retries once with a new
    /// one.
    async fn send(
        &self,
        write: Write<'_>,
        connection: &Connection,
        mut request: Request,
        body: Bytes,
    ) -> Result<CallResponse, DeliveryError> {
        let (Write { host, route, .. }, credentials) =
            (write, &connection.settings.auth_parameters);
        let sender = (route.account, host.deliveries.endpoint_health(route));
        if let Some(basic) = &credentials.basic_auth_parameters {
            request.set_basic_auth(&basic.username, &basic.password)?;
        }
        if let Some(key) = &credentials.api_key_auth_parameters {
            request.set_header(key.api_key_name.trim(), &key.api_key_value)?;
        }
        if let Some(oauth) = &credentials.o_auth_parameters {
            let token = self.tokens.get(write, connection, oauth, None).await?;
            request.set_header("authorization", &format!("Bearer {token}"))?;
            match request
                .clone()
                .send(&host.outbound.client, sender, body.clone())
                .await
            {
                Err(DeliveryError {
                    report: Some(report),
                    ..
                }) if matches!(report.status, Some(401 | 407)) => {}
                result => return result,
            }
            let token = self
                .tokens
                .get(write, connection, oauth, Some(&token))
                .await?;
            request.set_header("authorization", &format!("Bearer {token}"))?;
        }
        request.send(&host.outbound.client, sender, body).await
    }
}

/// The payload with the connection's body parameters, in the format of the request's content type.
fn body(request: &Request, payload: Bytes) -> Result<Bytes, DeliveryError> {
    if !request.has_body() || (request.fields.is_empty() && !request.is_form()) {
        return Ok(payload);
    }
    let mut members: BTreeMap<String, Value> = match tree::from_slice(&payload) {
        Ok(members) => members,
        Err(_) if request.fields.is_empty() => return Ok(payload),
        Err(_) => {
            return Err(ErrorKind::Invalid.error(
                "The payload must be a JSON object, because the connection has BodyParameters.",
            ));
        }
    };
    let is_disjoint =
        !members.is_empty() && !request.fields.keys().any(|name| members.contains_key(name));
    members.extend(
        request
            .fields
            .iter()
            .map(|(name, value)| (name.clone(), value.as_str().into())),
    );
    let text = |value: Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    Ok(Bytes::from(
        match compact(&String::from_utf8_lossy(&payload)) {
            _ if request.is_form() => form(
                &members
                    .into_iter()
                    .map(|(name, value)| (name, text(value)))
                    .collect(),
            ),
            // Appending the fields preserves the payload's numbers and key order.
            Ok(json) if is_disjoint => format!(
                "{},{}",
                &json[..json.len() - 1],
                &serde_json::json!(request.fields).to_string()[1..]
            ),
            _ => serde_json::json!(members).to_string(),
        },
    ))
}
