//! The types that control how a function is invoked: `Permission`, `EventInvokeConfig` and `Url`.

use levada_host::Failure;
use levada_host::stacks::{Physical, ResourceType, Schema, Shape, StackContext, encode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::requests::{function_path, with};
use crate::shapes::DestinationConfig;

const STATEMENT_ID_LEN_MAX: usize = 100;

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Permission {
    function_name: String,
    action: String,
    principal: String,
    source_arn: Option<String>,
    source_account: Option<String>,
    event_source_token: Option<String>,
    function_url_auth_type: Option<String>,
    invoked_via_function_url: Option<bool>,
    #[serde(rename = "PrincipalOrgID")]
    principal_org_id: Option<String>,
}

impl Permission {
    fn physical(cx: &StackContext<'_>) -> Physical {
        let id = cx.name(None, STATEMENT_ID_LEN_MAX);
        Physical::new(&id).with("Id", id)
    }
}

impl ResourceType for Permission {
    const SCHEMA: Schema = Schema {
        replacing: &["*"],
        attributes: &["Id"],
        ..Schema::new("AWS::Lambda::Permission")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = Self::physical(cx);
        let output = cx
            .rest(
                "GET",
                &function_path(&self.function_name, "/policy"),
                Value::Null,
            )
            .await?;
        // The statement ID contains a random token, so it cannot occur elsewhere in the policy.
        Ok(output
            .text("/Policy")?
            .contains(&physical.id)
            .then_some(physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let physical = Self::physical(cx);
        let input = with(json!(self), json!({"StatementId": physical.id}));
        cx.rest(
            "POST",
            &function_path(&self.function_name, "/policy"),
            input,
        )
        .await?;
        Ok(physical)
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let path = function_path(&self.function_name, &format!("/policy/{}", physical.id));
        cx.rest("DELETE", &path, Value::Null).await.map(drop)
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct EventInvokeConfig {
    function_name: String,
    qualifier: String,
    maximum_event_age_in_seconds: Option<i64>,
    maximum_retry_attempts: Option<i64>,
    destination_config: Option<Shape<DestinationConfig>>,
}

impl EventInvokeConfig {
    async fn request(
        &self,
        cx: &StackContext<'_>,
        method: &str,
        input: Value,
    ) -> Result<Physical, Failure> {
        let (function, qualifier) = (&self.function_name, &self.qualifier);
        let path = format!(
            "/2019-09-25/functions/{}/event-invoke-config?Qualifier={}",
            encode(function),
            encode(qualifier)
        );
        cx.rest(method, &path, input).await?;
        Ok(Physical::new(format!("{function}|{qualifier}")))
    }
}

impl ResourceType for EventInvokeConfig {
    const SCHEMA: Schema = Schema {
        replacing: &["FunctionName", "Qualifier"],
        ..Schema::new("AWS::Lambda::EventInvokeConfig")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.request(cx, "GET", Value::Null).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.request(cx, "PUT", json!(self)).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.create(cx).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.request(cx, "DELETE", Value::Null).await.map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Url {
    target_function_arn: String,
    qualifier: Option<String>,
    auth_type: String,
}

impl Url {
    fn path(&self) -> String {
        let query = self
            .qualifier
            .as_ref()
            .map(|qualifier| format!("?Qualifier={}", encode(qualifier)));
        format!(
            "/2021-10-31/functions/{}/url{}",
            encode(&self.target_function_arn),
            query.unwrap_or_default()
        )
    }

    async fn request(
        &self,
        cx: &StackContext<'_>,
        method: &str,
        input: Value,
    ) -> Result<Physical, Failure> {
        let output = cx.rest(method, &self.path(), input).await?;
        let arn = output.text("/FunctionArn")?;
        Ok(Physical::new(&arn)
            .with("FunctionArn", arn)
            .with("FunctionUrl", output.text("/FunctionUrl")?))
    }
}

impl ResourceType for Url {
    const SCHEMA: Schema = Schema {
        replacing: &["Qualifier", "TargetFunctionArn"],
        ignored: &["Cors", "InvokeMode"],
        attributes: &["FunctionArn", "FunctionUrl"],
        ..Schema::new("AWS::Lambda::Url")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.request(cx, "GET", Value::Null).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.request(cx, "POST", json!({"AuthType": self.auth_type}))
            .await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.request(cx, "PUT", json!({"AuthType": self.auth_type}))
                .await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        cx.rest("DELETE", &self.path(), Value::Null).await.map(drop)
    }
}
