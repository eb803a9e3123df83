//! Tests the additional operators, the errors and the limits of event patterns.
//!
//! Sources: "Comparison operators" and "Content filtering" in EventBridge's guide and, for error messages and arrays,
//! the rules library aws/event-ruler.

use levada_policy::pattern::{Pattern, PatternError};
use levada_policy::work::Budget;
use levada_types::limits::{
    PATTERN_ALTERNATIVES_MAX, PATTERN_CHARS_MAX, PATTERN_DEPTH_MAX, PATTERN_KEYS_MAX,
};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::filter::support::{generated, plain};

fn parsed(text: &str) -> Pattern {
    Pattern::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn rejection_message(text: &str) -> String {
    match Pattern::parse(text) {
        Ok(_) => format!("{text} is taken"),
        Err(error) => error.to_string(),
    }
}

/// Checks the value of the key "a" in an event.
fn check(cases: &[(Value, &[Value], &[Value])]) {
    for (conditions, passing, others) in cases {
        let pattern = parsed(&json!({ "a": conditions }).to_string());
        for value in *passing {
            assert!(
                pattern.matches(&json!({ "a": value }), &Budget::unlimited()),
                "{conditions} takes {value}"
            );
        }
        for value in *others {
            assert!(
                !pattern.matches(&json!({ "a": value }), &Budget::unlimited()),
                "{conditions} leaves {value}"
            );
        }
    }
}

#[test]
fn each_operator_matches_the_expected_values() {
    check(&[
        (
            json!(["x", 1.5, true, null]),
            &[
                json!("x"),
                json!(1.50),
                json!(true),
                json!(null),
                json!(["y", 1.5]),
            ],
            &[
                json!("X"),
                json!("1.5"),
                json!(false),
                json!(""),
                json!([]),
                json!({"a": "x"}),
            ],
        ),
        (
            json!([{"prefix": {"equals-ignore-case": "EventB"}}]),
            &[json!("eventbridge"), json!("EVENTB")],
            &[json!("event"), json!(1)],
        ),
        (
            json!([{"suffix": {"equals-ignore-case": ".png"}}]),
            &[json!("a.PNG"), json!(".png")],
            &[json!("png"), json!(null)],
        ),
        (
            json!([{"anything-but": {"suffix": ".png"}}]),
            &[json!("a.jpg"), json!(1), json!(["a.png", "b.gif"])],
            &[json!("a.png"), json!([])],
        ),
        (
            json!([{"anything-but": {"equals-ignore-case": ["initializing", "stopped"]}}]),
            &[json!("running")],
            &[json!("INITIALIZING"), json!("Stopped")],
        ),
        (
            json!([{"anything-but": {"prefix": ["us-", "eu-"]}}]),
            &[json!("ap-south-1")],
            &[json!("us-east-1"), json!("eu-west-1")],
        ),
        (
            json!([{"anything-but": {"wildcard": "*/lib/*"}}]),
            &[json!("/src/a")],
            &[json!("/lib/a")],
        ),
        (
            json!([{"cidr": "10.0.0.0/24"}, {"cidr": "fd00::/8"}]),
            &[json!("10.0.0.255"), json!("fd00::1")],
            &[json!("10.0.1.0"), json!("ten")],
        ),
        // Epoch seconds are in range. Epoch milliseconds are not, so they support only equality.
        (
            json!([{"numeric": [">", 1_700_000_000.5, "<=", 5e9]}]),
            &[json!(1_700_000_001), json!(5_000_000_000_u64)],
            &[
                json!(1_700_000_000),
                json!(1_700_000_000_000_u64),
                json!("1700000001"),
            ],
        ),
        (
            json!([1_700_000_000_000_u64]),
            &[json!(1_700_000_000_000_u64)],
            &[json!(1_700_000_000_001_u64)],
        ),
        (
            json!([{"exists": true}]),
            &[json!(null), json!([1])],
            &[json!({"b": 1}), json!([])],
        ),
        (
            json!([{"exists": false}]),
            &[json!({"b": 1}), json!([])],
            &[json!(null)],
        ),
    ]);
    assert!(parsed(r#"{"a": [{"exists": false}]}"#).matches(&json!({}), &Budget::unlimited()));
    assert!(!parsed(r#"{"a": [{"exists": false}]}"#).matches(&json!([]), &Budget::unlimited()));
}

/// Records as Lambda filters them.
#[test]
fn patterns_filter_lambda_event_records() {
    let record = json!({
        "messageId": "1",
        "body": {"RecordNumber": 1234, "RequestCode": "BBBB", "items": [{"sku": "a", "n": 1}, {"sku": "b", "n": 2}]},
        "awsRegion": "us-east-1",
    });
    let cases = [
        (r#"{"body": {"RequestCode": ["BBBB"]}}"#, true),
        (
            r#"{"body": {"RequestCode": ["BBBB"], "RecordNumber": [{"numeric": ["<", 1000]}]}}"#,
            false,
        ),
        (
            r#"{"body": {"$or": [{"RequestCode": ["A"]}, {"RecordNumber": [1234]}]}}"#,
            true,
        ),
        (
            r#"{"$or": [{"awsRegion": ["eu"]}, {"messageId": ["2"]}]}"#,
            false,
        ),
        // Both values must be in one element of the array.
        (r#"{"body": {"items": {"sku": ["b"], "n": [2]}}}"#, true),
        (r#"{"body": {"items": {"sku": ["a"], "n": [2]}}}"#, false),
        // An object is not a leaf value.
        (r#"{"body": ["BBBB"]}"#, false),
    ];
    for (text, expected) in cases {
        assert_eq!(
            parsed(text).matches(&record, &Budget::unlimited()),
            expected,
            "{text}"
        );
    }
    let text_body = json!({"body": "BBBB"});
    assert!(!parsed(cases[0].0).matches(&text_body, &Budget::unlimited()));
    assert!(parsed(r#"{"body": ["BBBB"]}"#).matches(&text_body, &Budget::unlimited()));
}

#[test]
fn parse_errors_report_reason_and_position() {
    let cases = [
        (r#"{"a": "x"}"#, "\"a\" must be an object or an array", 8),
        (
            r#"{"a": [{"startswith": "x"}]}"#,
            "Unrecognized match type startswith",
            24,
        ),
        (
            r#"{"a": [{"anything-but": {"cidr": "10.0.0.0/8"}}]}"#,
            "Unsupported anything-but pattern: cidr",
            35,
        ),
        (
            r#"{"a": [{"prefix": {"suffix": "x"}}]}"#,
            "Unsupported prefix pattern: suffix",
            31,
        ),
        (r#"{"a": []}"#, "Empty arrays are not allowed", 9),
        ("{}", "Empty objects are not allowed", 3),
        (r#"["a"]"#, "Filter is not an object", 2),
        (r#""a""#, "Filter is not an object", 2),
        ("null", "Filter is not an object", 5),
    ];
    for (text, message, column) in cases {
        let expected =
            format!("{message}\n at [Source: (String)\"{text}\"; line: 1, column: {column}]");
        assert_eq!(rejection_message(text), expected);
    }
    // The position refers to the original text, not to its compact form.
    let lines = rejection_message("{\n  \"a\": [\n    {\"numeric\": [\">\", 6e9]}]}");
    assert!(
        lines.starts_with("Value must be between -5.0E9 and 5.0E9, inclusive\n"),
        "{lines}"
    );
    assert!(lines.ends_with("; line: 3, column: 26]"), "{lines}");
    for text in ["", "{", r#"{"a": [1]} x"#, "{'a': [1]}"] {
        assert!(
            matches!(Pattern::parse(text), Err(PatternError::Json(_))),
            "{text}"
        );
    }
}

#[test]
fn patterns_over_the_limits_are_rejected() {
    let padded = |length: usize| format!("{:length$}", r#"{"é": [1]}"#);
    assert!(Pattern::parse(&padded(PATTERN_CHARS_MAX)).is_ok());
    assert_eq!(
        Pattern::parse(&padded(PATTERN_CHARS_MAX + 1)),
        Err(PatternError::TooLong)
    );

    let depth = PATTERN_DEPTH_MAX as usize;
    let deep = |depth: usize| format!("{}[1]{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
    assert!(Pattern::parse(&deep(depth)).is_ok());
    assert!(rejection_message(&deep(depth + 1)).starts_with("More than 100 levels of objects\n"));

    let wide = |keys: usize| {
        let keys: Vec<String> = (0..keys).map(|key| format!(r#""{key}":[1]"#)).collect();
        format!("{{{}}}", keys.join(","))
    };
    assert!(Pattern::parse(&wide(PATTERN_KEYS_MAX)).is_ok());
    assert_eq!(
        Pattern::parse(&wide(PATTERN_KEYS_MAX + 1)),
        Err(PatternError::TooComplex)
    );

    // 2 by 2 by 2 …
    let choices = |choices: u32| {
        let one = r#"{"$or":[{"a":[1]},{"b":[1]}]}"#;
        let keys: Vec<String> = (0..choices)
            .map(|key| format!(r#""{key}":{one}"#))
            .collect();
        format!("{{{}}}", keys.join(","))
    };
    assert!(Pattern::parse(&choices(PATTERN_ALTERNATIVES_MAX.ilog2())).is_ok());
    let more = choices(PATTERN_ALTERNATIVES_MAX.ilog2() + 1);
    assert_eq!(Pattern::parse(&more), Err(PatternError::TooComplex));
}

/// Each half of 16 keys is satisfied by some element. That exceeds the number of retained term sets, but must not
/// affect the result.
#[test]
fn event_with_many_partial_matches_is_evaluated_correctly() {
    let keys: Vec<String> = (0..16).map(|key| format!("k{key}")).collect();
    let conditions: Value = keys.iter().map(|key| (key.clone(), json!([1]))).collect();
    let pattern = parsed(&json!({"all": {"in": conditions}}).to_string());
    let element = |chosen: u32| -> Value {
        let chosen = keys
            .iter()
            .enumerate()
            .filter(|(key, _)| chosen & (1 << key) != 0);
        chosen.map(|(_, key)| (key.clone(), json!(1))).collect()
    };
    let halves = (0..1_u32 << 16).filter(|chosen| chosen.count_ones() == 8);
    let mut elements: Vec<Value> = halves.map(element).collect();
    assert_eq!(elements.len(), 12_870);
    assert!(!pattern.matches(
        &json!({"all": [{"in": elements}, {"in": elements}]}),
        &Budget::unlimited()
    ));
    elements.insert(7_000, element((1 << 16) - 1));
    assert!(pattern.matches(
        &json!({"all": [{"in": [1]}, {"in": elements}]}),
        &Budget::unlimited()
    ));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn patterns_agree_with_naive_evaluation(
        pattern in generated::event_pattern(),
        events in prop::collection::vec(generated::body(), 1..8),
    ) {
        if let Ok(parsed) = Pattern::parse(&pattern.to_string()) {
            for event in &events {
                let expected = plain::body_passes(&pattern, event);
                prop_assert_eq!(parsed.matches(event, &Budget::unlimited()), expected, "{} {}", pattern, event);
            }
        }
    }
}
