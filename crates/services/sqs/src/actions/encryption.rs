//! Checks for a queue's encryption attributes and its KMS key.

use levada_broker::Queue;
use levada_host::encryption::{KeyAccessError, KeyOperation, KeyProblem, KeyUse, NO_MASTER_KEY};
use levada_host::{Caller, Host};

use crate::codec::{QueueAttributeName as Name, QueueAttributes, SqsError, SqsErrorKind as Kind};

/// The KMS operations that a sender needs. Source: the SQS guide, "Amazon SQS key management".
pub(crate) const SEND_KEY_OPERATIONS: &[KeyOperation] =
    &[KeyOperation::GenerateDataKey, KeyOperation::Decrypt];
/// The KMS operations that a receiver needs.
pub(crate) const RECEIVE_KEY_OPERATIONS: &[KeyOperation] = &[KeyOperation::Decrypt];

/// Rejects attributes that enable encryption if the cluster cannot provide it.
pub(super) fn check_available(host: &Host, requested: &QueueAttributes) -> Result<(), SqsError> {
    let name = if requested.kms_master_key_id.is_some() {
        Name::KmsMasterKeyId
    } else if requested.sqs_managed_sse_enabled == Some(true) {
        Name::SqsManagedSseEnabled
    } else {
        return Ok(());
    };
    if host.encryption().may_report_enabled() {
        return Ok(());
    }
    Err(SqsError::invalid_attribute_value_because(
        name.as_str(),
        NO_MASTER_KEY,
    ))
}

/// Reports encryption as disabled in a response if the cluster cannot provide it.
pub(super) fn hide_if_unavailable(host: &Host, attributes: &mut Vec<(Name, String)>) {
    if host.encryption().may_report_enabled() {
        return;
    }
    attributes.retain_mut(|(name, value)| {
        if *name == Name::SqsManagedSseEnabled {
            *value = false.to_string();
        }
        !matches!(
            name,
            Name::KmsMasterKeyId | Name::KmsDataKeyReusePeriodSeconds
        )
    });
}

/// Checks that the caller can perform `operations` with the queue's KMS key, if it has one.
pub(crate) fn check_key(
    host: &Host,
    caller: &Caller,
    queue: &Queue,
    operations: &[KeyOperation],
) -> Result<(), SqsError> {
    let named = queue.attributes.get(Name::KmsMasterKeyId.as_str());
    let Some(key) = named.filter(|key| !key.is_empty()) else {
        return Ok(());
    };
    host.check_key(caller, &key_use(queue, key, operations))
        .map_err(key_error)
}

/// Checks that the caller may replace or remove the queue's KMS key, if `changes` do that.
pub(super) fn check_change(
    host: &Host,
    caller: &Caller,
    queue: &Queue,
    changes: &QueueAttributes,
) -> Result<(), SqsError> {
    let name = Name::KmsMasterKeyId.as_str();
    let Some(key) = queue.attributes.get(name).filter(|key| !key.is_empty()) else {
        return Ok(());
    };
    if changes.verbatim.get(name).is_none_or(|new| new == key) {
        return Ok(());
    }
    host.check_key_change(caller, &key_use(queue, key, &[]))
        .map_err(key_error)
}

fn key_use<'a>(queue: &'a Queue, key: &'a str, operations: &'a [KeyOperation]) -> KeyUse<'a> {
    KeyUse {
        key,
        service: "sqs",
        owner: (queue.account, &queue.region),
        context: ("aws:sqs:arn", &queue.arn),
        operations,
    }
}

fn key_error(error: KeyAccessError) -> SqsError {
    let kind = match error.problem {
        KeyProblem::NotFound => Kind::KmsNotFound,
        KeyProblem::AccessDenied => Kind::KmsAccessDenied,
        KeyProblem::Disabled => Kind::KmsDisabled,
        KeyProblem::InvalidState => Kind::KmsInvalidState,
        KeyProblem::InvalidUsage => Kind::KmsInvalidKeyUsage,
    };
    SqsError::new(kind, error.message)
}
