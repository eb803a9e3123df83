//! Runs each row of the tables in docs/services/sns/filters.md.

use std::path::Path;

use levada_policy::filter::{FilterPolicy, FilterScope};

use crate::filter::support::passes;

/// The cells of the table with these columns, without backticks.
fn rows(page: &str, columns: &[&str]) -> Vec<Vec<String>> {
    let cells = |line: &str| -> Vec<String> {
        let line = line.trim().trim_matches('|').replace("\\|", "\u{0}");
        line.split('|')
            .map(|cell| cell.trim().trim_matches('`').replace('\u{0}', "|"))
            .collect()
    };
    let mut rows = Vec::new();
    let mut inside = false;
    for line in page.lines() {
        if !line.starts_with('|') {
            inside = false;
        } else if inside && !line.starts_with("|---") {
            rows.push(cells(line));
        } else if cells(line) == columns {
            inside = true;
        }
    }
    rows
}

fn page() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/services/sns/filters.md");
    std::fs::read_to_string(&path).expect("docs/services/sns/filters.md can be read")
}

#[test]
fn documented_delivery_examples_hold() {
    let page = page();
    let rows = rows(&page, &["policy", "scope", "message", "delivered"]);
    assert!(rows.len() > 40, "{} rows were found", rows.len());
    for row in rows {
        let [policy, scope, message, delivered] = &row[..] else {
            panic!("{row:?} has the wrong number of columns");
        };
        let scope = match scope.as_str() {
            "attributes" => FilterScope::MessageAttributes,
            "body" => FilterScope::MessageBody,
            other => panic!("{other} is not a scope"),
        };
        let expected = match delivered.as_str() {
            "yes" => true,
            "no" => false,
            other => panic!("{other} is neither yes nor no"),
        };
        assert_eq!(
            passes(policy, scope, message),
            expected,
            "{policy} {message}"
        );
    }
}

#[test]
fn documented_invalid_policies_return_the_documented_errors() {
    let page = page();
    let rows = rows(&page, &["policy", "error message"]);
    assert!(rows.len() > 5, "{} rows were found", rows.len());
    for row in rows {
        let [policy, message_start] = &row[..] else {
            panic!("{row:?} has the wrong number of columns");
        };
        let actual = FilterPolicy::parse(policy, FilterScope::MessageAttributes)
            .err()
            .map(|error| error.to_string());
        let first = actual.as_deref().and_then(|actual| actual.lines().next());
        assert_eq!(first, Some(message_start.as_str()), "{policy}");
    }
}
