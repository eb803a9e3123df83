//! The CloudFormation resource types of SNS.

mod policy;
mod subscription;
mod topic;

use levada_host::stacks::Provider;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::of::<topic::Topic>(),
    Provider::of::<subscription::Subscription>(),
    Provider::of::<policy::TopicPolicy>(),
    Provider::of::<policy::TopicInlinePolicy>(),
];
