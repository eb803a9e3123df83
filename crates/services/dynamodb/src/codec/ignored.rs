//! Members that are validated but have no effect, and members that are rejected. The service's `model.toml` lists both.

use levada_wire::model::{Violations, input};

input! {
    /// The maximum throughput of an on-demand table or index.
    pub struct OnDemandThroughputInput {
        /// Reads per second.
        pub max_read_request_units: Option<i64>,
        /// Writes per second.
        pub max_write_request_units: Option<i64>,
    }
}

input! {
    /// The throughput that a table or index can serve immediately.
    pub struct WarmThroughputInput {
        /// Reads per second.
        pub read_units_per_second: Option<i64>,
        /// Writes per second.
        pub write_units_per_second: Option<i64>,
    }
}

input! {
    /// An element of a list that is rejected unless it is empty.
    pub struct Unsupported {}
}

pub(super) fn check_collection_metrics(violations: &mut Violations, value: &Option<String>) {
    violations.one_of_names("returnItemCollectionMetrics", value, &["SIZE", "NONE"]);
}

pub(super) fn check_replication_mode(violations: &mut Violations, value: &Option<String>) {
    let modes = ["ENABLED", "DISABLED", "ENABLED_WITH_OVERRIDES"];
    violations.one_of_names("globalTableSettingsReplicationMode", value, &modes);
}
