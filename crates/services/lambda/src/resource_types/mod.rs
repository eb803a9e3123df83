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
    Provider::new::<function::Function>(),
    Provider::new::<invocation::EventInvokeConfig>(),
    Provider::new::<invocation::Permission>(),
    Provider::new::<invocation::Url>(),
    Provider::new::<mapping::EventSourceMapping>(),
    Provider::new::<versions::Alias>(),
    Provider::new::<versions::LayerVersion>(),
    Provider::new::<versions::Version>(),
];
