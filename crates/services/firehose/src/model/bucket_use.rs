//! Lists the buckets in a destination's settings.

use crate::shapes::{DestinationSettings, ProcessorParameterName};

/// A bucket that receives records, backups or errors.
#[derive(PartialEq, Eq)]
pub(crate) struct BucketUse<'a> {
    pub(crate) arn: &'a str,
    pub(crate) role: Option<&'a str>,
    pub(crate) prefix: &'a str,
    pub(crate) error_prefix: Option<&'a str>,
}

impl BucketUse<'_> {
    pub(crate) fn name(&self) -> &str {
        self.arn.rsplit(':').next().unwrap_or_default()
    }
}

impl DestinationSettings {
    /// The role that invokes the transformation function: the processor's own, or else the destination's.
    pub(crate) fn processor_role(&self) -> Option<&str> {
        let processors = self
            .processing_configuration
            .iter()
            .flat_map(|processing| processing.processors.iter().flatten());
        let mut parameters = processors.flat_map(|processor| processor.parameters.iter().flatten());
        let own = parameters
            .find(|parameter| parameter.parameter_name == ProcessorParameterName::RoleArn);
        own.map(|parameter| parameter.parameter_value.as_str())
            .or(self.role_arn.as_deref())
    }

    /// All buckets in the settings, including those of disabled features.
    pub(crate) fn buckets(&self) -> Vec<BucketUse<'_>> {
        let own = [
            &self.bucket_arn,
            &self.role_arn,
            &self.prefix,
            &self.error_output_prefix,
        ];
        let nested = self
            .s3_destination_description
            .iter()
            .chain(&self.s3_backup_description);
        let nested = nested.map(|s3| {
            [
                &s3.bucket_arn,
                &s3.role_arn,
                &s3.prefix,
                &s3.error_output_prefix,
            ]
        });
        let uses =
            std::iter::once(own)
                .chain(nested)
                .filter_map(|[arn, role, prefix, error_prefix]| {
                    Some(BucketUse {
                        arn: arn.as_deref()?,
                        role: role.as_deref(),
                        prefix: prefix.as_deref().unwrap_or_default(),
                        error_prefix: error_prefix.as_deref().filter(|prefix| !prefix.is_empty()),
                    })
                });
        uses.collect()
    }
}
