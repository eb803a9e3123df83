//! The CloudFormation resource types of S3.

mod bucket;
mod configuration;
mod policy;
mod request;

use levada_host::stacks::Provider;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<bucket::Bucket>(),
    Provider::new::<policy::BucketPolicy>(),
];
