//! The CloudFormation resource types of IAM.

mod entity;
mod identities;
mod policies;

use levada_host::stacks::Provider;

/// The resource types of IAM.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<identities::Role>(),
    Provider::new::<identities::User>(),
    Provider::new::<identities::Group>(),
    Provider::new::<policies::Policy>(),
    Provider::new::<policies::RolePolicy>(),
    Provider::new::<policies::ManagedPolicy>(),
];
