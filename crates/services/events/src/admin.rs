//! The admin operations. `rules/try` tests an event against the rules of a bus, without sending it.

use levada_admin_model::patterns::{PatternResult, PatternTest};
use levada_host::admin::inspection::Inspection;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Scope, Target, ViewError};
use levada_host::random;
use levada_policy::pattern::Pattern;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::api_destinations::admin::{list, selected_destination, show};
use crate::delivery::dispatcher::Dispatcher;
use crate::event::NewEvent;
use crate::model::BusKey;

const BUS: Target = Target::Named("events", "event-bus/");
const DESTINATION: Target = Target::Resolved(selected_destination);

/// `rules/try` reveals no more than `ListRules`.
pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("api-destinations/list", Target::Collection)
        .requiring_in_own_account(&["events:ListApiDestinations"]),
    AdminOperation::view("api-destinations/show", DESTINATION)
        .requiring_in_own_account(&["events:DescribeApiDestination"]),
    AdminOperation::view("rules/try", BUS).requiring_in_own_account(&["events:ListRules"]),
];

pub(crate) async fn execute(call: AdminCall<'_>, dispatcher: &Dispatcher) -> AdminResult {
    match call.name {
        "api-destinations/list" => Ok(json!(list(&Inspection::new(call).await?).await?)),
        "api-destinations/show" => Ok(json!(show(&Inspection::new(call).await?).await?)),
        _ => try_event(call, dispatcher).await,
    }
}

/// An entry of `PutEvents`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    source: String,
    detail_type: String,
    detail: String,
    #[serde(default)]
    resources: Vec<String>,
}

async fn try_event(call: AdminCall<'_>, dispatcher: &Dispatcher) -> AdminResult {
    let (host, (scope, request)) = (call.host, call.scope().await?);
    let name = request.name()?;
    let bus = dispatcher
        .rules
        .bus(host, &BusKey::new(scope.account, &scope.region, name))
        .await
        .ok_or_else(|| scope.missing("event bus", name))?;
    let test = host.expressions.run_metered(scope.account, |budget| {
        let event = event(&scope, request.record.as_deref().unwrap_or_default())?;
        let draft = request
            .policy
            .as_deref()
            .map(Pattern::parse)
            .transpose()
            .map_err(|error| format!("invalid pattern: {error}"))?;
        let draft = draft.map(|pattern| {
            PatternResult::new(PatternResult::DRAFT, pattern.mismatch(&event, budget))
        });
        let rules = bus
            .pattern_rules()
            .filter(|rule| call.may_list(&rule.key.arn()))
            .map(|rule| PatternResult::new(&rule.key.name, rule.mismatch(&event, budget)));
        Ok(PatternTest {
            results: draft.into_iter().chain(rules).collect(),
        })
    });
    let test = test
        .await?
        .unwrap_or_else(|exceeded| Err(exceeded.to_string()));
    Ok(json!(test.map_err(ViewError::Malformed)?))
}

/// Accepts an event as targets receive it, or an entry of `PutEvents`.
fn event(scope: &Scope, text: &str) -> Result<String, String> {
    serde_json::from_str::<IgnoredAny>(text)
        .map_err(|error| format!("the event is not valid JSON: {error}"))?;
    if !levada_types::json::compact(text).is_ok_and(|json| json.starts_with('{')) {
        return Err(
            r#"the event must be a JSON object, such as {"source": "shop", "detail": {}}"#
                .to_owned(),
        );
    }
    let Ok(entry) = serde_json::from_str::<Entry>(text) else {
        return Ok(text.to_owned());
    };
    let now_ms = scope.broker.now_ms();
    let new = NewEvent {
        account: scope.account,
        region: &scope.region,
        source: &entry.source,
        detail_type: &entry.detail_type,
        resources: &entry.resources,
        time_ms: now_ms,
        detail: &entry.detail,
    };
    new.build(random::uuid(), now_ms)
        .map(|event| event.json)
        .ok_or_else(|| "Detail must contain a JSON object".to_owned())
}
