//! The CloudFormation resource types of SNS.

mod policy;
mod subscription;
mod topic;

use levada_host::stacks::Provider;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<topic::Topic>(),
    Provider::new::<subscription::Subscription>(),
    Provider::new::<policy::TopicPolicy>(),
    Provider::new::<policy::TopicInlinePolicy>(),
];
