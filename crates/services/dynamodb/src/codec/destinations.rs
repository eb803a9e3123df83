//! The actions on a table's Kinesis destination.

use levada_wire::model::{Text, Violations, input, output};

use super::shape::{Shape, TABLE};

const STREAM_ARN: Text = Text::new(None, 37, 1_024);
/// The values of `ApproximateCreationDateTimePrecision`. The first is the default.
pub const PRECISIONS: [&str; 2] = ["MILLISECOND", "MICROSECOND"];

input! {
    /// The settings of a destination.
    pub struct DestinationSettings {
        /// One of [`PRECISIONS`].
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
        /// The settings of an update.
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
        violations.one_of_names(
            "approximateCreationDateTimePrecision",
            &self.precision(),
            &PRECISIONS,
        );
    }
}

output! {
    /// A destination.
    pub struct DestinationResponse {
        /// The table's name, except in a list.
        pub table_name: Option<String>,
        /// The Kinesis stream.
        pub stream_arn: String,
        /// For example `ACTIVE`.
        pub destination_status: String,
        /// Why deliveries are failing.
        pub destination_status_description: Option<String>,
        /// One of [`PRECISIONS`], only in a list.
        pub approximate_creation_date_time_precision: Option<String>,
    }
}

output! {
    /// The destinations of a table.
    pub struct DestinationList {
        /// The table's name.
        pub table_name: String,
        /// The active one, and those that were disabled recently.
        pub kinesis_data_stream_destinations: Vec<DestinationResponse>,
    }
}
