//! DynamoDB's errors and the items in them, which the host encodes. The rest of the codec is in the service's crate.

pub mod error;
pub mod value;

pub use error::DynamoDbError;
