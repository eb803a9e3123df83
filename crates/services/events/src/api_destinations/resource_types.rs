//! `AWS::Events::Connection` and `AWS::Events::ApiDestination`.

use levada_host::Failure;
use levada_host::stacks::{Physical, ResourceType, Schema, Shape, StackContext};
use serde::Deserialize;
use serde_json::{Value, json};

use super::model::without_uuid;
use crate::limits::INVOCATION_RATE_DEFAULT;
use crate::service::API;
use crate::shapes::CreateConnectionAuthRequestParameters;

const NAME_LEN_MAX: usize = 64;

/// Calls the action `verb` of the resource type `kind`.
async fn call(
    cx: &StackContext<'_>,
    verb: &str,
    kind: &str,
    input: Value,
) -> Result<Physical, Failure> {
    let arn = cx
        .call(&API, &format!("{verb}{kind}"), input)
        .await?
        .text(&format!("/{kind}Arn"))?;
    Ok(Physical::new(arn.split('/').nth(1).unwrap_or_default())
        .with("ArnForPolicy", without_uuid(&arn))
        .with("Arn", arn))
}

/// Templates refer to the secret that AWS creates for a connection. Levada has no such secret.
pub(crate) fn secret_arn(connection_arn: &str) -> String {
    connection_arn
        .replacen(":events:", ":secretsmanager:", 1)
        .replacen(":connection/", ":secret:events!connection/", 1)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Connection {
    name: Option<String>,
    #[serde(default)]
    description: String,
    authorization_type: String,
    auth_parameters: Shape<CreateConnectionAuthRequestParameters>,
}

impl Connection {
    async fn call(&self, cx: &StackContext<'_>, verb: &str) -> Result<Physical, Failure> {
        let mut parameters = self.auth_parameters.0.clone();
        // An update retains what it omits. In a template, values are secret by default.
        let oauth = parameters
            .o_auth_parameters
            .as_mut()
            .map(|oauth| &mut oauth.o_auth_http_parameters);
        for http in oauth
            .into_iter()
            .chain([&mut parameters.invocation_http_parameters])
        {
            http.get_or_insert_default()
                .values_mut()
                .for_each(|(_, is_secret)| _ = is_secret.get_or_insert(true));
        }
        let input = json!({
            "Name": cx.name(self.name.as_deref(), NAME_LEN_MAX),
            "Description": self.description,
            "AuthorizationType": self.authorization_type,
            "AuthParameters": parameters,
        });
        let physical = call(cx, verb, "Connection", input).await?;
        let secret = secret_arn(physical.attribute("Arn"));
        Ok(physical.with("SecretArn", secret))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ApiDestination {
    name: Option<String>,
    #[serde(default)]
    description: String,
    connection_arn: String,
    invocation_endpoint: String,
    http_method: String,
    invocation_rate_limit_per_second: Option<i64>,
}

impl ApiDestination {
    async fn call(&self, cx: &StackContext<'_>, verb: &str) -> Result<Physical, Failure> {
        let input = json!({
            "Name": cx.name(self.name.as_deref(), NAME_LEN_MAX),
            "Description": self.description,
            "ConnectionArn": self.connection_arn,
            "InvocationEndpoint": self.invocation_endpoint,
            "HttpMethod": self.http_method,
            "InvocationRateLimitPerSecond": self.invocation_rate_limit_per_second.unwrap_or(INVOCATION_RATE_DEFAULT.into()),
        });
        call(cx, verb, "ApiDestination", input).await
    }
}

/// Implements `ResourceType` for a connection or an API destination, which have the same life cycle.
macro_rules! resource_type {
    ($name:ident, $attributes:expr, has_secrets: $has_secrets:expr) => {
        impl ResourceType for $name {
            const SCHEMA: Schema = Schema {
                name_property: Some("Name"),
                attributes: $attributes,
                has_secrets: $has_secrets,
                ..Schema::new(concat!("AWS::Events::", stringify!($name)))
            };

            async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
                self.call(cx, "Describe").await.map(Some)
            }

            async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
                self.call(cx, "Create").await
            }

            async fn configure(&self, cx: &StackContext<'_>, _: &mut Physical, old: Option<&Self>) -> Result<(), Failure> {
                if old.is_some() {
                    self.call(cx, "Update").await?;
                }
                Ok(())
            }

            async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
                let action = concat!("Delete", stringify!($name));
                cx.call(&API, action, json!({"Name": physical.id})).await.map(drop)
            }
        }
    };
}

resource_type!(Connection, &["Arn", "ArnForPolicy", "SecretArn"], has_secrets: true);
resource_type!(ApiDestination, &["Arn", "ArnForPolicy"], has_secrets: false);
