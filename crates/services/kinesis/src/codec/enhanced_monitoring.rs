//! `EnableEnhancedMonitoring` and `DisableEnhancedMonitoring`, which are alike.

use levada_types::limits::SHARD_LEVEL_METRICS_MAX;
use levada_wire::model::output;

use super::MetricsName;
use super::shape::{ResponseShape, stream_input, stream_shape};
use crate::codec::constraint::Constraints;

macro_rules! enhanced_monitoring {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            stream_input! {
                $(#[$doc])*
                pub struct $name {
                    /// Between 1 and 7 [`MetricsName`] values.
                    pub shard_level_metrics: Option<Vec<String>>,
                }
            }

            stream_shape!($name, |request, violations| {
                let (path, metrics) = ("shardLevelMetrics", &request.shard_level_metrics);
                violations.required(path, metrics);
                violations.list_of::<MetricsName>(path, metrics, SHARD_LEVEL_METRICS_MAX);
            });
        )*
    };
}

enhanced_monitoring! {
    /// Enables shard-level metrics.
    EnableEnhancedMonitoringRequest;
    /// Disables shard-level metrics.
    DisableEnhancedMonitoringRequest;
}

output! {
    /// The enabled metrics before and after the change.
    pub struct EnhancedMonitoringResponse {
        /// The stream's name.
        pub stream_name: String,
        /// The metrics that were enabled before the change.
        pub current_shard_level_metrics: Vec<MetricsName>,
        /// The metrics that are enabled after the change.
        pub desired_shard_level_metrics: Vec<MetricsName>,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
    }
}

impl ResponseShape for EnhancedMonitoringResponse {}
