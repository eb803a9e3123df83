//! Runs each row of the tables in docs/operations/policies.md.

use std::path::Path;

use levada_policy::iam::Outcome;
use serde_json::Value;

use crate::iam::support::outcome;

#[test]
fn documented_policy_examples_give_the_documented_decisions() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/operations/policies.md");
    let page = std::fs::read_to_string(&path).expect("docs/operations/policies.md can be read");
    let rows: Vec<Vec<&str>> = page
        .lines()
        .filter(|line| line.starts_with("| `{"))
        .map(|line| {
            let cells = line.trim_matches('|').split('|');
            cells.map(|cell| cell.trim().trim_matches('`')).collect()
        })
        .collect();
    assert!(rows.len() > 15, "{} rows were found", rows.len());
    for row in rows {
        let [statement, request, expected] = row[..] else {
            panic!("{row:?} has the wrong number of columns");
        };
        let json = |text: &str| -> Value { serde_json::from_str(text).expect(text) };
        let expected = match expected {
            "allowed" => Outcome::Allow,
            "denied" => Outcome::Deny,
            "no match" => Outcome::NoMatch,
            other => panic!("{other} is not an outcome"),
        };
        assert_eq!(
            outcome(&json(statement), &json(request)),
            expected,
            "{row:?}"
        );
    }
}
