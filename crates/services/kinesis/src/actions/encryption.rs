//! `StartStreamEncryption` and `StopStreamEncryption`, and the KMS permission checks for producers and consumers.

use levada_broker::Stream;
use levada_engine::proto::StreamRow;
use levada_host::encryption::{KeyAccessError, KeyOperation, KeyProblem, KeyUse};
use levada_host::{Caller, Failure, Host};

use super::context::{Context, Edit, arn_of, check_active, reference_of};
use crate::codec::{
    Empty, EncryptionType, KinesisError, KinesisErrorKind as Kind, StartStreamEncryptionRequest,
    StopStreamEncryptionRequest, StreamReference, Values as _,
};

/// The KMS permissions that a producer needs. Source: the developer guide, "Permissions to use user-generated KMS
/// keys".
pub(super) const PUT_KEY_OPERATIONS: &[KeyOperation] = &[KeyOperation::GenerateDataKey];
/// The KMS permissions that a consumer needs.
pub(crate) const READ_KEY_OPERATIONS: &[KeyOperation] = &[KeyOperation::Decrypt];

pub(super) async fn start(
    cx: &Context<'_>,
    request: StartStreamEncryptionRequest,
) -> Result<Empty, Failure> {
    let reference = reference_of(&request)?;
    let key = request.key_id.clone().unwrap_or_default();
    set_encryption(cx, &reference, request.encryption_type.as_deref(), key).await
}

pub(super) async fn stop(
    cx: &Context<'_>,
    request: StopStreamEncryptionRequest,
) -> Result<Empty, Failure> {
    let reference = reference_of(&request)?;
    set_encryption(
        cx,
        &reference,
        request.encryption_type.as_deref(),
        String::new(),
    )
    .await
}

async fn set_encryption(
    cx: &Context<'_>,
    reference: &StreamReference<'_>,
    kind: Option<&str>,
    key: String,
) -> Result<Empty, Failure> {
    if kind.and_then(EncryptionType::from_name) != Some(EncryptionType::Kms) {
        let message = "The only valid value of EncryptionType is KMS.";
        return Err(KinesisError::invalid_argument(message).into());
    }
    let edit = |stream: &Stream| {
        check_active(stream)?;
        if key.is_empty() && stream.row.encryption_key.is_empty() {
            // The exception type matches AWS, but the message is specific to Levada.
            let (name, account) = (&stream.row.name, stream.account);
            return Err(KinesisError::invalid_argument(format!(
                "Stream {name} under account {account} is not encrypted."
            )));
        }
        let (current, arn) = (&stream.row.encryption_key, arn_of(stream).to_string());
        if !current.is_empty() && *current != key {
            cx.host
                .check_key_change(cx.caller, &key_use(stream, &arn, current, &[]))
                .map_err(key_error)?;
        }
        if !key.is_empty() {
            cx.host
                .check_key(cx.caller, &key_use(stream, &arn, &key, &[]))
                .map_err(key_error)?;
        }
        Ok(Edit::from(StreamRow {
            encryption_key: key.clone(),
            ..stream.row.clone()
        }))
    };
    cx.change(reference, &edit).await?;
    Ok(Empty {})
}

/// If the stream has a KMS key, checks that the caller may use it for these operations.
pub(crate) fn check_key(
    host: &Host,
    caller: &Caller,
    stream: &Stream,
    operations: &[KeyOperation],
) -> Result<(), KinesisError> {
    match stream.row.encryption_key.as_str() {
        "" => Ok(()),
        key => {
            let arn = arn_of(stream).to_string();
            host.check_key(caller, &key_use(stream, &arn, key, operations))
                .map_err(key_error)
        }
    }
}

const fn key_use<'a>(
    stream: &'a Stream,
    arn: &'a str,
    key: &'a str,
    operations: &'a [KeyOperation],
) -> KeyUse<'a> {
    KeyUse {
        key,
        service: "kinesis",
        owner: (stream.account, &stream.region),
        context: ("aws:kinesis:arn", arn),
        operations,
    }
}

fn key_error(error: KeyAccessError) -> KinesisError {
    let kind = match error.problem {
        KeyProblem::NotFound => Kind::KmsNotFound,
        KeyProblem::AccessDenied => Kind::KmsAccessDenied,
        KeyProblem::Disabled => Kind::KmsDisabled,
        KeyProblem::InvalidState | KeyProblem::InvalidUsage => Kind::KmsInvalidState,
    };
    KinesisError::new(kind, error.message)
}
