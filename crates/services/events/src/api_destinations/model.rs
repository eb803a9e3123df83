//! The stored connections and API destinations.

use levada_broker::{Broker, Document};
use levada_host::auth::resource::Arn;
use levada_types::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::limits::INVOCATION_RATE_DEFAULT;
use crate::model::row_prefix;
use crate::shapes::{
    ConnectionAuthorizationType, ConnectionHttpParameters, CreateApiDestinationRequest,
    CreateConnectionRequest,
};

pub(crate) type Connection = Row<CreateConnectionRequest>;
pub(crate) type Destination = Row<CreateApiDestinationRequest>;

/// The ARN for policies, which stays the same if the resource is recreated.
pub(crate) fn without_uuid(arn: &str) -> &str {
    arn.match_indices('/')
        .nth(1)
        .map_or(arn, |(at, _)| &arn[..at])
}

/// The settings of a connection or an API destination.
pub(crate) trait Settings:
    Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync
{
    /// The kind of the resource's catalog rows.
    const KIND: &'static str;
    /// The resource type in ARNs.
    const TYPE: &'static str;
    /// The name of the resource type in AWS's error messages.
    const SUBJECT: &'static str;

    fn name(&self) -> &String;
}

impl Settings for CreateConnectionRequest {
    const KIND: &'static str = "events/connection";
    const TYPE: &'static str = "connection";
    const SUBJECT: &'static str = "Connection";

    fn name(&self) -> &String {
        &self.name
    }
}

impl Settings for CreateApiDestinationRequest {
    const KIND: &'static str = "events/api-destination";
    const TYPE: &'static str = "api-destination";
    const SUBJECT: &'static str = "An api-destination";

    fn name(&self) -> &String {
        &self.name
    }
}

/// A stored connection or API destination. It does not implement `Debug`, because a connection contains secrets.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row<T> {
    /// The resource's ARN. It ends in a UUID, so a recreated resource has another ARN.
    pub(crate) arn: String,
    pub(crate) settings: T,
    pub(crate) created_ms: u64,
    pub(crate) modified_ms: u64,
}

impl<T: Settings> Document for Row<T> {
    const KIND: &'static str = T::KIND;
}

impl<T: Settings> Row<T> {
    /// The resource with this ARN in the local catalog.
    pub(crate) fn find(broker: &Broker, text: &str) -> Option<Self> {
        let arn = Arn::parse(text)?;
        broker
            .catalog()
            .document::<Self>(
                &(row_prefix(arn.account, &arn.region) + arn.resource.split('/').nth(1)?),
            )
            .filter(|row| row.arn == text)
    }

    pub(crate) const fn created(&self) -> Option<Timestamp> {
        Some(Timestamp::from_millis(self.created_ms))
    }

    pub(crate) const fn modified(&self) -> Option<Timestamp> {
        Some(Timestamp::from_millis(self.modified_ms))
    }
}

impl CreateConnectionRequest {
    /// Whether the connection has all credentials for its authorization type. `DeauthorizeConnection` removes them.
    pub(crate) fn is_authorized(&self) -> bool {
        let parameters = &self.auth_parameters;
        let credentials = match self.authorization_type {
            ConnectionAuthorizationType::Basic => parameters
                .basic_auth_parameters
                .as_ref()
                .map(|basic| [&basic.username, &basic.password]),
            ConnectionAuthorizationType::ApiKey => parameters
                .api_key_auth_parameters
                .as_ref()
                .map(|key| [&key.api_key_name, &key.api_key_value]),
            ConnectionAuthorizationType::OauthClientCredentials => {
                parameters.o_auth_parameters.as_ref().map(|oauth| {
                    [
                        &oauth.client_parameters.client_id,
                        &oauth.client_parameters.client_secret,
                    ]
                })
            }
        };
        credentials.is_some_and(|texts| texts.iter().all(|text| !text.is_empty()))
    }
}

impl Destination {
    pub(crate) fn rate(&self) -> u32 {
        self.settings
            .invocation_rate_limit_per_second
            .unwrap_or(INVOCATION_RATE_DEFAULT)
    }

    /// The destination's connection, or `None` if that was deleted or deauthorized.
    pub(crate) fn connection(&self, broker: &Broker) -> Option<Connection> {
        Connection::find(broker, &self.settings.connection_arn)
            .filter(|row| row.settings.is_authorized())
    }
}

impl ConnectionHttpParameters {
    /// The `Value` and `IsValueSecret` of each parameter.
    pub(crate) fn values_mut(
        &mut self,
    ) -> impl Iterator<Item = (&mut Option<String>, &mut Option<bool>)> {
        let headers = self
            .header_parameters
            .iter_mut()
            .flatten()
            .map(|each| (&mut each.value, &mut each.is_value_secret));
        let query = self
            .query_string_parameters
            .iter_mut()
            .flatten()
            .map(|each| (&mut each.value, &mut each.is_value_secret));
        let body = self
            .body_parameters
            .iter_mut()
            .flatten()
            .map(|each| (&mut each.value, &mut each.is_value_secret));
        headers.chain(query).chain(body)
    }
}
