//! Examples and properties of filter patterns.
#![expect(clippy::disallowed_methods, reason = "tests run without a node")]

use levada_host::expressions::Budget;
use proptest::prelude::*;

use super::Pattern;

fn check(message: &str, matching: &[&str], other: &[&str]) {
    for text in matching.iter().chain(other) {
        let pattern = Pattern::parse(text, &Budget::unlimited()).unwrap();
        assert_eq!(
            pattern.matches(message, &Budget::unlimited()),
            matching.contains(text),
            "{text}"
        );
    }
}

#[test]
fn term_patterns_match_unstructured_text() {
    check(
        r#"[ERROR] order 1234 "größe" failed"#,
        &[
            "",
            r#"" ""#,
            "failed ERROR",
            "?WARN ?ERROR",
            "ERROR -retry",
            "order ?absent",
            r#""order 1234""#,
            r#""\"größe\"""#,
            r"%order\s[\d]{4}%",
        ],
        &[
            "error",
            "ERROR retry",
            "?WARN ?INFO",
            "ERROR - failed",
            r#""1234 order""#,
            r"%\w{32}%",
        ],
    );
}

#[test]
fn json_patterns_match_selected_properties() {
    let document = r#"{"level":"ERROR","ms":12.5,"id":9007199254740993,"ok":false,"user":null,"a.b":1,"items":[{"sku":"ab-1"},{"sku":"cd-2"}]}"#;
    for prefix in ["", "2026-01-01T00:00:00Z\tINFO\t"] {
        check(
            &format!("{prefix}{document}\n"),
            &[
                r#"{$.level="ERROR"}"#,
                "{ $.level = E*R }",
                "{ $.ms > 1e1 && $.ms <= 12.5 }",
                "{ $.ok IS FALSE }",
                "{ $.user is null }",
                "{ $.other NOT EXISTS }",
                "{ $.['a.b'] = 1.0 }",
                "{ $.items[1].sku = cd-* }",
                "{ $.items[*].sku = %^cd% }",
                "{ $.* = ERROR }",
                "{ $.ms > 1 || $.ms = 2 && $.ms = 3 }",
            ],
            &[
                "{ $.level = ERR }",
                "{ $.other != 1 }",
                "{ $.user NOT EXISTS }",
                "{ $.items = * }",
                "{ $.level > 1 }",
                "{ $.id = 9007199254740992 }",
                "{ ($.ms > 1 || $.ms = 2) && $.ms = 3 }",
            ],
        );
    }
    check("} not JSON {", &[], &["{ $.a NOT EXISTS }"]);
}

#[test]
fn space_delimited_patterns_match_fields() {
    check(
        r#"10.0.0.7 - [01/Jan/2026:10:00:00 +0000] "GET /cart.html HTTP/1.1" 503 2048"#,
        &[
            "[]",
            "[...]",
            "[ip, user, time, request = *.html*, status = 5*, bytes > 1000]",
            "[..., status = 404 || status = 503, bytes]",
            "[ip = 10.*, ...]",
            "[ip, ..., bytes = 2048]",
            "[,,,, status != 200,]",
            "[ip, rest = *2048]",
            "[..., status, bytes < 1 || status = 503]",
        ],
        &[
            "[..., status = 4*, bytes]",
            "[a, b, c, d, e, f, g]",
            "[a, b, c, ..., d, e, f, g]",
            "[ip != 10.* && ip != 11.*, rest]",
        ],
    );
}

#[test]
fn invalid_pattern_errors_report_the_cause() {
    let nested = format!("{{{}", "(".repeat(1_000));
    for (text, cause) in [
        ("\"open", "character 1: the closing quote"),
        ("{ $.a = 1", "character 10: expected '}'"),
        ("{ a = 1 }", "expected '$'"),
        ("{ $.a = 'b' }", "double quotes"),
        ("{ $.a > b }", "requires a number"),
        ("[a] b", "end of the pattern"),
        ("[a, a]", "duplicate"),
        ("[a = 1 || b = 2]", "unknown field 'b'"),
        ("%a% %b% %c%", "at most 2"),
        ("%a{999}{999}%", "size limit"),
        (nested.as_str(), "nested"),
    ] {
        let error = Pattern::parse(text, &Budget::unlimited()).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

proptest! {
    #[test]
    fn quoted_term_matches_as_a_substring(term in r#"[aé"\\%?]{1,3}"#, message in r#"[aé"\\%? ]{0,30}"#) {
        let pattern = Pattern::parse(&serde_json::to_string(&term).unwrap(), &Budget::unlimited()).unwrap();
        prop_assert_eq!(pattern.matches(&message, &Budget::unlimited()), message.contains(&term));
    }

    #[test]
    fn wildcards_agree_with_regular_expressions(operand in "[aé*]{1,5}", value in "[aé]{1,5}") {
        let wildcards = Pattern::parse(&format!("[field = {operand}]"), &Budget::unlimited()).unwrap();
        let regex = regex::Regex::new(&format!("^{}$", operand.replace('*', ".*"))).unwrap();
        prop_assert_eq!(wildcards.matches(&value, &Budget::unlimited()), regex.is_match(&value));
    }
}
