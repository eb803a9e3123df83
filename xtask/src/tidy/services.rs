//! Rules for `crates/services`: a service gets the time from its context and uses typed documents, its workers read through
//! the route runtime, and the gateway depends on no service.

use serde_json::Value;

use super::source;

/// Files that may index JSON by a string literal, each with the user payload that it handles.
const PAYLOAD_FILES: &[(&str, &str)] = &[
    (
        "crates/services/lambda/src/function_urls/response.rs",
        "a function's HTTP response",
    ),
    (
        "crates/services/lambda/src/workers/batch_result.rs",
        "a function's response to a batch",
    ),
    (
        "crates/services/s3/src/normalize.rs",
        "an object store's event, whose other members are passed on",
    ),
    ("crates/services/s3/src/seaweed.rs", "an event of SeaweedFS"),
];

/// Clocks that the simulator does not control, as (module or type, item).
const SYSTEM_CLOCKS: &[(&str, &str)] = &[
    ("SystemTime", "now"),
    ("Utc", "now"),
    ("std::time", "Instant"),
    ("clock", "wall"),
];

/// Calls that load records without a memory permit, after whitespace is removed.
const DIRECT_READS: &[&str] = &[
    "broker.receive(",
    "broker().receive(",
    "queues()?.receive(",
    ".receive_guarded(",
    ".receive_from_partition(",
    ".receive_in(",
    ".read_shard",
    ".await_shard(",
];

/// Substrings of the paths that may read directly: code that serves a request, or reads one of Levada's own logs.
const DIRECT_READERS: &[&str] = &[
    "/src/actions",
    "/src/admin",
    "/src/topology.rs",
    "/cloudtrail/src/event_stream.rs",
    "/cloudwatch/src/store/",
    "/video/src/store/",
];

/// Findings for one file.
pub(super) fn check_source(path: &str, text: &str) -> Vec<String> {
    if !path.starts_with("crates/services/") || !source::is_production_file(path) {
        return Vec::new();
    }
    let code = source::production_code(text);
    let mut findings = Vec::new();
    for (parent, item) in SYSTEM_CLOCKS {
        if refers_to(&code, parent, item) {
            findings.push(format!(
                "{path}: uses {parent}::{item}; use the context's clock or tokio::time::Instant"
            ));
        }
    }
    if !DIRECT_READERS.iter().any(|part| path.contains(part)) {
        let compact: String = code.split_whitespace().collect();
        for call in DIRECT_READS.iter().filter(|call| compact.contains(**call)) {
            findings.push(format!(
                "{path}: calls {call}; use drain_queue or drain_stream, which acquire memory before they read"
            ));
        }
    }
    if !PAYLOAD_FILES.iter().any(|(file, _)| *file == path) {
        let lines = (1..).zip(code.lines());
        for (number, _) in lines.filter(|(_, line)| indexes_by_literal(line)) {
            findings.push(format!(
                "{path}:{number}: indexes by a string literal; use a struct, or for a user's payload add the file to \
                 xtask/src/tidy/services.rs"
            ));
        }
    }
    findings
}

/// Findings for the gateway's dependencies in `cargo metadata`. Its tests may use services.
pub(super) fn check_gateway(metadata: &Value) -> Vec<String> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    packages
        .filter(|package| package["name"] == "levada-gateway")
        .filter_map(|package| package["dependencies"].as_array())
        .flatten()
        .filter(|dependency| dependency["kind"] != "dev")
        .filter_map(|dependency| dependency["path"].as_str()?.split_once("/crates/services/"))
        .map(|(_, name)| {
            format!(
                "levada-gateway depends on the service {name}; register it in levada-server instead"
            )
        })
        .collect()
}

/// Whether the code has `parent::item` or `parent::{.., item, ..}`.
fn refers_to(code: &str, parent: &str, item: &str) -> bool {
    let is_separator = |c: char| !source::is_identifier(c);
    code.split(&format!("{parent}::")).skip(1).any(|rest| {
        let names = match rest.strip_prefix('{') {
            Some(group) => group.split('}').next(),
            None => rest.split(is_separator).next(),
        };
        names.is_some_and(|names| names.split(is_separator).any(|name| name == item))
    })
}

/// An index directly follows an expression. In formatted code, an array literal does not.
fn indexes_by_literal(line: &str) -> bool {
    line.match_indices("[\"").any(|(at, _)| {
        let after_literal = line[at + 2..].split_once('"');
        line[..at].ends_with(|c| source::is_identifier(c) || ")]?".contains(c))
            && after_literal.is_some_and(|(_, rest)| rest.starts_with(']'))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PATH: &str = "crates/services/kms/src/keys.rs";

    #[test]
    fn system_clocks_direct_reads_and_literal_indexes_are_rejected_only_in_service_code() {
        for code in [
            "SystemTime::now()",
            "use std::time::{\n    Duration, Instant,\n};",
            "levada_types::clock::wall()",
            "host.broker()\n    .receive(&queue, options)",
            "broker.read_shard_current(shard, 1, 1, 1)",
            r#"request["KeyId"]"#,
            r#"parse()?["KeyId"]"#,
            "#[cfg(test)]\nmod tests;\nuse std::time::Instant;",
        ] {
            assert_eq!(check_source(PATH, code).len(), 1, "{code}");
            for exempt in [
                "crates/services/kms/src/keys/tests.rs",
                "crates/services/kms/tests/keys.rs",
                "crates/cli/src/main.rs",
            ] {
                assert!(check_source(exempt, code).is_empty(), "{exempt}");
            }
        }
    }

    #[test]
    fn similar_code_is_accepted() {
        for code in [
            "use std::time::Duration;\nuse tokio::time::Instant;",
            r#"f(["a"], &["b"], vec!["c"], "d[")"#,
            "// SystemTime::now()",
            "#[cfg(test)]\nmod tests {\n    use std::time::Instant;\n}",
        ] {
            assert!(check_source(PATH, code).is_empty(), "{code}");
        }
    }

    #[test]
    fn the_gateway_cannot_depend_on_a_service() {
        let dependencies = json!([
            {"path": "/x/crates/platform/host"},
            {"path": "/x/crates/services/sqs", "kind": "dev"},
            {"path": "/x/crates/services/kms"},
        ]);
        let findings = check_gateway(
            &json!({"packages": [{"name": "levada-gateway", "dependencies": dependencies}]}),
        );
        assert!(matches!(&findings[..], [only] if only.contains("kms")));
    }
}
