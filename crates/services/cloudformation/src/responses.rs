//! The URLs to which custom resource providers send their responses.
//!
//! Like AWS's presigned URL, a response URL needs no signature. It contains a secret, and accepts one response.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{Method, StatusCode};
use levada_broker::Precondition;
use levada_host::stacks::Physical;
use levada_host::web::body;
use levada_host::web::endpoint::EndpointRequest;
use levada_host::web::response::{HttpResponse, json_error, page};
use levada_host::{Failure, Host};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::limits::RESPONSE_BYTES_MAX;
use crate::store::table::{RowGroup, Store, encode};

/// The path prefix of a response URL. `LEASE/SECRET` follows it.
pub(crate) const PATH: &str = "/_levada/stack-responses/";
/// The stored value for a request that has no response yet.
pub(crate) const PENDING: Bytes = Bytes::from_static(b"pending");
const PATH_BYTES_MAX: usize = 128;
/// Marks the attributes of a response with `NoEcho`.
const SECRET_MARKER: &str = "levada:NoEcho";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Response {
    pub(crate) status: String,
    pub(crate) reason: Option<String>,
    physical_resource_id: Option<String>,
    data: Option<BTreeMap<String, Value>>,
    no_echo: Option<bool>,
}

impl Response {
    pub(crate) fn physical(self) -> Option<Physical> {
        let mut attributes = self.data.unwrap_or_default();
        if self.no_echo == Some(true) {
            attributes.insert(SECRET_MARKER.to_owned(), true.into());
        }
        Some(Physical {
            id: self.physical_resource_id.filter(|id| !id.is_empty())?,
            attributes,
        })
    }
}

pub(crate) fn is_secret(physical: &Physical) -> bool {
    physical.attributes.contains_key(SECRET_MARKER)
}

pub(crate) fn mask_secrets(physical: &mut Physical) {
    if is_secret(physical) {
        physical
            .attributes
            .values_mut()
            .for_each(|value| *value = "*****".into());
    }
}

pub(crate) async fn serve(host: &Host, request: EndpointRequest<'_>) -> HttpResponse {
    if request.head.method != Method::PUT {
        return json_error(StatusCode::METHOD_NOT_ALLOWED, "send the response with PUT");
    }
    match accept(host, request).await {
        Ok(true) => page(StatusCode::OK, "text/plain", Bytes::new()),
        Ok(false) => json_error(
            StatusCode::FORBIDDEN,
            "the response URL is invalid or has expired",
        ),
        Err(_) => json_error(
            StatusCode::SERVICE_UNAVAILABLE,
            "failed to store the response; retry the request",
        ),
    }
}

async fn accept(host: &Host, request: EndpointRequest<'_>) -> Result<bool, Failure> {
    let path = Some(request.head.uri.path()).filter(|path| path.len() <= PATH_BYTES_MAX);
    let Some((lease, secret)) = path.and_then(|path| path.strip_prefix(PATH)?.split_once('/'))
    else {
        return Ok(false);
    };
    let (store, responses) = (Store::new(host), RowGroup::responses(lease));
    if store.get(&responses, secret).await?.is_none() {
        return Ok(false);
    }
    let failed = |reason: &str| encode(&json!({"Status": "FAILED", "Reason": reason}));
    let response = match body::collect(request.body, request.body_budget, RESPONSE_BYTES_MAX).await
    {
        Ok(body) if is_valid(&body.bytes) => Bytes::copy_from_slice(&body.bytes),
        Ok(_) => failed("Invalid response object."),
        Err(body::BodyError::TooLong) => failed("Response object is too long."),
        Err(_) => return Err(levada_broker::RouteError::Overloaded.into()),
    };
    store
        .commit(&[responses.write(secret, Some(response), Precondition::Value(PENDING))])
        .await?;
    Ok(true)
}

fn is_valid(body: &[u8]) -> bool {
    serde_json::from_slice::<Response>(body).is_ok_and(|response| {
        response
            .data
            .iter()
            .flatten()
            .all(|(_, value)| crate::template::tree::depth(value) <= crate::limits::DEPTH_MAX)
    })
}
