//! Validates a policy of a stream, a consumer or a queue, and normalizes it to the form that AWS returns.
//!
//! AWS accepts only a part of the policy language here: a statement must name its principal, its actions without
//! wildcards, and the one resource that the policy is attached to. The messages are AWS's, unless a comment calls them
//! Levada's.

use levada_policy::iam::Policy;
use levada_types::limits::RESOURCE_POLICY_BYTES_MAX;
use serde_json::{Map, Value};

use super::access::PolicyTarget;
use crate::codec::KinesisError;

const VERSIONS: [&str; 2] = ["2012-10-17", "2008-10-17"];

/// A normalized statement.
struct Statement<'a> {
    sid: Option<&'a Value>,
    effect: &'a Value,
    principal: Value,
    action: Value,
    resource: Value,
    condition: Option<&'a Value>,
}

impl Statement<'_> {
    fn to_json(&self) -> String {
        to_json(&[
            ("Sid", self.sid),
            ("Effect", Some(self.effect)),
            ("Principal", Some(&self.principal)),
            ("Action", Some(&self.action)),
            ("Resource", Some(&self.resource)),
            ("Condition", self.condition),
        ])
    }
}

/// A JSON object of the members that have a value, in this order and without white space.
fn to_json(members: &[(&str, Option<&Value>)]) -> String {
    let members = members.iter();
    let members = members.filter_map(|(name, value)| Some(format!("\"{name}\":{}", (*value)?)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Validates a policy for `arn` and returns its normalized text.
pub(super) fn normalize(
    text: &str,
    arn: &str,
    target: PolicyTarget,
) -> Result<String, KinesisError> {
    read(text, arn, target)
        .map_err(|why| KinesisError::invalid_argument(format!("Policy validation error: {why}")))
}

fn read(text: &str, arn: &str, target: PolicyTarget) -> Result<String, String> {
    if text.is_empty() || text.len() > RESOURCE_POLICY_BYTES_MAX {
        return Err(format!(
            "Resource policy size should be greater than 0 and less than {RESOURCE_POLICY_BYTES_MAX} bytes"
        ));
    }
    let document: Map<String, Value> =
        serde_json::from_str(text).map_err(|_| "This policy contains invalid Json")?;
    let version = document
        .get("Version")
        .ok_or("Missing required field Version")?;
    if !VERSIONS.iter().any(|known| version == known) {
        return Err("The policy must contain a valid version string".to_owned());
    }
    let known = ["Version", "Id", "Statement"];
    if let Some(field) = document.keys().find(|key| !known.contains(&key.as_str())) {
        return Err(format!("Unknown field {field}"));
    }
    let statements = match document.get("Statement") {
        None => return Err("Missing required field Statement".to_owned()),
        Some(Value::Array(list)) if list.is_empty() => {
            return Err("Could not parse the policy: Statement is empty!".to_owned());
        }
        Some(Value::Array(list)) => list.iter().collect(),
        Some(one) => vec![one],
    };
    let partition = arn.split(':').nth(1).unwrap_or("aws");
    let read = statements
        .into_iter()
        .map(|statement| parse_statement(statement, partition));
    let statements: Vec<Statement<'_>> = read.collect::<Result<_, _>>()?;
    // AWS reports only the position of the first syntax error. This message is Levada's.
    Policy::parse(text).map_err(|why| format!("Syntax error: {why}"))?;
    for (statement, offset) in statements.iter().zip(statement_offsets(text)) {
        check(statement, arn, target).map_err(|why| {
            let (line, column) = line_and_column(text, offset);
            format!(
                "Resource policy contains invalid statement at line {line}, column {column}: {why}"
            )
        })?;
    }
    let head = to_json(&[("Version", Some(version)), ("Id", document.get("Id"))]);
    let statements: Vec<String> = statements.iter().map(Statement::to_json).collect();
    Ok(format!(
        "{},\"Statement\":[{}]}}",
        head.trim_end_matches('}'),
        statements.join(",")
    ))
}

/// Parses a statement. Fails if it lacks a required element or has a prohibited one.
fn parse_statement<'a>(statement: &'a Value, partition: &str) -> Result<Statement<'a>, String> {
    let Value::Object(statement) = statement else {
        return Err("Could not parse the policy: Statement is not well formatted.".to_owned());
    };
    for field in ["NotPrincipal", "NotAction", "NotResource"] {
        if statement.contains_key(field) {
            return Err(format!("Has prohibited field {field}"));
        }
    }
    let required = |field: &str| {
        let value = statement.get(field);
        value.ok_or_else(|| format!("Missing required field {field}"))
    };
    let (effect, principal) = (required("Effect")?, required("Principal")?);
    let (action, resource) = (required("Action")?, required("Resource")?);
    if let Some(other) = effect.as_str().filter(|e| !matches!(*e, "Allow" | "Deny")) {
        return Err(format!("Invalid effect: {other}"));
    }
    Ok(Statement {
        sid: statement.get("Sid"),
        effect,
        principal: with_account_arns(principal, partition),
        action: unwrap_single_element_list(action.clone()),
        resource: unwrap_single_element_list(resource.clone()),
        condition: statement.get("Condition"),
    })
}

/// Replaces a list of one value by the value.
fn unwrap_single_element_list(value: Value) -> Value {
    match value {
        Value::Array(mut list) if list.len() == 1 => list.remove(0),
        other => other,
    }
}

/// Replaces account ids by the ARNs of the accounts' roots.
fn with_account_arns(principal: &Value, partition: &str) -> Value {
    let as_arn = |name: &Value| match name.as_str() {
        Some(name) if name.len() == 12 && name.bytes().all(|byte| byte.is_ascii_digit()) => {
            Value::String(format!("arn:{partition}:iam::{name}:root"))
        }
        _ => name.clone(),
    };
    let Value::Object(kinds) = principal else {
        return principal.clone();
    };
    let kinds = kinds.iter().map(|(kind, names)| {
        let names = match names {
            Value::Array(names) => {
                unwrap_single_element_list(Value::Array(names.iter().map(as_arn).collect()))
            }
            one => as_arn(one),
        };
        (kind.clone(), names)
    });
    Value::Object(kinds.collect())
}

/// The strings of a value that is a string or a list of strings.
fn texts(value: &Value) -> impl Iterator<Item = &str> {
    let (one, list) = match value {
        Value::Array(list) => (None, &list[..]),
        one => (one.as_str(), &[][..]),
    };
    one.into_iter().chain(list.iter().filter_map(Value::as_str))
}

/// Applies AWS's restrictions to a well-formed statement.
fn check(statement: &Statement<'_>, arn: &str, target: PolicyTarget) -> Result<(), String> {
    let is_allowed = |action: &str| {
        let name = action
            .split_once(':')
            .filter(|(vendor, _)| vendor.eq_ignore_ascii_case("kinesis"));
        name.is_some_and(|(_, name)| {
            let mut actions = target.actions().iter();
            actions.any(|allowed| allowed.name().eq_ignore_ascii_case(name))
        })
    };
    let with_wildcard: Vec<&str> = texts(&statement.action)
        .filter(|a| a.contains(['*', '?']))
        .collect();
    if !with_wildcard.is_empty() {
        return Err(format!(
            "The resource policy cannot contain invalid actions: [{}].",
            with_wildcard.join(", ")
        ));
    }
    let invalid: Vec<String> = texts(&statement.action)
        .filter(|action| !is_allowed(action))
        .map(|action| format!("\"{action}\""))
        .collect();
    if !invalid.is_empty() {
        return Err(format!(
            "The following action names are invalid: {}",
            invalid.join(", ")
        ));
    }
    let mut principals = match &statement.principal {
        Value::Object(kinds) => kinds.values().flat_map(texts).collect(),
        one => texts(one).collect::<Vec<_>>(),
    }
    .into_iter();
    if principals.any(|name| name == "*") {
        return Err("The resource policy cannot contain the wildcard principal.".to_owned());
    }
    match texts(&statement.resource).collect::<Vec<_>>()[..] {
        [resource] if resource == arn => Ok(()),
        [_] => {
            Err("The resource policy's resource must be the same as the resource ARN.".to_owned())
        }
        _ => Err("The resource policy must contain exactly one resource.".to_owned()),
    }
}

/// The byte offset that AWS reports for each statement: after the list's opening bracket, or after the previous
/// statement. `text` must be a valid policy.
fn statement_offsets(text: &str) -> Vec<usize> {
    let mut offsets = Vec::new();
    let (mut depth, mut in_text, mut escaped) = (0, false, false);
    // `name` is the last string at the document's top level. `list` is the depth of the statement list while the scan
    // is inside it.
    let (mut name_from, mut name, mut list) = (0, "", None);
    for (at, byte) in text.bytes().enumerate() {
        if in_text {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => {
                    in_text = false;
                    if depth == 1 {
                        name = text.get(name_from..at).unwrap_or_default();
                    }
                }
                _ => {}
            }
            continue;
        }
        match byte {
            b'"' => (in_text, name_from) = (true, at + 1),
            b'{' | b'[' => {
                depth += 1;
                if depth == 2 && name == "Statement" {
                    offsets.push(at + 1);
                    list = (byte == b'[').then_some(depth);
                }
            }
            b'}' | b']' => {
                depth -= 1;
                if list == Some(depth) {
                    offsets.push(at + 1);
                }
                if depth < 2 {
                    list = None;
                }
            }
            _ => {}
        }
    }
    offsets
}

/// Line and column of a byte offset, both counted from 1.
fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let before = text.get(..at).unwrap_or_default();
    let line = before.rsplit('\n').next().unwrap_or_default();
    (before.matches('\n').count() + 1, line.chars().count() + 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ARN: &str = "arn:aws:kinesis:eu-west-3:111111111111:stream/orders";

    fn statement() -> Value {
        json!({
            "Effect": "Allow",
            "Principal": {"AWS": ["222222222222"]},
            "Action": ["kinesis:PutRecord"],
            "Resource": ARN,
        })
    }

    fn error_message(document: &Value) -> String {
        match normalize(&document.to_string(), ARN, PolicyTarget::Stream) {
            Ok(text) => text,
            Err(error) => {
                let message = error.message.into_owned();
                let why = message.strip_prefix("Policy validation error: ");
                why.expect("the message has AWS's prefix").to_owned()
            }
        }
    }

    #[test]
    fn policy_is_normalized_like_aws() {
        let mut second = statement();
        second["Sid"] = "w".into();
        second["Action"] = json!(["kinesis:GetRecords", "KINESIS:listshards"]);
        let document =
            json!({"Statement": [statement(), second], "Id": "i", "Version": "2012-10-17"});
        let root = r#""Principal":{"AWS":"arn:aws:iam::222222222222:root"}"#;
        let expected = format!(
            r#"{{"Version":"2012-10-17","Id":"i","Statement":[{{"Effect":"Allow",{root},"Action":"kinesis:PutRecord","Resource":"{ARN}"}},{{"Sid":"w","Effect":"Allow",{root},"Action":["kinesis:GetRecords","KINESIS:listshards"],"Resource":"{ARN}"}}]}}"#
        );
        assert_eq!(error_message(&document), expected);
        let again = normalize(&expected, ARN, PolicyTarget::Stream);
        assert_eq!(again.unwrap(), expected);
    }

    #[test]
    fn malformed_policy_documents_are_rejected() {
        let version = "2012-10-17";
        for (document, why) in [
            (json!([]), "This policy contains invalid Json"),
            (json!({}), "Missing required field Version"),
            (
                json!({"Version": "2020"}),
                "The policy must contain a valid version string",
            ),
            (json!({"Version": version, "X": 1}), "Unknown field X"),
            (
                json!({"Version": version}),
                "Missing required field Statement",
            ),
            (
                json!({"Version": version, "Statement": []}),
                "Could not parse the policy: Statement is empty!",
            ),
            (
                json!({"Version": version, "Statement": ["x"]}),
                "Could not parse the policy: Statement is not well formatted.",
            ),
        ] {
            assert_eq!(error_message(&document), why, "{document}");
        }
        let long = "x".repeat(RESOURCE_POLICY_BYTES_MAX + 1);
        for text in ["", &long] {
            let error = normalize(text, ARN, PolicyTarget::Stream).unwrap_err();
            assert!(
                error.message.contains("size should be greater than 0"),
                "{error}"
            );
        }
    }

    #[test]
    fn invalid_statements_are_rejected() {
        for (element, value, why) in [
            ("Effect", json!("Permit"), "Invalid effect: Permit"),
            ("NotAction", json!("x"), "Has prohibited field NotAction"),
            (
                "Action",
                json!(["kinesis:*"]),
                "The resource policy cannot contain invalid actions: [kinesis:*].",
            ),
            (
                "Action",
                json!([
                    "kinesis:DeleteStream",
                    "kinesis:PutRecord",
                    "sqs:SendMessage"
                ]),
                r#"The following action names are invalid: "kinesis:DeleteStream", "sqs:SendMessage""#,
            ),
            (
                "Principal",
                json!({"AWS": "*"}),
                "The resource policy cannot contain the wildcard principal.",
            ),
            (
                "Resource",
                json!("*"),
                "The resource policy's resource must be the same as the resource ARN.",
            ),
            (
                "Resource",
                json!([ARN, ARN]),
                "The resource policy must contain exactly one resource.",
            ),
        ] {
            let mut bad = statement();
            bad[element] = value;
            let document = json!({"Version": "2012-10-17", "Statement": bad});
            let error_text = error_message(&document);
            assert!(error_text.ends_with(why), "{error_text}");
        }
        for element in ["Effect", "Principal", "Action", "Resource"] {
            let mut bad = statement();
            bad.as_object_mut().unwrap().remove(element);
            let document = json!({"Version": "2012-10-17", "Statement": [bad]});
            assert_eq!(
                error_message(&document),
                format!("Missing required field {element}")
            );
        }
    }

    #[test]
    fn statement_offsets_are_found_in_policy_text() {
        let good = statement().to_string();
        let bad = good.replace("PutRecord", "Put*");
        let text = format!("{{\"Version\": \"2012-10-17\",\n \"Statement\": [{good},\n{bad}]}}");
        let error = normalize(&text, ARN, PolicyTarget::Stream)
            .unwrap_err()
            .message;
        let column = 16 + good.len();
        assert!(
            error.contains(&format!("invalid statement at line 2, column {column}: ")),
            "{error}"
        );
    }
}
