//! The AWS wire protocols.
//!
//! [`ApiRoute`] finds the service and action of a request among the [`Api`]s that it is given. The hand-tuned codecs of SQS, SNS, Kinesis
//! and DynamoDB are in those services, and are built from [`protocol`] and [`model`].
//!
//! This crate holds no state, and knows neither the engine nor sockets.

#[macro_use]
pub mod names;

pub mod api;
pub mod batch;
pub mod dynamodb;
pub mod error;
mod footprint;
pub mod iam;
pub mod kinesis;
pub mod lambda;
pub mod message;
pub mod model;
pub mod opaque_token;
pub mod protocol;
mod route;
pub mod s3;
pub mod sigv4;
pub mod sns;
pub mod sqs;
pub mod statements;

pub use api::{Api, BODY_BYTES_MAX};
pub use error::{AwsError, Fault};
pub use footprint::Decoded;
pub use protocol::{Encoded, Protocol};
pub use route::{ApiRequest, ApiRoute};
