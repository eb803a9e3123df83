//! Declares the admin operations that belong to no service. [`crate::Admin::operate`] is called only for these.

use levada_host::admin::{AdminOperation, Target};

/// The document of `GET /_levada/status`.
pub(crate) const STATUS: &str = "status";

pub(crate) const NODE_OPERATIONS: &[AdminOperation] = &[
    change("auth/issuer"),
    change("auth/mode"),
    account_change("auth/revoke-root-keys"),
    account_change("auth/root-key"),
    change("backup/complete"),
    // A continuous backup makes hundreds of these calls a minute. Each needs the ID from an audited `backup/start`.
    view("backup/fetch"),
    change("backup/forget"),
    change("backup/start"),
    change("cluster/add"),
    change("cluster/cancel"),
    change("cluster/drain"),
    change("cluster/partitions"),
    change("cluster/rebalance"),
    change("cluster/remove"),
    change("cluster/replace"),
    change("cluster/step-down"),
    change("cluster/transfer"),
    change("cluster/undrain"),
    view("doctor"),
    view("report"),
    change("scrub/start"),
    view("scrub/status"),
    change("tiering/adopt"),
    view("tiering/status"),
    change("upgrade/finalize"),
    change("upgrade/hold"),
    view("upgrade/status"),
    // The gateway serves these itself.
    view(STATUS),
    view("/metrics"),
    change("reset"),
];

const fn view(name: &'static str) -> AdminOperation {
    AdminOperation::view(name, Target::Cluster)
}

const fn change(name: &'static str) -> AdminOperation {
    AdminOperation::change(name, Target::Cluster)
}

/// A change to the account in the request's `account`.
const fn account_change(name: &'static str) -> AdminOperation {
    AdminOperation::change(name, Target::ManagedAccount)
}
