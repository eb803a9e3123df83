//! The CloudFormation resource types of Lambda.

mod function;
mod inline_code;
mod invocation;
mod mapping;
mod requests;
mod versions;

use levada_host::stacks::Provider;

/// The resource types of Lambda.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::of::<function::Function>(),
    Provider::of::<invocation::EventInvokeConfig>(),
    Provider::of::<invocation::Permission>(),
    Provider::of::<invocation::Url>(),
    Provider::of::<mapping::EventSourceMapping>(),
    Provider::of::<versions::Alias>(),
    Provider::of::<versions::LayerVersion>(),
    Provider::of::<versions::Version>(),
];
