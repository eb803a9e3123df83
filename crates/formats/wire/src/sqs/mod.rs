//! SQS's errors, which the host also returns. The rest of the codec is in the service's crate.

pub mod error;

pub use error::{SqsError, SqsErrorKind};
