//! Lambda's common errors, and their encoding.

use std::borrow::Cow;
use std::collections::BTreeMap;

use levada_broker::DocumentError;
use levada_host::Failure;
use levada_wire::{AwsError, Encoded, Fault, Protocol};

use crate::format::to_json;
use crate::shapes::ErrorKind;

/// The prefix of `json_type` that makes [`encode`] omit `Type`, as AWS does for a few errors.
const UNTYPED_ERROR_PREFIX: &str = "lambda#";

pub(crate) fn invalid(message: impl Into<Cow<'static, str>>) -> Failure {
    ErrorKind::InvalidParameterValue.error(message).into()
}

pub(crate) fn not_found(message: impl Into<Cow<'static, str>>) -> Failure {
    ErrorKind::ResourceNotFound.error(message).into()
}

pub(crate) fn conflict(message: impl Into<Cow<'static, str>>) -> Failure {
    ErrorKind::ResourceConflict.error(message).into()
}

/// Like [`invalid`], without `Type` in the response.
pub(crate) fn invalid_untyped(message: impl Into<Cow<'static, str>>) -> Failure {
    Failure::Aws(AwsError {
        json_type: "lambda#InvalidParameterValueException",
        ..ErrorKind::InvalidParameterValue.error(message)
    })
}

pub(crate) fn signing_config_not_found(arn: &str) -> Failure {
    let message = format!("The Lambda code signing configuration {arn} can not be found.");
    Failure::Aws(AwsError {
        json_type: "lambda#ResourceNotFoundException",
        ..ErrorKind::ResourceNotFound.error(message)
    })
}

pub(crate) fn function_not_found(arn: &str) -> Failure {
    not_found(format!("Function not found: {arn}"))
}

pub(crate) fn resource_not_found() -> Failure {
    not_found("The resource you requested does not exist.")
}

/// The actions that return the revision of a function or alias, for [`check_revision`].
pub(crate) const FUNCTION_REVISION_ACTIONS: &str = "GetFunction/GetAlias";

/// Checks a request's `RevisionId`. The error refers the caller to the action `getter`.
pub(crate) fn check_revision(
    expected: Option<&str>,
    current: &str,
    getter: &str,
) -> Result<(), Failure> {
    if expected.is_none_or(|expected| expected == current) {
        return Ok(());
    }
    let message = format!(
        "The Revision Id provided does not match the latest Revision Id. Call the {getter} API to retrieve the latest Revision Id"
    );
    Err(ErrorKind::PreconditionFailed.error(message).into())
}

pub(crate) fn write_failure(error: DocumentError<Failure>) -> Failure {
    match error {
        DocumentError::Rejected(failure) => failure,
        DocumentError::Route(error) => error.into(),
        DocumentError::Full => ErrorKind::CodeStorageExceeded
            .error("The cluster's metadata catalog is full. Delete unused functions or versions.")
            .into(),
    }
}

/// Encodes an error. As on AWS, the members of the body depend on its type.
pub(crate) fn encode(error: &AwsError) -> Encoded {
    let name = match error.bare_type() {
        "InternalFailure" => "ServiceException",
        bare => bare,
    };
    let message_key = match name {
        "AccessDeniedException"
        | "ResourceNotFoundException"
        | "CodeSigningConfigNotFoundException"
        | "ServiceException" => "Message",
        _ => "message",
    };
    let message = Some(&*error.message).filter(|text| !text.is_empty());
    let mut body = BTreeMap::from([(message_key, message)]);
    if !matches!(name, "ValidationException" | "AccessDeniedException")
        && !error.json_type.starts_with(UNTYPED_ERROR_PREFIX)
    {
        let is_user = error.fault == Fault::Sender;
        body.insert("Type", Some(if is_user { "User" } else { "Service" }));
    }
    if name == "TooManyRequestsException" {
        body.insert(
            "Reason",
            Some(if error.is_account_quota {
                "CallerRateLimitExceeded"
            } else {
                "ReservedFunctionConcurrentInvocationLimitExceeded"
            }),
        );
    }
    let mut encoded = Encoded::ok(Protocol::RestJson, to_json(&body).into_bytes());
    encoded.status = error.status;
    encoded.headers.push(("x-amzn-errortype", name.to_owned()));
    encoded
}
