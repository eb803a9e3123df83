//! S3's error codes.

use std::borrow::Cow;

pub(crate) use levada_host::web::transfer::TransferError as Error;
use levada_wire::AwsError;

pub(crate) type Result<T> = std::result::Result<T, Error>;

macro_rules! codes {
    ($($name:ident = $status:literal,)*) => {
        #[derive(Clone, Copy, Debug)]
        pub(crate) enum Code { $($name,)* }

        impl Code {
            pub(crate) fn error(self, message: impl Into<Cow<'static, str>>) -> Error {
                let (code, status) = match self { $(Self::$name => (stringify!($name), $status),)* };
                AwsError::sender(code, code, status, message.into()).into()
            }
        }
    };
}

codes! {
    AccessControlListNotSupported = 400,
    BadDigest = 400,
    BucketAlreadyExists = 409,
    BucketAlreadyOwnedByYou = 409,
    BucketNotEmpty = 409,
    EntityTooLarge = 400,
    EntityTooSmall = 400,
    IncompleteBody = 400,
    InvalidArgument = 400,
    InvalidBucketName = 400,
    InvalidDigest = 400,
    InvalidLocationConstraint = 400,
    InvalidPart = 400,
    InvalidPartNumber = 416,
    InvalidPartOrder = 400,
    InvalidRange = 416,
    InvalidRequest = 400,
    InvalidTag = 400,
    InvalidURI = 400,
    KeyTooLongError = 400,
    MalformedPolicy = 400,
    MalformedXML = 400,
    MaxMessageLengthExceeded = 400,
    MetadataTooLarge = 400,
    NoSuchBucket = 404,
    NoSuchBucketPolicy = 404,
    NoSuchCORSConfiguration = 404,
    NoSuchKey = 404,
    NoSuchLifecycleConfiguration = 404,
    NoSuchPublicAccessBlockConfiguration = 404,
    NoSuchTagSet = 404,
    NoSuchUpload = 404,
    OwnershipControlsNotFoundError = 404,
    PreconditionFailed = 412,
    ServerSideEncryptionConfigurationNotFoundError = 404,
    StorageFull = 507,
    TooManyBuckets = 400,
    XAmzContentSHA256Mismatch = 400,
}

impl Code {
    /// An error whose document has additional elements.
    pub(crate) fn with(self, message: &'static str, details: &[(&str, &str)]) -> Error {
        let details = details
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Error {
            details: details.collect(),
            ..self.error(message)
        }
    }
}

pub(crate) fn unsupported(feature: &str) -> AwsError {
    let message = format!("Levada's built-in buckets do not support {feature}.");
    AwsError::sender("NotImplemented", "NotImplemented", 501, message.into())
}

pub(crate) fn unavailable(message: impl Into<Cow<'static, str>>) -> Error {
    AwsError {
        message: message.into(),
        ..AwsError::service_unavailable()
    }
    .into()
}

pub(crate) fn no_such_bucket(name: &str) -> Error {
    Code::NoSuchBucket.with(
        "The specified bucket does not exist",
        &[("BucketName", name)],
    )
}

pub(crate) fn no_such_key(key: &str) -> Error {
    Code::NoSuchKey.with("The specified key does not exist.", &[("Key", key)])
}

pub(crate) fn no_such_upload() -> Error {
    Code::NoSuchUpload.error("The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.")
}

pub(crate) fn precondition_failed() -> Error {
    Code::PreconditionFailed.error("At least one of the pre-conditions you specified did not hold")
}

/// The error as a client would receive it.
pub(crate) fn describe(error: Error) -> AwsError {
    error
        .failure
        .into_aws("S3", &levada_host::random::uuid().text())
}
