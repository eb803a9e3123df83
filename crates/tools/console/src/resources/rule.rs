//! EventBridge rules and their targets. The query parameter `bus` selects the event bus.

use serde::Deserialize;
use serde_json::json;

use crate::api::EVENTS;
use crate::documents::PageError;
use crate::view::View;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Rule {
    pub(crate) name: String,
    pub(crate) arn: String,
    pub(crate) state: String,
    pub(crate) description: Option<String>,
    pub(crate) event_pattern: Option<String>,
    pub(crate) schedule_expression: Option<String>,
    pub(crate) role_arn: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Target {
    pub(crate) id: String,
    pub(crate) arn: String,
    pub(crate) input: Option<String>,
    pub(crate) input_path: Option<String>,
    pub(crate) input_transformer: InputTransformer,
    pub(crate) dead_letter_config: DeadLetterConfig,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct InputTransformer {
    pub(crate) input_template: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct DeadLetterConfig {
    pub(crate) arn: String,
}

pub(crate) fn bus<'v>(view: &'v View<'_>) -> &'v str {
    view.query.get("bus").unwrap_or("default")
}

pub(crate) async fn describe(view: &View<'_>, name: &str) -> Result<Rule, PageError> {
    EVENTS
        .call(
            view,
            "DescribeRule",
            json!({ "Name": name, "EventBusName": bus(view) }),
        )
        .await
}

pub(crate) async fn targets(view: &View<'_>, name: &str) -> Result<Vec<Target>, PageError> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Response {
        targets: Vec<Target>,
    }
    let response: Response = EVENTS
        .call(
            view,
            "ListTargetsByRule",
            json!({ "Rule": name, "EventBusName": bus(view) }),
        )
        .await?;
    Ok(response.targets)
}
