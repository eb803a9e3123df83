//! The CloudFormation resource types of all services.

use levada_host::stacks::Provider;

/// Every resource type that a service provides.
#[rustfmt::skip]
pub(crate) fn resource_types() -> Vec<Provider> {
    [
        levada_sqs::RESOURCE_TYPES,
        levada_sns::RESOURCE_TYPES,
        levada_kinesis::RESOURCE_TYPES,
        levada_firehose::RESOURCE_TYPES,
        levada_glue::RESOURCE_TYPES,
        levada_analytics::RESOURCE_TYPES,
        levada_video::RESOURCE_TYPES,
        levada_events::RESOURCE_TYPES,
        levada_scheduler::RESOURCE_TYPES,
        levada_pipes::RESOURCE_TYPES,
        levada_ssm::RESOURCE_TYPES,
        levada_logs::RESOURCE_TYPES,
        levada_iam::RESOURCE_TYPES,
        levada_kms::RESOURCE_TYPES,
        levada_dynamodb::RESOURCE_TYPES,
        levada_cloudwatch::RESOURCE_TYPES,
        levada_lambda::RESOURCE_TYPES,
        levada_s3::RESOURCE_TYPES,
    ]
    .concat()
}
