//! Infers from a dead letter's content why it failed, so that messages can be grouped by cause.
//!
//! SQS stores no reason, but libraries put one into an attribute (`exception`, `errorMessage`), and records of failed
//! invocations have it in the body. Other messages are grouped by their structure.

use levada_admin_model::queues::Message;
use serde_json::Value;

use crate::words::truncate_line;

/// Substrings of the attribute and member names that hold a reason, most informative first.
const REASON_KEYWORDS: [&str; 6] = [
    "errormessage",
    "exception",
    "error",
    "reason",
    "fault",
    "cause",
];
/// Members that contain the details of failed invocations and requests.
const ERROR_CONTAINERS: [&str; 4] = ["responsePayload", "error", "detail", "requestContext"];
const CHARS_MAX: usize = 160;
/// Maximum member names that describe the structure of an object.
const MEMBERS_MAX: usize = 5;

/// The key by which messages are grouped.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// The message states this error.
    Said(String),
    /// The message states no error, and has this structure.
    Form(String),
}

/// Infers why a message failed.
pub(crate) fn of(message: &Message) -> Reason {
    let attributes = message.attributes.iter().flatten();
    let values = attributes.map(|(name, attribute)| (name.as_str(), attribute.value.as_deref()));
    if let Some(said) = best(values) {
        return Reason::Said(said);
    }
    if let Some(error) = message.error.as_deref() {
        return Reason::Said(truncate_line(error, CHARS_MAX));
    }
    let body = message.body.as_deref().unwrap_or_default();
    let document = serde_json::from_str::<Value>(body).unwrap_or_default();
    // All SNS envelopes have the same form: the reason is in the message that they wrap.
    match document["Message"].as_str() {
        Some(inner) if document["Type"] == "Notification" => {
            let attributes = document["MessageAttributes"]
                .as_object()
                .into_iter()
                .flatten();
            let values =
                attributes.map(|(name, attribute)| (name.as_str(), attribute["Value"].as_str()));
            best(values).map_or_else(
                || of_body(inner, serde_json::from_str(inner).unwrap_or_default()),
                Reason::Said,
            )
        }
        _ => of_body(body, document),
    }
}

/// The reason in a body. `document` is the body as JSON, or null.
fn of_body(body: &str, document: Value) -> Reason {
    match document {
        Value::Object(members) => {
            let around = ERROR_CONTAINERS
                .iter()
                .filter_map(|name| members.get(*name)?.as_object());
            let reported = best(
                members
                    .iter()
                    .map(|(name, value)| (name.as_str(), value.as_str())),
            )
            .or_else(|| {
                around
                    .flatten()
                    .find_map(|(name, value)| best([(name.as_str(), value.as_str())].into_iter()))
            });
            reported.map_or_else(|| Reason::Form(form(members.keys())), Reason::Said)
        }
        Value::Array(_) => Reason::Form("a JSON array".to_owned()),
        _ if body.is_empty() => Reason::Form("an empty body".to_owned()),
        _ if body.trim_start().starts_with('<') => Reason::Form("XML or HTML".to_owned()),
        _ => Reason::Form("text".to_owned()),
    }
}

/// Selects the most informative value.
fn best<'a>(values: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Option<String> {
    let ranked = values.filter_map(|(name, value)| {
        let value = value.filter(|value| !value.trim().is_empty())?;
        let name = name.to_lowercase().replace(['_', '-', '.'], "");
        let rank = REASON_KEYWORDS
            .iter()
            .position(|telling| name.contains(telling))?;
        Some((rank, value))
    });
    let (_, said) = ranked.min_by_key(|(rank, _)| *rank)?;
    // Use the first line of a trace, without the numbers and IDs that vary between messages.
    let line = said.trim().lines().next().unwrap_or_default();
    Some(truncate_line(&without_ids(line), CHARS_MAX))
}

/// A text with an `…` for each word that has digits in it.
fn without_ids(text: &str) -> String {
    let words = text.split(' ').map(|word| {
        let digits = word.chars().filter(char::is_ascii_digit).count();
        if digits > 2 { "…" } else { word }
    });
    words.collect::<Vec<_>>().join(" ")
}

fn form<'a>(members: impl Iterator<Item = &'a String>) -> String {
    let names: Vec<&str> = members.map(String::as_str).collect();
    let shown = names
        .iter()
        .take(MEMBERS_MAX)
        .copied()
        .collect::<Vec<_>>()
        .join(", ");
    match names.len() {
        0 => "an empty JSON object".to_owned(),
        1..=MEMBERS_MAX => truncate_line(&format!("JSON with {shown}"), CHARS_MAX),
        _ => truncate_line(&format!("JSON with {shown}, …"), CHARS_MAX),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(message: &Value, expected: &Reason) {
        let parsed = serde_json::from_value(message.clone()).unwrap();
        assert_eq!(of(&parsed), *expected, "{message}");
    }

    #[test]
    fn reason_is_found_in_common_attributes_and_members() {
        let said = |text: &str| Reason::Said(text.to_owned());
        let attribute = |name: &str, value: &str| json!({ "body": "x", "attributes": { name: { "type": "String", "value": value } } });
        check(
            &attribute("x-exception-message", "Timeout after 30 s"),
            &said("Timeout after 30 s"),
        );
        check(
            &attribute("error", "no order 4711\n  at a.b"),
            &said("no order …"),
        );
        check(
            &attribute("colour", "red"),
            &Reason::Form("text".to_owned()),
        );
        let body = |body: Value| json!({ "body": body.to_string() });
        check(
            &body(json!({ "requestPayload": {}, "responsePayload": { "errorMessage": "boom" } })),
            &said("boom"),
        );
        check(
            &body(json!({ "error": { "message": "m", "reason": "full" } })),
            &said("full"),
        );
    }

    #[test]
    fn message_without_reason_is_grouped_by_structure() {
        let form = |text: &str| Reason::Form(text.to_owned());
        check(
            &json!({ "body": r#"{"a":1,"b":2}"# }),
            &form("JSON with a, b"),
        );
        check(&json!({ "body": "" }), &form("an empty body"));
        check(&json!({ "body": "<a/>" }), &form("XML or HTML"));
        check(&json!({ "body": "[1]" }), &form("a JSON array"));
    }
}
