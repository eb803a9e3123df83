//! The actions that change a table's Kinesis destination.

use levada_wire::model::{Text, Violations, input, output};

use super::shape::{Shape, TABLE};
use super::{DestinationStatus, Precision};

const STREAM_ARN: Text = Text::new(None, 37, 1_024);

input! {
    /// The settings of a destination.
    pub struct DestinationSettings {
        /// The [`Precision`] of record timestamps.
        pub approximate_creation_date_time_precision: Option<String>,
    }
}

input! {
    /// Enables, updates or disables a destination.
    pub struct DestinationRequest {
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The Kinesis stream.
        pub stream_arn: Option<String>,
        /// The settings of a new destination.
        pub enable_kinesis_streaming_configuration: Option<DestinationSettings>,
        /// The new settings of an existing destination.
        pub update_kinesis_streaming_configuration: Option<DestinationSettings>,
    }
}

impl DestinationRequest {
    /// The requested precision.
    pub fn precision(&self) -> Option<String> {
        let settings = self
            .enable_kinesis_streaming_configuration
            .as_ref()
            .or(self.update_kinesis_streaming_configuration.as_ref());
        settings?.approximate_creation_date_time_precision.clone()
    }
}

impl Shape for DestinationRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        violations.text("streamArn", &self.stream_arn, &STREAM_ARN.required());
        violations.one_of::<Precision>("approximateCreationDateTimePrecision", &self.precision());
    }
}

output! {
    /// The response to enabling, updating or disabling a Kinesis destination.
    pub struct DestinationResponse {
        /// The table's name.
        pub table_name: String,
        /// The Kinesis stream.
        pub stream_arn: String,
        /// The destination's status, which reports the change as in progress.
        pub destination_status: DestinationStatus,
    }
}
