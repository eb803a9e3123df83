//! The regions that are reserved for the internal resources of services.

use levada_types::Region;
use levada_wire::AwsError;

use crate::options::Options;

/// Services store their internal queues and streams in pseudo-regions with these suffixes.
const INTERNAL_SUFFIXES: &[&str] = &[
    "channel",
    "events",
    "firehose",
    "functions",
    "logs",
    "metrics",
    "results",
    "s3",
    "video",
];

/// Whether a region holds a service's internal resources, as `us-east-1-firehose` does.
pub fn is_internal(region: &Region) -> bool {
    let suffix = region.as_str().rsplit_once('-');
    suffix.is_some_and(|(_, suffix)| INTERNAL_SUFFIXES.contains(&suffix))
}

impl Options {
    /// Checks a region that a client specified in a signature, URL or ARN.
    ///
    /// # Errors
    /// The region is reserved.
    pub fn check_region(&self, region: &Region) -> Result<(), AwsError> {
        if *region != self.default_region && is_internal(region) {
            return Err(AwsError::validation_exception(format!(
                "The region {region} is reserved for internal resources. Use another region."
            )));
        }
        Ok(())
    }
}
