//! Tests that each departure from the checklist fails exactly its own check.

use serde_json::{Value, from_value, json};

use super::*;

fn compliant() -> Value {
    let member = |node: &str| {
        let deployment = json!({
            "boot_id": node, "operator_account": "0", "public_url": "https://levada.test", "sync_latency_us": 500,
            "is_release_build": true, "has_supported_file_system": true, "built_in_buckets": false,
            "enforces_auth": true, "authenticates_peers": true, "encrypts_data": true,
            "lacks_root_key_file": true, "isolates_functions": true, "has_audit_log": true,
        });
        json!({ "node": node, "zone": node, "version": "1", "holds": true, "deployment": deployment })
    };
    let members = ["n1", "n2", "n3", "n4", "n5"].map(member);
    json!({
        "members": members,
        "upgrade": { "members": members },
        "backups": [{ "age_ms": 1_000, "interval_ms": 15_000 }, { "age_ms": 24 * 3_600_000 }],
        "accounts": [{ "account": "0" }, { "account": "1", "quotas": { "stored_bytes": { "limit": 1 } } }],
        "checks": { "is_restricted": false, "is_incomplete": false, "without_dead_letters": { "count": 0 } },
    })
}

fn problems(document: &Value) -> Vec<String> {
    let checks = from_value(document["checks"].clone()).unwrap();
    let all = Documents {
        status: from_value(document.clone()).unwrap(),
        report: from_value(document.clone()).unwrap(),
        quotas: from_value(document.clone()).unwrap(),
        resources: [("1".to_owned(), Ok(checks))].into(),
    };
    let findings = check(&all, &[]).into_iter();
    let problems = findings.filter(|finding| finding.severity > Severity::Note);
    problems.map(|finding| finding.text).collect()
}

#[test]
fn each_departure_fails_its_check() {
    assert_eq!(problems(&compliant()), [""; 0]);
    let last = |name: &str| format!("/members/4/deployment/{name}");
    let all_last = |names: &[(&str, &'static str)]| {
        Vec::from_iter(
            names
                .iter()
                .map(|(name, check)| (last(name), json!(false), *check)),
        )
    };
    let two = json!(compliant()["members"].as_array().unwrap()[..2]);
    let mut cases = all_last(&[
        ("is_release_build", "release-build"),
        ("has_supported_file_system", "file-system"),
        ("enforces_auth", "auth"),
        ("authenticates_peers", "peer-auth"),
        ("encrypts_data", "encryption"),
        ("lacks_root_key_file", "root-key-file"),
        ("isolates_functions", "functions"),
        ("has_audit_log", "audit-log"),
    ]);
    cases.extend([
        ("/members".to_owned(), two, "nodes"),
        (last("boot_id"), json!("n1"), "machines"),
        ("/members/4/zone".to_owned(), json!(""), "zones"),
        (
            last("public_url"),
            json!("https://other.test"),
            "public-url",
        ),
        (
            last("public_url"),
            json!("http://levada.test"),
            "public-url client-tls",
        ),
        (last("sync_latency_us"), json!(21_000), "disk-latency"),
        (last("built_in_buckets"), json!(true), "buckets"),
        ("/accounts/1/quotas".to_owned(), json!({}), "quotas"),
        (
            "/backups/0/age_ms".to_owned(),
            json!(3_600_000),
            "continuous-backup",
        ),
        (
            "/backups/1/age_ms".to_owned(),
            json!(27 * 3_600_000),
            "daily-backup",
        ),
        (
            "/upgrade/members/4/holds".to_owned(),
            json!(false),
            "upgrade-hold",
        ),
        (
            "/checks/without_dead_letters/count".to_owned(),
            json!(1),
            "dead-letters",
        ),
        ("/checks/is_restricted".to_owned(), json!(true), "account"),
        ("/checks/is_incomplete".to_owned(), json!(true), "account"),
        (
            "/members/4".to_owned(),
            json!({ "node": "n5", "zone": "z", "error": "refused" }),
            "n5",
        ),
        ("/members/4/deployment".to_owned(), Value::Null, "n5"),
    ]);
    let mut untested = BTreeSet::from_iter(names());
    for (pointer, value, expected) in cases {
        let mut document = compliant();
        *document.pointer_mut(&pointer).unwrap() = value;
        let problems = problems(&document);
        let failed = problems
            .iter()
            .filter_map(|text| text.split([':', ' ']).next());
        assert!(failed.eq(expected.split(' ')), "{pointer}: {problems:?}");
        untested.retain(|name| !expected.split(' ').any(|failed| failed == *name));
    }
    assert_eq!(untested, BTreeSet::new());
}
