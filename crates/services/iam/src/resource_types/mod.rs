//! The CloudFormation resource types of IAM.

mod entity;
mod identities;
mod policies;

use levada_host::stacks::Provider;

/// The resource types of IAM.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::of::<identities::Role>(),
    Provider::of::<identities::User>(),
    Provider::of::<identities::Group>(),
    Provider::of::<policies::Policy>(),
    Provider::of::<policies::RolePolicy>(),
    Provider::of::<policies::ManagedPolicy>(),
];
