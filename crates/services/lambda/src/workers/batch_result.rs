//! Interprets a function's response to a batch, including partial batch responses.

use std::cell::LazyCell;
use std::collections::HashSet;

use serde_json::Value;

use crate::bounded_json;
use crate::dispatch::outcome::Outcome;

const FAILURES_KEY: &str = "batchItemFailures";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BatchResult {
    Success,
    /// The ids of the items that failed.
    PartialFailure(HashSet<String>),
    /// Why the whole batch failed.
    Failed(String),
}

impl BatchResult {
    /// Why the item with this ID failed.
    pub(crate) fn error_of(&self, id: &str) -> Option<&str> {
        match self {
            Self::Success => None,
            Self::PartialFailure(failed) => failed
                .contains(id)
                .then_some("The function reported it in batchItemFailures."),
            Self::Failed(reason) => Some(reason),
        }
    }

    /// Classifies an invocation's outcome, which is `None` after a timeout. The payload of a successful invocation is
    /// checked for failed items only if `reports_failures` is set.
    pub(crate) fn new<'a>(
        outcome: Option<&Outcome>,
        reports_failures: bool,
        ids: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        match outcome {
            None => Self::Failed("the invocation timed out".to_owned()),
            Some(outcome) if outcome.is_error => Self::Failed(outcome.error_summary()),
            Some(outcome) if !reports_failures || outcome.payload.trim_ascii().is_empty() => {
                Self::Success
            }
            Some(outcome) => match failed_ids(&outcome.payload, ids) {
                Ok(failed) if failed.is_empty() => Self::Success,
                Ok(failed) => Self::PartialFailure(failed),
                Err(reason) => Self::Failed(format!("invalid batch response: {reason}")),
            },
        }
    }
}

/// Whether a response lists failed items.
pub(crate) fn lists_failures(outcome: &Outcome) -> bool {
    !outcome.is_error
        && bounded_json::parse(&outcome.payload)
            .is_some_and(|response| response[FAILURES_KEY].get(0).is_some())
}

fn failed_ids<'a>(
    payload: &[u8],
    ids: impl IntoIterator<Item = &'a str>,
) -> Result<HashSet<String>, &'static str> {
    let response = bounded_json::parse(payload)
        .ok_or("the response is not JSON, or is too complex to parse")?;
    // Treating a misspelled list as absent would discard the items that it reports.
    let is_misspelled = |(key, value): (&String, &Value)| {
        key.replace('_', "").eq_ignore_ascii_case(FAILURES_KEY)
            || value[0].get("itemIdentifier").is_some()
    };
    let failures: &[Value] = match &response {
        Value::Null => &[],
        Value::Array(items) if items.is_empty() => &[],
        Value::String(text) if text.is_empty() => &[],
        Value::Object(members) => match members.get(FAILURES_KEY) {
            Some(Value::Array(failures)) => failures,
            Some(Value::Null) => &[],
            None if !members.iter().any(is_misspelled) => &[],
            _ => return Err("expected a list named batchItemFailures"),
        },
        _ => return Err("expected an object"),
    };
    let ids = LazyCell::new(|| ids.into_iter().collect::<HashSet<_>>());
    let id = |failure: &Value| match &failure["itemIdentifier"] {
        Value::String(id) if ids.contains(id.as_str()) => Ok(id.clone()),
        _ => Err("an itemIdentifier is missing or not in the batch"),
    };
    failures.iter().map(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(payload: &'static str, reports_failures: bool) -> BatchResult {
        let outcome = Outcome {
            payload: payload.into(),
            ..Outcome::default()
        };
        BatchResult::new(Some(&outcome), reports_failures, ["a", "b"])
    }

    #[test]
    fn partial_batch_response_fails_only_the_listed_items() {
        for text in [
            "",
            "null",
            "{}",
            "[]",
            "\"\"",
            r#"{"statusCode":200}"#,
            r#"{"batchItemFailures":[]}"#,
            r#"{"batchItemFailures":null}"#,
        ] {
            assert_eq!(parse(text, true), BatchResult::Success, "{text}");
        }
        let partial = r#"{"batchItemFailures":[{"itemIdentifier":"b"}]}"#;
        assert_eq!(
            parse(partial, true),
            BatchResult::PartialFailure(["b".to_owned()].into())
        );
        assert_eq!(parse(partial, false), BatchResult::Success);
    }

    #[test]
    fn malformed_response_fails_the_whole_batch() {
        for text in [
            "?",
            "[1]",
            r#"{"batchItemFailures":[{"itemIdentifier":null}]}"#,
            r#"{"batchItemFailures":[{"itemIdentifier":"c"}]}"#,
            r#"{"batchItemFailures":[{"id":"a"}]}"#,
            r#"{"BatchItemFailures":[{"itemIdentifier":"a"}]}"#,
            r#"{"batchItemFailure":[{"itemIdentifier":"a"}]}"#,
        ] {
            assert!(
                matches!(parse(text, true), BatchResult::Failed(_)),
                "{text}"
            );
        }
    }
}
