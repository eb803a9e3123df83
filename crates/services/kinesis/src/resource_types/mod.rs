//! The CloudFormation resource types of Kinesis Data Streams.

mod channel;
mod consumer;
mod policy;
mod queue;
mod stream;
mod wait;

use levada_host::stacks::Provider;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::of::<channel::Channel>(),
    Provider::of::<consumer::Consumer>(),
    Provider::of::<policy::ResourcePolicy>(),
    Provider::of::<queue::Queue>(),
    Provider::of::<stream::Stream>(),
];
