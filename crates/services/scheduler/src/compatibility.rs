//! Finds the schedules that a node of version 0.3.0 would fail to fire. They are rejected until the cluster has been upgraded.

use levada_host::time_zones::Database;
use serde_json::Value;

use crate::limits::ENTRIES_MAX;
use crate::shapes::CreateScheduleInput;

/// The members of universal targets that version 0.3.0 rejects.
const NEW_MEMBERS: [&str; 8] = [
    "MessageSystemAttributes",
    "StreamId",
    "SequenceNumberForOrdering",
    "DryRun",
    "Time",
    "TraceHeader",
    "LogType",
    "ClientContext",
];

/// The member of a valid schedule that needs a newer version. `input` is its rendered `Input`.
pub(crate) fn member_requiring_upgrade(
    settings: &CreateScheduleInput,
    input: &str,
) -> Option<&'static str> {
    let zone = settings.schedule_expression_timezone.as_deref();
    if is_new_expression(&settings.schedule_expression) {
        Some("ScheduleExpression")
    } else if zone.is_some_and(|zone| Database::legacy().get(zone).is_none()) {
        Some("ScheduleExpressionTimezone")
    } else if settings.target.arn.contains(":scheduler:::aws-sdk:")
        && serde_json::from_str(input).is_ok_and(|request| is_new_request(&request))
    {
        Some("Input")
    } else {
        None
    }
}

fn is_new_expression(text: &str) -> bool {
    if text.starts_with("at") {
        text.matches(':').count() == 1
    } else if text.starts_with("rate") {
        text.contains(char::is_uppercase)
    } else {
        levada_host::expressions::Schedule::is_new_cron(text)
    }
}

/// Whether a universal target's request, or one of its entries, has a member that version 0.3.0 rejects.
fn is_new_request(request: &Value) -> bool {
    let Value::Object(members) = request else {
        return false;
    };
    let has = |name| members.contains_key(name);
    members
        .iter()
        .any(|(name, value)| match (name.as_str(), value) {
            (_, Value::Null) => true,
            ("Resources", _) => false,
            (_, Value::Array(entries)) => {
                entries.len() > ENTRIES_MAX || entries.iter().any(is_new_request)
            }
            ("StreamARN", _) => has("StreamName"),
            ("FunctionName", Value::String(function)) if function.starts_with("arn:") => {
                has("Qualifier") && function.split(':').count() > 7
            }
            ("FunctionName", Value::String(function)) => {
                function.contains(":function:") || (has("Qualifier") && function.contains(':'))
            }
            (name, _) => NEW_MEMBERS.contains(&name),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_features_unknown_to_0_3_0_need_an_upgrade() {
        for (expression, zone, input, expected) in [
            (
                "at(2040-01-01T00:00:00)",
                "Asia/Tokyo",
                r#"{"Entries": [{"Id": "Time"}]}"#,
                None,
            ),
            (
                "cron(0/5 * ? * MON *)",
                "UTC",
                r#"{"FunctionName": "f", "Qualifier": "1"}"#,
                None,
            ),
            (
                "at(2040-01-01T00:00)",
                "UTC",
                "{}",
                Some("ScheduleExpression"),
            ),
            ("rate(1 DAY)", "UTC", "{}", Some("ScheduleExpression")),
            (
                "cron(5/0 * * * ? *)",
                "UTC",
                "{}",
                Some("ScheduleExpression"),
            ),
            (
                "cron(5 * * * ? 2020-2200)",
                "UTC",
                "{}",
                Some("ScheduleExpression"),
            ),
            (
                "rate(1 day)",
                "UTC+1",
                "{}",
                Some("ScheduleExpressionTimezone"),
            ),
            (
                "rate(1 day)",
                "UTC",
                r#"{"Entries": [{"Time": 1}]}"#,
                Some("Input"),
            ),
            (
                "rate(1 day)",
                "UTC",
                r#"{"FunctionName": "f:1", "Qualifier": "1"}"#,
                Some("Input"),
            ),
        ] {
            let mut settings = CreateScheduleInput {
                schedule_expression: expression.to_owned(),
                schedule_expression_timezone: Some(zone.to_owned()),
                ..CreateScheduleInput::default()
            };
            settings.target.arn = "arn:aws:scheduler:::aws-sdk:any:action".to_owned();
            assert_eq!(
                member_requiring_upgrade(&settings, input),
                expected,
                "{expression} {zone} {input}"
            );
        }
    }
}
