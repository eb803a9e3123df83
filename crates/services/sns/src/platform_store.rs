//! Stores the attributes of platform applications and endpoints in the shared store, by ARN.
//!
//! An endpoint's ID is derived from its token, which makes its creation idempotent. Push deliveries read endpoints
//! here, and store the updates that platforms report.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_broker::{Broker, Precondition, PutResult, RouteError};
use levada_wire::message::Uuid;
use sha2::{Digest as _, Sha256};

use crate::codec::{PlatformApplicationArn, PlatformEndpointArn};
use crate::limits::CHANGE_ATTEMPTS_MAX;

/// Attributes as they were set.
pub(crate) type Attributes = BTreeMap<String, String>;

/// The attribute that enables or disables an application or an endpoint.
pub(crate) const ENABLED: &str = "Enabled";
/// The attribute of an endpoint that holds its device token.
pub(crate) const TOKEN: &str = "Token";

/// A platform endpoint with the data that a push delivery needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlatformEndpoint {
    /// The endpoint's ARN.
    pub(crate) arn: PlatformEndpointArn,
    /// The device token.
    pub(crate) token: String,
    /// Whether both the endpoint and its application are enabled.
    pub(crate) is_enabled: bool,
    /// The application's attributes, including credentials.
    pub(crate) application: BTreeMap<String, String>,
}

/// An endpoint update that a push platform reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EndpointUpdate {
    /// The app was uninstalled.
    Disabled,
    /// The phone has a new token.
    Token(String),
}

/// The shared store kind (key prefix) of an account's applications.
pub(crate) fn applications_kind(
    account: impl std::fmt::Display,
    region: impl std::fmt::Display,
) -> String {
    format!("application/{account}/{region}")
}

/// The name under which an application is stored.
pub(crate) fn application_name(arn: &PlatformApplicationArn) -> String {
    format!("{}/{}", arn.platform, arn.name)
}

/// The shared store kind (key prefix) of an application's endpoints.
pub(crate) fn endpoints_kind(arn: &PlatformApplicationArn) -> String {
    format!(
        "endpoint/{}/{}/{}",
        arn.account,
        arn.region,
        application_name(arn)
    )
}

/// Decodes stored attributes.
pub(crate) fn read(value: &[u8]) -> Result<Attributes, RouteError> {
    serde_json::from_slice(value).map_err(|error| RouteError::Unreadable(error.to_string()))
}

/// Encodes attributes to store them.
pub(crate) fn encode(attributes: &Attributes) -> Bytes {
    serde_json::to_vec(attributes).unwrap_or_default().into()
}

/// An application's attributes.
pub(crate) async fn application(
    broker: &Broker,
    arn: &PlatformApplicationArn,
) -> Result<Option<Attributes>, RouteError> {
    let kind = applications_kind(arn.account, &arn.region);
    get(broker, &kind, &application_name(arn)).await
}

/// An endpoint's attributes.
pub(crate) async fn endpoint(
    broker: &Broker,
    arn: &PlatformEndpointArn,
) -> Result<Option<Attributes>, RouteError> {
    get(broker, &endpoints_kind(&arn.application), &arn.id).await
}

async fn get(broker: &Broker, kind: &str, name: &str) -> Result<Option<Attributes>, RouteError> {
    let found = broker.shared_store().get(kind, name).await?;
    found.map(|value| read(&value)).transpose()
}

/// The result of updating the attributes of a platform application or endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Changed {
    /// The change was stored.
    Done,
    /// The attributes already had the requested values.
    Same,
    /// The entry does not exist.
    NotFound,
    /// The store is full, or the value is too large.
    Full,
}

/// Updates stored attributes, and retries after a concurrent update. Nothing is written if `edit` changes nothing.
pub(crate) async fn change(
    broker: &Broker,
    kind: &str,
    name: &str,
    edit: impl Fn(&mut Attributes) + Send + Sync,
) -> Result<Changed, RouteError> {
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let Some(before) = broker.shared_store().get(kind, name).await? else {
            return Ok(Changed::NotFound);
        };
        let mut attributes = read(&before)?;
        edit(&mut attributes);
        let after = encode(&attributes);
        if after == before {
            return Ok(Changed::Same);
        }
        let put = broker
            .shared_store()
            .put(kind, name, after, &Precondition::Value(before))
            .await?;
        match put {
            PutResult::Done => return Ok(Changed::Done),
            PutResult::Full => return Ok(Changed::Full),
            PutResult::Changed => {}
        }
    }
    Err(RouteError::Overloaded)
}

/// Derives the ID of a platform endpoint from its application and device token. `generation` is a counter that
/// distinguishes endpoints that had the same token at different times.
pub(crate) fn endpoint_id(
    application: &PlatformApplicationArn,
    token: &str,
    generation: u32,
) -> String {
    let (region, account, name) = (
        &application.region,
        application.account,
        application_name(application),
    );
    let mut hash = Sha256::new();
    // Always uses `aws`, regardless of the region's AWS partition, so that existing IDs remain stable.
    hash.update(format!("arn:aws:sns:{region}:{account}:app/{name}").as_bytes());
    hash.update(generation.to_be_bytes());
    hash.update(token.as_bytes());
    let hash: [u8; 32] = hash.finalize().into();
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&hash[..16]);
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    Uuid(bytes).text().to_string()
}

/// Whether an application or endpoint is enabled, which it is by default.
pub(crate) fn is_enabled(attributes: &Attributes) -> bool {
    attributes
        .get(ENABLED)
        .is_none_or(|value| !value.eq_ignore_ascii_case("false"))
}

/// Returns an endpoint with its application, or `None` if either does not exist.
pub(crate) async fn find_platform_endpoint(
    broker: &Broker,
    arn: &PlatformEndpointArn,
) -> Result<Option<PlatformEndpoint>, RouteError> {
    let Some(mut attributes) = endpoint(broker, arn).await? else {
        return Ok(None);
    };
    let Some(application) = application(broker, &arn.application).await? else {
        return Ok(None);
    };
    Ok(Some(PlatformEndpoint {
        arn: arn.clone(),
        is_enabled: is_enabled(&attributes) && is_enabled(&application),
        token: attributes.remove(TOKEN).unwrap_or_default(),
        application,
    }))
}

/// Applies an update that a push platform reported, unless the endpoint's token has changed meanwhile.
pub(crate) async fn update_platform_endpoint(
    broker: &Broker,
    endpoint: &PlatformEndpoint,
    update: &EndpointUpdate,
) -> Result<(), RouteError> {
    let kind = endpoints_kind(&endpoint.arn.application);
    let edit = |attributes: &mut Attributes| {
        if attributes.get(TOKEN) != Some(&endpoint.token) {
            return;
        }
        let (name, value) = match update {
            EndpointUpdate::Disabled => (ENABLED, "false"),
            EndpointUpdate::Token(token) => (TOKEN, token.as_str()),
        };
        attributes.insert(name.to_owned(), value.to_owned());
    };
    change(broker, &kind, &endpoint.arn.id, edit)
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_id_is_derived_from_token() {
        let arn = "arn:aws:sns:us-east-1:000000000001:app/GCM/shop";
        let shop = PlatformApplicationArn::parse(arn).unwrap();
        let bank = PlatformApplicationArn::parse(&arn.replace("shop", "bank")).unwrap();
        let id = endpoint_id(&shop, "t", 0);
        assert_eq!(id, endpoint_id(&shop, "t", 0));
        for other in [
            endpoint_id(&shop, "u", 0),
            endpoint_id(&shop, "t", 1),
            endpoint_id(&bank, "t", 0),
        ] {
            assert_ne!(id, other);
        }
        let whole = format!("arn:aws:sns:us-east-1:000000000001:endpoint/GCM/shop/{id}");
        let parsed = PlatformEndpointArn::parse(&whole, "EndpointArn").unwrap();
        assert_eq!((&*parsed.id, parsed.to_string()), (&*id, whole));
    }

    #[test]
    fn missing_enabled_attribute_defaults_to_true() {
        let with = |value: &str| Attributes::from([(ENABLED.to_owned(), value.to_owned())]);
        assert!(is_enabled(&Attributes::new()) && is_enabled(&with("true")));
        assert!(!is_enabled(&with("false")) && !is_enabled(&with("False")));
        let attributes = with("true");
        assert_eq!(read(&encode(&attributes)).unwrap(), attributes);
    }
}
