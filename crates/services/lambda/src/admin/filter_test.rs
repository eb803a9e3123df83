//! `functions/try`: tests a message against the filters of a function's mappings, without sending it.

use levada_admin_model::patterns::{PatternResult, PatternTest};
use levada_host::admin::{AdminCall, AdminResult, Request, ViewError};
use levada_host::expressions::Budget;
use levada_policy::pattern::Pattern;
use serde_json::{Map, Value, json};

use crate::bounded_json;
use crate::model::mapping::SourceKind;
use crate::model::name::ResourceKey;
use crate::workers::filters::{self, Filters};

pub(super) async fn run(call: AdminCall<'_>, key: &ResourceKey, request: &Request) -> AdminResult {
    let (mappings, text) = (
        super::listed_mappings(call, key),
        request.record.as_deref().unwrap_or_default(),
    );
    let test = call.host.expressions.run_metered(key.account, |budget| {
        let result = |name: &str, patterns: &[String], source| {
            let is_affordable = patterns
                .iter()
                .all(|pattern| budget.spend_on_parsing(pattern));
            PatternResult::new(
                name,
                is_affordable
                    .then(|| {
                        Filters::new(patterns)
                            .mismatch(&filter_input(source, text, budget)?, budget)
                    })
                    .flatten(),
            )
        };
        let mut results = Vec::new();
        if let Some(draft) = &request.policy {
            Pattern::parse(draft).map_err(|error| format!("invalid pattern: {error}"))?;
            results.push(result(
                PatternResult::DRAFT,
                std::slice::from_ref(draft),
                mappings
                    .first()
                    .map_or(SourceKind::Queue, |mapping| mapping.source),
            ));
        }
        results.extend(
            mappings
                .iter()
                .map(|mapping| result(&mapping.source_arn, &mapping.filters, mapping.source)),
        );
        Ok(PatternTest { results })
    });
    let test = test
        .await?
        .unwrap_or_else(|exceeded| Err(exceeded.to_string()));
    Ok(json!(test.map_err(ViewError::Malformed)?))
}

/// Builds the event that filters are matched against. `text` is either a payload, or a whole record that has an
/// `eventSource` and the payload as a string.
fn filter_input(source: SourceKind, text: &str, budget: &Budget) -> Option<Value> {
    let member = match source {
        SourceKind::Queue => "body",
        SourceKind::Stream | SourceKind::Consumer => "data",
        SourceKind::Table => {
            return filters::whole_event(text, budget).or_else(|| Some(text.into()));
        }
    };
    if let Some(Value::Object(mut record)) = bounded_json::parse(text.as_bytes())
        && record.contains_key("eventSource")
        && let Some(Value::String(payload)) = record.remove(member)
    {
        return filters::event(member, &payload, record.into(), budget);
    }
    filters::event(member, text, Map::new().into(), budget)
}
