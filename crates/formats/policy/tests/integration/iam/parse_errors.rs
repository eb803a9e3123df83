//! Tests the errors for invalid policies. The messages are Levada's, because each AWS service has a single message for
//! all of them.

use levada_policy::iam::{Policy, PolicyError};
use serde_json::{Value, json};

use crate::iam::support::policy_of;

fn rejection_message(text: &str) -> String {
    match Policy::parse(text) {
        Ok(_) => format!("{text} is taken"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn invalid_documents_are_rejected() {
    let cases = [
        ("[]", "expected a JSON object"),
        ("{}", "Statement is missing or empty"),
        (r#"{"Statement": []}"#, "Statement is missing or empty"),
        (
            r#"{"Statement": "x"}"#,
            "Statement must be an object or an array",
        ),
        (
            r#"{"Version": "2020-01-01"}"#,
            "Version must be 2012-10-17 or 2008-10-17",
        ),
        (r#"{"Id": 5}"#, "Id must be a string"),
        (r#"{"Rules": []}"#, "unknown policy element \"Rules\""),
        (r#"{"Id": "a", "Id": "b"}"#, "duplicate key \"Id\""),
    ];
    for (text, reason) in cases {
        assert_eq!(
            rejection_message(text),
            format!("malformed policy document: {reason}")
        );
    }
    assert!(rejection_message("{").contains("Unexpected end-of-input"));
    assert!(rejection_message(&"[".repeat(10_000)).contains("nested too deeply"));
    let long = format!("{{\"Id\": \"{}\"}}", "x".repeat(30 * 1_024));
    assert_eq!(Policy::parse(&long), Err(PolicyError::TooLarge(30 * 1_024)));
}

#[test]
fn invalid_statements_are_rejected() {
    let with = |name: &str, value: Value| json!({ name: value });
    let cases = [
        (
            with("Effect", json!("allow")),
            "Effect must be Allow or Deny",
        ),
        (with("Sid", json!(1)), "Sid must be a string"),
        (
            with("Extra", json!(1)),
            "unknown statement element \"Extra\"",
        ),
        (
            json!({"NotAction": "x", "Action": "y"}),
            "use an element or its Not form, not both",
        ),
        (
            json!({"NotPrincipal": "*", "Principal": "*"}),
            "use an element or its Not form, not both",
        ),
        (
            json!({"NotResource": "*", "Resource": "*"}),
            "use an element or its Not form, not both",
        ),
        (
            with("Action", json!([])),
            "Action must not be an empty array",
        ),
        (
            with("Action", json!("")),
            "Action must be a string, or an array of strings",
        ),
        (
            with("Resource", json!([1])),
            "Resource must be a string, or an array of strings",
        ),
        (
            with("Resource", json!("${x")),
            "a policy variable in \"${x\" has no closing brace",
        ),
        (
            with("Principal", json!("444455556666")),
            "Principal must be",
        ),
        (with("Principal", json!({})), "Principal must be"),
        (
            with("Principal", json!({"AWS": []})),
            "the list of \"AWS\" principals is empty",
        ),
        (
            with("Principal", json!({"AWS": [1]})),
            "principals of type \"AWS\" must be strings",
        ),
        (
            with("Principal", json!({"AWS": "arn:aws:iam::*:root"})),
            "a wildcard is allowed only as the whole value",
        ),
        (
            with("Principal", json!({"User": "x"})),
            "unknown principal type \"User\"",
        ),
        (with("Condition", json!([])), "Condition must be an object"),
        (
            with("Condition", json!({"Bool": 1})),
            "Bool must be an object of condition keys and values",
        ),
        (
            with("Condition", json!({"Equals": {"a": "b"}})),
            "unknown condition operator \"Equals\"",
        ),
        (
            with("Condition", json!({"NullIfExists": {"a": "true"}})),
            "unknown condition operator \"NullIfExists\"",
        ),
        (
            with("Condition", json!({"ForAnyValue:Null": {"a": "true"}})),
            "unknown condition operator \"ForAnyValue:Null\"",
        ),
        (
            with("Condition", json!({"ForSomeValue:Bool": {"a": "b"}})),
            "unknown condition operator prefix \"ForSomeValue\"",
        ),
        (
            with("Condition", json!({"Bool": {"a": [{}]}})),
            "the value of Bool for a must be a string or an array of strings",
        ),
        (
            with("Condition", json!({"Bool": {"a": "yes"}})),
            "Bool on a: \"yes\" is not a valid boolean",
        ),
        (
            with("Condition", json!({"NumericEquals": {"a": "five"}})),
            "\"five\" is not a valid number",
        ),
        (
            with("Condition", json!({"DateEquals": {"a": "soon"}})),
            "\"soon\" is not a valid date",
        ),
        (
            with("Condition", json!({"IpAddress": {"a": "10.0.0.0/99"}})),
            "IPv4 mask bits must be < 33",
        ),
        (
            with("Condition", json!({"Null": {"a": ["true", "false"]}})),
            "only one value is allowed",
        ),
    ];
    for (statement, reason) in cases {
        let actual = rejection_message(&policy_of(&statement));
        assert!(
            actual.starts_with("statement 1 of the policy: ") && actual.contains(reason),
            "{statement}: {actual}"
        );
    }
    let second = r#"{"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "*"}, {"Effect": "Allow", "Principal": "*"}]}"#;
    assert_eq!(
        rejection_message(second),
        "statement 2 of the policy: neither Action nor NotAction is specified"
    );
}
