//! Errors that several actions return, and the encoding of error responses.

use std::collections::BTreeMap;

use levada_broker::DocumentError;
use levada_host::Failure;
use levada_wire::{AwsError, Encoded, Protocol};

use crate::shapes::ErrorKind;

pub(crate) fn invalid_argument(message: impl Into<String>) -> Failure {
    ErrorKind::InvalidArgument.error(message.into()).into()
}

pub(crate) fn not_found() -> Failure {
    let message = "The requested stream is not found or not active.";
    ErrorKind::ResourceNotFound.error(message).into()
}

pub(crate) fn too_many_readers() -> Failure {
    let message = "This node has too many media downloads in progress. Retry, or use another node.";
    ErrorKind::ConnectionLimitExceeded.error(message).into()
}

pub(crate) fn catalog_error(error: DocumentError<Failure>) -> Failure {
    match error {
        DocumentError::Rejected(failure) => failure,
        DocumentError::Route(error) => error.into(),
        DocumentError::Full => ErrorKind::AccountStreamLimitExceeded
            .error("The cluster's metadata catalog is full. Delete unused video streams.")
            .into(),
    }
}

pub(crate) fn encode(error: &AwsError) -> Encoded {
    let name = error.bare_type();
    // AWS spells the member differently in validation errors.
    let member = if name == "ValidationException" {
        "message"
    } else {
        "Message"
    };
    let body = serde_json::to_vec(&BTreeMap::from([(member, &error.message)]));
    let mut encoded = Encoded::ok(Protocol::RestJson, body.unwrap_or_default());
    encoded.status = error.status;
    encoded.headers.push(("x-amzn-errortype", name.to_owned()));
    encoded
}
