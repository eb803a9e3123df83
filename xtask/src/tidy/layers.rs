//! Checks the dependencies between crates, as reported by `cargo metadata`.
//!
//! ARCHITECTURE.md explains the layers. There are four rules: a crate depends only on lower levels, some of those
//! dependencies are forbidden too, each large dependency is used by one crate, and no released crate links a
//! development crate.

use serde_json::Value;

/// Every released crate, with its level. A crate may depend only on strictly lower levels. `levada` is the binary of
/// crates/cli.
const LEVELS: &[(&str, u8)] = &[
    ("levada-types", 0),
    ("levada-descriptors", 0),
    ("levada-engine", 1),
    ("levada-policy", 1),
    ("levada-media", 1),
    ("levada-keys", 1),
    ("levada-flink", 1),
    ("levada-wire", 1),
    ("levada-admin-model", 1),
    ("levada-capacity", 1),
    ("levada-outbound", 2),
    ("levada-shapes", 2),
    ("levada-placement", 2),
    ("levada-storage", 2),
    ("levada-rpc", 2),
    ("levada-client", 2),
    ("levada-replica", 3),
    ("levada-console", 3),
    ("levada-agent", 3),
    ("levada-runner", 3),
    ("levada-sql", 3),
    ("levada-camera", 3),
    ("levada-router", 4),
    ("levada-maintenance", 5),
    ("levada-broker", 6),
    ("levada-cluster", 6),
    ("levada-node", 7),
    ("levada-identity", 7),
    ("levada-host", 8),
    ("levada-worker", 9),
    ("levada-analytics", 10),
    ("levada-cloudtrail", 10),
    ("levada-cloudwatch", 10),
    ("levada-dynamodb", 10),
    ("levada-firehose", 10),
    ("levada-glue", 10),
    ("levada-iam", 10),
    ("levada-kms", 10),
    ("levada-lambda", 10),
    ("levada-logs", 10),
    ("levada-events", 10),
    ("levada-dynamodbstreams", 10),
    ("levada-pipes", 10),
    ("levada-scheduler", 10),
    ("levada-cloudformation", 10),
    ("levada-ssm", 10),
    ("levada-s3", 10),
    ("levada-sns", 10),
    ("levada-sqs", 10),
    ("levada-sts", 10),
    ("levada-tagging", 10),
    ("levada-video", 10),
    // Its channels are delivery streams, so it alone depends on another service.
    ("levada-kinesis", 11),
    ("levada-gateway", 12),
    ("levada-server", 13),
    ("levada", 14),
];

/// Development crates. They may import any crate, and only tests may import them.
const DEVELOPMENT: &[&str] = &[
    "levada-testkit",
    "levada-bench",
    "levada-fuzz-harness",
    "levada-proto",
    "levada-service-tests",
    "levada-sim",
    "xtask",
];

/// Dependencies that the levels would allow but that are forbidden, as (crate, dependency, reason).
const FORBIDDEN: &[(&str, &str, &str)] = &[
    (
        "levada-types",
        "tokio",
        "this crate contains only data types",
    ),
    (
        "levada-engine",
        "tokio",
        "the core is deterministic: no clocks, threads or I/O",
    ),
    (
        "levada-engine",
        "rand",
        "the leader stamps random values into the command",
    ),
    (
        "levada-wire",
        "tokio",
        "protocol codecs must not perform I/O",
    ),
    (
        "levada-policy",
        "tokio",
        "policy evaluation depends only on the policy and the request",
    ),
    (
        "levada-media",
        "tokio",
        "format codecs must not perform I/O",
    ),
    (
        "levada-keys",
        "tokio",
        "cryptographic operations must not perform I/O",
    ),
    (
        "levada-storage",
        "levada-wire",
        "storage is independent of AWS protocols",
    ),
    (
        "levada-rpc",
        "levada-engine",
        "the peer protocol carries commands as bytes",
    ),
    (
        "levada-rpc",
        "levada-wire",
        "peer RPC is independent of AWS protocols",
    ),
    (
        "levada-replica",
        "levada-wire",
        "replication is independent of AWS protocols",
    ),
    (
        "levada-placement",
        "tokio",
        "replica placement is a pure function of metadata",
    ),
    (
        "levada-router",
        "levada-wire",
        "routing is independent of AWS protocols",
    ),
    (
        "levada-broker",
        "levada-wire",
        "the broker is independent of AWS protocols",
    ),
    (
        "levada-cluster",
        "levada-wire",
        "cluster management is independent of partition contents",
    ),
    (
        "levada-node",
        "levada-wire",
        "the node crate serves only peers, not clients",
    ),
    (
        "levada-gateway",
        "levada-cluster",
        "the gateway serves clients and does not manage the cluster",
    ),
    (
        "levada-agent",
        "levada-engine",
        "the agent is a client and uses only the AWS APIs",
    ),
    (
        "levada-agent",
        "levada-storage",
        "the agent manages its own state files",
    ),
    ("levada-agent", "levada-router", "an agent is a client"),
    ("levada-agent", "levada-gateway", "an agent is a client"),
    (
        "levada-runner",
        "levada-server",
        "a supervisor of functions is a client",
    ),
    ("levada-camera", "levada-server", "a camera is a client"),
];

/// Large dependencies, and the only crate that may import each.
const IMPORTERS: &[(&str, &str)] = &[
    ("openraft", "levada-replica"),
    ("raft-engine", "levada-storage"),
    ("sled", "levada-storage"),
    ("tonic", "levada-rpc"),
    ("hyper", "levada-gateway"),
    ("lettre", "levada-sns"),
    ("object_store", "levada-firehose"),
    ("reqwest", "levada-firehose"),
    ("rsa", "levada-keys"),
    ("maud", "levada-console"),
];

/// Allowed violations, as (crate, dependency, reason). An unused entry is reported.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("levada-host", "hyper", "it reads streaming request bodies"),
    (
        "levada-lambda",
        "hyper",
        "it reads streaming request bodies",
    ),
    ("levada-service-tests", "hyper", "it calls the gateway"),
    ("levada-sim", "object_store", "it simulates an object store"),
    ("levada-sns", "hyper", "its tests run HTTP endpoints"),
    ("levada-video", "hyper", "it reads streaming request bodies"),
    ("levada-s3", "hyper", "it reads streaming request bodies"),
    (
        "levada-bench",
        "hyper",
        "the reference that figures are compared with is a bare hyper server",
    ),
    (
        "levada-outbound",
        "hyper",
        "requests go to an address that was judged: a client that looks names up by itself cannot be held to it",
    ),
    (
        "levada-sns",
        "rsa",
        "signatures of topics are made some thousand times a second, with SHA-1 and a number of one length",
    ),
    (
        "levada-runner",
        "hyper",
        "it serves the Runtime API to functions",
    ),
    (
        "levada",
        "object_store",
        "backups list, read and delete objects, where delivery streams write them",
    ),
    (
        "levada-server",
        "object_store",
        "it provides the store of tiered storage to the core",
    ),
    (
        "levada-flink",
        "reqwest",
        "it calls an API over HTTPS that the operator names",
    ),
    (
        "levada-client",
        "reqwest",
        "it calls brokers over HTTPS; elsewhere reqwest is named for the TLS of object_store only",
    ),
];

/// Checks all packages of the workspace, and returns the findings.
pub(super) fn check(metadata: &Value) -> Vec<String> {
    let dependencies = dependencies(metadata);
    let mut findings = Vec::new();
    for name in members(metadata) {
        if level(&name).is_none() && !DEVELOPMENT.contains(&name.as_str()) {
            findings.push(format!(
                "{name}: not in the table of layers (xtask/src/tidy/layers.rs); give it a level"
            ));
        }
    }
    for edge in &dependencies {
        findings.extend(check_dependency(edge));
    }
    for (from, to, _) in EXCEPTIONS {
        if !dependencies
            .iter()
            .any(|edge| edge.from == *from && edge.to == *to)
        {
            findings.push(format!(
                "{from} no longer needs its exception for {to}; remove it from the table"
            ));
        }
    }
    findings
}

struct Dependency {
    from: String,
    to: String,
    /// A `[dev-dependencies]` entry: only tests link it.
    test_only: bool,
}

fn check_dependency(edge: &Dependency) -> Option<String> {
    let Dependency {
        from,
        to,
        test_only,
    } = edge;
    // A crate may name itself in its dev-dependencies, to switch a feature on for its own tests.
    if from == to && *test_only {
        return None;
    }
    if DEVELOPMENT.contains(&to.as_str()) && !DEVELOPMENT.contains(&from.as_str()) && !test_only {
        return Some(format!(
            "{from} -> {to}: a development crate can only be a dev-dependency"
        ));
    }
    // Crates above the broker are tested on a real node.
    let is_test_harness = *test_only && to == "levada-node";
    if let (Some(above), Some(below)) = (level(from), level(to))
        && (above < below || (above == below && !is_test_harness))
    {
        return Some(format!(
            "{from} (level {above}) -> {to} (level {below}): a crate can depend only on lower levels"
        ));
    }
    if let Some((_, _, why)) = FORBIDDEN
        .iter()
        .find(|(name, unknown, _)| name == from && unknown == to)
    {
        return Some(format!("{from} must not depend on {to}: {why}"));
    }
    let (heavy, importer) = IMPORTERS.iter().find(|(heavy, _)| heavy == to)?;
    let excepted = EXCEPTIONS
        .iter()
        .any(|(name, dependency, _)| name == from && dependency == to);
    (from != importer && !excepted)
        .then(|| format!("{from} -> {heavy}: only {importer} may depend on it"))
}

fn level(name: &str) -> Option<u8> {
    LEVELS
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, level)| *level)
}

fn members(metadata: &Value) -> Vec<String> {
    workspace_packages(metadata)
        .filter_map(|package| Some(package["name"].as_str()?.to_owned()))
        .collect()
}

fn dependencies(metadata: &Value) -> Vec<Dependency> {
    let mut dependencies = Vec::new();
    for package in workspace_packages(metadata) {
        let from = package["name"].as_str().unwrap_or_default();
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            dependencies.push(Dependency {
                from: from.to_owned(),
                to: dependency["name"].as_str().unwrap_or_default().to_owned(),
                test_only: dependency["kind"] == "dev",
            });
        }
    }
    dependencies
}

/// Packages with no registry source are ours.
fn workspace_packages(metadata: &Value) -> impl Iterator<Item = &Value> {
    metadata["packages"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|package| package["source"].is_null())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Checks a workspace that has the given dependencies and those of the exceptions.
    fn findings(dependencies: &[(&str, &str, Option<&str>)]) -> Vec<String> {
        let excepted = EXCEPTIONS.iter().map(|(from, to, _)| (*from, *to, None));
        let packages: Vec<Value> = dependencies
            .iter()
            .copied()
            .chain(excepted)
            .map(|(from, to, kind)| {
                json!({"name": from, "source": null, "dependencies": [{"name": to, "kind": kind}]})
            })
            .collect();
        check(&json!({ "packages": packages }))
    }

    #[test]
    fn dependency_on_lower_level_is_accepted() {
        let dependencies = [
            ("levada", "levada-server", None),
            ("levada-gateway", "levada-broker", None),
            ("levada-gateway", "hyper", None),
            ("levada-replica", "openraft", None),
            ("levada-engine", "levada-testkit", Some("dev")),
            ("levada-testkit", "levada-types", None),
            ("levada-storage", "levada-storage", Some("dev")),
        ];
        assert_eq!(findings(&dependencies), Vec::<String>::new());
    }

    #[test]
    fn dependency_on_same_or_higher_level_is_reported() {
        assert_eq!(
            findings(&[("levada-engine", "levada-storage", None)]),
            [
                "levada-engine (level 1) -> levada-storage (level 2): a crate can depend only on lower levels"
            ]
        );
        assert_eq!(
            findings(&[("levada-broker", "levada-cluster", None)]).len(),
            1
        );
        assert_eq!(
            findings(&[("levada-storage", "levada-rpc", Some("build"))]).len(),
            1
        );
    }

    #[test]
    fn second_importer_of_large_dependency_is_reported() {
        assert_eq!(
            findings(&[("levada-gateway", "openraft", None)]),
            ["levada-gateway -> openraft: only levada-replica may depend on it"]
        );
        assert_eq!(
            findings(&[("levada-cluster", "sled", Some("dev"))]).len(),
            1
        );
    }

    #[test]
    fn forbidden_dependency_on_lower_level_is_reported() {
        assert_eq!(
            findings(&[("levada-rpc", "levada-engine", None)]),
            [
                "levada-rpc must not depend on levada-engine: the peer protocol carries commands as bytes"
            ]
        );
    }

    #[test]
    fn released_crate_cannot_link_development_crate() {
        assert_eq!(
            findings(&[("levada-server", "levada-testkit", None)]).len(),
            1
        );
        assert_eq!(
            findings(&[("levada-server", "levada-testkit", Some("dev"))]).len(),
            0
        );
    }

    #[test]
    fn crate_without_level_is_reported() {
        assert!(
            findings(&[("levada-novelty", "bytes", None)])[0]
                .contains("not in the table of layers")
        );
    }

    #[test]
    fn unused_exception_is_reported() {
        let stale = check(&json!({"packages": []}));
        assert_eq!(stale.len(), EXCEPTIONS.len());
        assert!(stale[0].contains("no longer needs its exception"));
    }
}
