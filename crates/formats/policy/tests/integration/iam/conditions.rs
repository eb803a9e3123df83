//! Operators of conditions: "IAM JSON policy elements: Condition operators", "Single-valued vs. multivalued context
//! keys".

use levada_policy::iam::{Caller, Context, Outcome, Policy, Request};
use serde_json::{Value, json};

use crate::iam::support::{check, outcome};

/// A statement with one condition, values of its key for which the condition holds, and others. `null` stands for a
/// missing key.
fn on(
    operator: &str,
    operands: Value,
    holding: &[Value],
    others: &[Value],
) -> (Value, Vec<Value>, Vec<Value>) {
    let request = |value: &Value| match value {
        Value::Null => json!({}),
        value => json!({"context": {"the:Key": value}}),
    };
    (
        json!({"Condition": {operator: {"The:key": operands}}}),
        holding.iter().map(request).collect(),
        others.iter().map(request).collect(),
    )
}

#[test]
fn string_operators_compare_strings() {
    check(&[
        on(
            "StringEquals",
            json!(["a", "b*"]),
            &[json!("a"), json!("b*")],
            &[json!("A"), json!("bc"), Value::Null],
        ),
        on(
            "StringNotEquals",
            json!(["a", "b"]),
            &[json!("c"), Value::Null],
            &[json!("a"), json!("b")],
        ),
        on(
            "StringEqualsIgnoreCase",
            json!("Ab"),
            &[json!("aB")],
            &[json!("abc"), Value::Null],
        ),
        on(
            "StringNotEqualsIgnoreCase",
            json!("Ab"),
            &[json!("x"), Value::Null],
            &[json!("aB")],
        ),
        on(
            "StringLike",
            json!("a*c?"),
            &[json!("abbcd"), json!("acx")],
            &[json!("ac"), json!("Acx"), Value::Null],
        ),
        on(
            "StringNotLike",
            json!("a*"),
            &[json!("b"), Value::Null],
            &[json!("a")],
        ),
        on("stringequals", json!(5), &[json!("5")], &[json!("5.0")]),
        on(
            "BinaryEquals",
            json!("QmluYXJ5"),
            &[json!("QmluYXJ5")],
            &[json!("QmluYXJ6")],
        ),
    ]);
}

#[test]
fn arn_operators_match_arns() {
    let topic = "arn:aws:sns:eu-west-1:111122223333:events";
    for operator in ["ArnEquals", "ArnLike"] {
        check(&[
            on(
                operator,
                json!("arn:aws:sns:*:*:ev*"),
                &[json!(topic)],
                &[json!("arn:aws:sns:eu-west-1:1:x"), Value::Null],
            ),
            on(operator, json!("arn:aws:sns:*"), &[], &[json!(topic)]),
            on(operator, json!("*"), &[], &[json!(topic), json!("events")]),
        ]);
    }
    for operator in ["ArnNotEquals", "ArnNotLike"] {
        check(&[on(
            operator,
            json!("arn:aws:sns:*:*:ev*"),
            &[Value::Null, json!("x")],
            &[json!(topic)],
        )]);
    }
}

#[test]
fn numeric_operators_compare_numbers() {
    check(&[
        on(
            "NumericEquals",
            json!([5, "7"]),
            &[json!("5.0"), json!("7")],
            &[json!("6"), json!("five"), Value::Null],
        ),
        on(
            "NumericNotEquals",
            json!("5"),
            &[json!("6"), Value::Null],
            &[json!("5")],
        ),
        on(
            "NumericLessThan",
            json!("5"),
            &[json!("4.9")],
            &[json!("5"), json!("inf"), json!("")],
        ),
        on(
            "NumericLessThanEquals",
            json!("5"),
            &[json!("5")],
            &[json!("5.1")],
        ),
        on(
            "NumericGreaterThan",
            json!("5"),
            &[json!("5e1")],
            &[json!("5")],
        ),
        on(
            "NumericGreaterThanEquals",
            json!("-5"),
            &[json!("-5")],
            &[json!("-6"), json!("NaN")],
        ),
    ]);
}

#[test]
fn date_operators_compare_dates() {
    let noon = "2026-11-28T12:00:00Z";
    check(&[
        on(
            "DateEquals",
            json!(noon),
            &[json!("2026-11-28T13:00:00+01:00"), json!("1795867200")],
            &[json!("2026-11-28"), Value::Null],
        ),
        on(
            "DateNotEquals",
            json!(noon),
            &[json!("2026-11-28"), Value::Null],
            &[json!(noon)],
        ),
        on(
            "DateLessThan",
            json!(noon),
            &[json!("2026-11-28")],
            &[json!(noon), json!("soon")],
        ),
        on(
            "DateLessThanEquals",
            json!(noon),
            &[json!(noon)],
            &[json!("2026-11-28T12:00:01Z")],
        ),
        on(
            "DateGreaterThan",
            json!(noon),
            &[json!("2026-11-29")],
            &[json!(noon)],
        ),
        on(
            "DateGreaterThanEquals",
            json!(1795867200),
            &[json!(noon)],
            &[json!("2026")],
        ),
    ]);
}

#[test]
fn conditions_can_test_the_request_time() {
    let mut context = Context::new();
    context.insert_now(1_795_867_200_999);
    let request = Request {
        caller: Caller::Anonymous,
        action: "sqs:SendMessage",
        resource: crate::iam::support::QUEUE,
        context: &context,
    };
    for (condition, expected) in [
        (
            json!({"DateEquals": {"aws:CurrentTime": "2026-11-28T12:00:00Z"}}),
            Outcome::Allow,
        ),
        (
            json!({"DateLessThan": {"aws:CurrentTime": "2026-11-28T12:00:00Z"}}),
            Outcome::NoMatch,
        ),
        (
            json!({"NumericEquals": {"aws:EpochTime": "1795867200"}}),
            Outcome::Allow,
        ),
    ] {
        let text = crate::iam::support::policy_of(&json!({"Condition": condition}));
        let policy = Policy::parse(&text).expect("a policy");
        assert_eq!(policy.evaluate(&request).outcome, expected, "{text}");
    }
}

#[test]
fn bool_ip_address_and_null_operators_match() {
    check(&[
        on(
            "Bool",
            json!("true"),
            &[json!("true"), json!("TRUE")],
            &[json!("false"), json!("1"), Value::Null],
        ),
        on("Bool", json!(false), &[json!("false")], &[json!("true")]),
        on(
            "IpAddress",
            json!(["203.0.113.0/24", "2001:db8::1"]),
            &[json!("203.0.113.9"), json!("2001:DB8:0::1")],
            &[
                json!("203.0.114.9"),
                json!("2001:db8::2"),
                json!("here"),
                Value::Null,
            ],
        ),
        on(
            "NotIpAddress",
            json!("203.0.113.0/24"),
            &[json!("203.0.114.9"), Value::Null],
            &[json!("203.0.113.9")],
        ),
        on(
            "Null",
            json!("true"),
            &[Value::Null, json!([])],
            &[json!("x")],
        ),
        on("Null", json!(false), &[json!("x")], &[Value::Null]),
    ]);
}

#[test]
fn if_exists_holds_when_the_key_is_missing() {
    check(&[
        on(
            "StringEqualsIfExists",
            json!("a"),
            &[json!("a"), Value::Null],
            &[json!("b")],
        ),
        on(
            "NumericLessThanIfExists",
            json!("5"),
            &[json!("4"), Value::Null],
            &[json!("6")],
        ),
        on(
            "ForAnyValue:StringLikeIfExists",
            json!("a*"),
            &[json!(["x", "ab"]), Value::Null],
            &[json!(["x"])],
        ),
    ]);
}

/// AWS's services accept a condition whose list is empty.
#[test]
fn condition_with_empty_value_list_grants_nothing() {
    let key = json!({"context": {"k": "a"}});
    for operator in [
        "StringEquals",
        "StringNotEquals",
        "StringLikeIfExists",
        "ForAllValues:StringEquals",
        "ForAnyValue:ArnLike",
        "NumericLessThan",
        "NotIpAddress",
        "Null",
    ] {
        for request in [&json!({}), &key] {
            let statement = json!({"Condition": {operator: {"k": []}}});
            let actual = outcome(&statement, request);
            assert_eq!(actual, Outcome::NoMatch, "{operator} {request}");
        }
    }
    // A Deny with an empty list of exceptions applies to every caller.
    let denying = |operator: &str| {
        let statement = json!({"Effect": "Deny", "Condition": {operator: {"k": []}}});
        outcome(&statement, &key)
    };
    assert_eq!(denying("StringNotEquals"), Outcome::Deny);
    assert_eq!(denying("StringEquals"), Outcome::NoMatch);
}

#[test]
fn set_operators_evaluate_multivalued_keys() {
    let (ab, ac, cd) = (json!(["a", "b"]), json!(["a", "c"]), json!(["c", "d"]));
    check(&[
        on(
            "ForAllValues:StringEquals",
            json!(["a", "b"]),
            &[ab.clone(), json!("a"), Value::Null, json!([])],
            &[ac.clone(), cd.clone()],
        ),
        on(
            "ForAnyValue:StringEquals",
            json!(["a", "b"]),
            &[ab.clone(), ac.clone()],
            &[cd.clone(), Value::Null, json!([])],
        ),
        on(
            "ForAllValues:StringNotEquals",
            json!(["a", "b"]),
            &[cd.clone(), Value::Null],
            &[ac.clone(), ab.clone()],
        ),
        on(
            "ForAnyValue:StringNotEquals",
            json!(["a", "b"]),
            &[cd.clone(), ac.clone()],
            &[ab.clone(), Value::Null],
        ),
        // Without a prefix: one value must match, and with `Not` none may.
        on(
            "StringEquals",
            json!(["a", "b"]),
            std::slice::from_ref(&ac),
            std::slice::from_ref(&cd),
        ),
        on("StringNotEquals", json!(["a", "b"]), &[cd], &[ac]),
    ]);
}

#[test]
fn all_operators_and_keys_must_hold() {
    let statement = json!({"Condition": {
        "StringEquals": {"a": "1", "b": ["2", "3"]},
        "Bool": {"aws:SecureTransport": "true"},
    }});
    check(&[(
        statement,
        vec![json!({"context": {"a": "1", "b": "3", "aws:securetransport": "true"}})],
        vec![
            json!({"context": {"a": "1", "aws:securetransport": "true"}}),
            json!({"context": {"a": "1", "b": "4", "aws:securetransport": "true"}}),
            json!({"context": {"a": "1", "b": "3", "aws:securetransport": "false"}}),
        ],
    )]);
}

#[test]
fn variables_are_substituted_in_condition_values() {
    check(&[(
        json!({"Condition": {"StringEquals": {"a": "${b}"}}}),
        vec![json!({"context": {"a": "x", "b": "x"}})],
        vec![
            json!({"context": {"a": "x", "b": "y"}}),
            json!({"context": {"a": "${b}"}}),
        ],
    )]);
    // With an unknown variable a statement that allows does not apply, and one that denies does.
    let mut statement = json!({"Condition": {"StringNotEquals": {"a": "${b}"}}});
    let known = json!({"context": {"a": "x", "b": "y"}});
    let unknown = json!({"context": {"a": "x"}});
    assert_eq!(outcome(&statement, &known), Outcome::Allow);
    assert_eq!(outcome(&statement, &unknown), Outcome::NoMatch);
    statement["Effect"] = json!("Deny");
    assert_eq!(outcome(&statement, &unknown), Outcome::Deny);
}
