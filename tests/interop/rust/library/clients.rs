//! Creates the SDK clients for these programs and tests.
#![allow(dead_code, reason = "each binary uses only some of them")]

use aws_sdk_kinesis::config::{Credentials, Region, SharedHttpClient};

/// The access key from the environment. A node without authentication accepts any key.
pub(crate) fn credentials() -> Credentials {
    let read = |name| std::env::var(name).unwrap_or_else(|_| "test".to_owned());
    let (key, secret) = (read("AWS_ACCESS_KEY_ID"), read("AWS_SECRET_ACCESS_KEY"));
    Credentials::new(key, secret, None, None, "environment")
}

/// A plain HTTP client with its own connection pool.
fn http() -> SharedHttpClient {
    aws_smithy_http_client::Builder::new().build_http()
}

/// A Kinesis client.
pub(crate) fn kinesis(endpoint: &str) -> aws_sdk_kinesis::Client {
    let config = aws_sdk_kinesis::Config::builder()
        .behavior_version_latest()
        .endpoint_url(endpoint)
        .region(Region::new("us-east-1"))
        .credentials_provider(credentials())
        .http_client(http());
    aws_sdk_kinesis::Client::from_conf(config.build())
}

/// A DynamoDB client.
pub(crate) fn dynamodb(endpoint: &str) -> aws_sdk_dynamodb::Client {
    let config = aws_sdk_dynamodb::Config::builder()
        .behavior_version_latest()
        .endpoint_url(endpoint)
        .region(Region::new("us-east-1"))
        .credentials_provider(credentials())
        .http_client(http());
    aws_sdk_dynamodb::Client::from_conf(config.build())
}
