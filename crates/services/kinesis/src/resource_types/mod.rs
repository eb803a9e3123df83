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
    Provider::new::<channel::Channel>(),
    Provider::new::<consumer::Consumer>(),
    Provider::new::<policy::ResourcePolicy>(),
    Provider::new::<queue::Queue>(),
    Provider::new::<stream::Stream>(),
];
