//! The CloudFormation resource types of all services.

use levada_service::stacks::Provider;

/// Every resource type that a service provides.
#[rustfmt::skip]
pub fn resource_types() -> Vec<Provider> {
    [
        levada_sqs::RESOURCE_TYPES,
        levada_sns::RESOURCE_TYPES,
    ]
    .concat()
}
