//! `ListStreams`.

use levada_types::limits::STREAM_LIST_RESULTS_MAX;
use levada_wire::model::{input, output};
use levada_wire::protocol::member::EpochTime;

use super::constraint::{NEXT_TOKEN, STREAM_NAME};
use super::shape::ResponseShape;
use super::{Shape, StreamModeDetails, StreamStatus, Violations};

input! {
    /// Requests a page of the caller's streams, by name.
    pub struct ListStreamsRequest {
        /// The page size, from 1 to 10,000. AWS returns at most 100.
        pub limit: Option<i64>,
        /// The last name of the previous page.
        pub exclusive_start_stream_name: Option<String>,
        /// The token from the previous page.
        pub next_token: Option<String>,
    }
}

impl Shape for ListStreamsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.int("limit", self.limit, 1..=STREAM_LIST_RESULTS_MAX);
        violations.text("nextToken", &self.next_token, &NEXT_TOKEN);
        violations.text(
            "exclusiveStartStreamName",
            &self.exclusive_start_stream_name,
            &STREAM_NAME,
        );
    }
}

output! {
    /// A page of streams.
    pub struct ListStreamsResponse {
        /// Their names.
        pub stream_names: Vec<String>,
        /// Whether more pages follow.
        pub has_more_streams: bool,
        /// The token for the next page, if there is one.
        pub next_token: Option<String>,
        /// Summaries of the same streams.
        pub stream_summaries: Vec<StreamSummary>,
    }
}

output! {
    /// A summary of a stream.
    pub struct StreamSummary {
        /// The stream's name.
        pub stream_name: String,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The current status.
        pub stream_status: StreamStatus,
        /// The capacity mode.
        pub stream_mode_details: Option<StreamModeDetails>,
        /// The creation time.
        pub stream_creation_timestamp: Option<EpochTime>,
    }
}

/// The estimated JSON size of one stream.
const STREAM_BYTES: usize = 320;

impl ResponseShape for ListStreamsResponse {
    fn size_hint(&self) -> usize {
        64 + self.stream_names.len() * STREAM_BYTES
    }
}
