//! Routing and the codecs, against requests and responses that real SDKs produced and parsed.

mod attributes;
mod decode;
mod dynamodb;
mod encode;
mod kinesis;

mod sns;
mod speed;
mod support;
mod validation;
