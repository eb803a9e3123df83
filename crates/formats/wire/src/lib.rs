//! The AWS protocols and the typed shapes of each action.
//!
//! [`Route`] finds the service and action of a request among the [`Api`]s that it is given. SQS, SNS, Kinesis and DynamoDB have
//! hand-tuned codecs here, with one file per action or group of actions: request, response and validation.
//!
//! This crate holds no state, and knows neither the engine nor sockets.

#[macro_use]
mod names;

pub mod api;
mod batch;
pub mod dynamodb;
pub mod error;
mod footprint;
pub mod iam;
pub mod kinesis;
pub mod lambda;
pub mod message;
mod model;
pub mod printed;
pub mod protocol;
mod route;
pub mod s3;
pub mod sigv4;
pub mod sns;
pub mod sqs;
mod statements;

pub use api::{Api, BODY_BYTES_MAX};
pub use error::{AwsError, Fault};
pub use footprint::Decoded;
pub use protocol::{Encoded, Protocol};
pub use route::{ApiRequest, Route};
