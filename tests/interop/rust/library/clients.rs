//! The SDK's clients as the programs and tests here make them.
#![allow(dead_code, reason = "each user takes some of them")]

use aws_sdk_kinesis::config::{Credentials, Region, SharedHttpClient};

/// The environment's key; an open node takes any.
pub(crate) fn credentials() -> Credentials {
    let read = |name| std::env::var(name).unwrap_or_else(|_| "test".to_owned());
    let (key, secret) = (read("AWS_ACCESS_KEY_ID"), read("AWS_SECRET_ACCESS_KEY"));
    Credentials::new(key, secret, None, None, "environment")
}

/// Plain HTTP; each client has connections of its own.
fn http() -> SharedHttpClient {
    aws_smithy_http_client::Builder::new().build_http()
}

/// Of streams.
pub(crate) fn kinesis(endpoint: &str) -> aws_sdk_kinesis::Client {
    let config = aws_sdk_kinesis::Config::builder()
        .behavior_version_latest()
        .endpoint_url(endpoint)
        .region(Region::new("us-east-1"))
        .credentials_provider(credentials())
        .http_client(http());
    aws_sdk_kinesis::Client::from_conf(config.build())
}

/// Of tables.
pub(crate) fn dynamodb(endpoint: &str) -> aws_sdk_dynamodb::Client {
    let config = aws_sdk_dynamodb::Config::builder()
        .behavior_version_latest()
        .endpoint_url(endpoint)
        .region(Region::new("us-east-1"))
        .credentials_provider(credentials())
        .http_client(http());
    aws_sdk_dynamodb::Client::from_conf(config.build())
}
