//! Checks for a topic's KMS key.

use std::collections::BTreeMap;

use levada_broker::Topic;
use levada_host::encryption::{KeyAccessError, KeyOperation, KeyProblem, KeyUse, NO_MASTER_KEY};

use super::context::Context;
use crate::codec::{SnsError, SnsErrorKind as Kind};

/// The topic attribute that identifies the KMS key.
pub(super) const ATTRIBUTE: &str = "KmsMasterKeyId";

fn key_of(attributes: &BTreeMap<String, String>) -> Option<&String> {
    attributes.get(ATTRIBUTE).filter(|key| !key.is_empty())
}

/// Rejects attributes that enable encryption if the cluster cannot provide it.
pub(super) fn check_available(
    cx: &Context<'_>,
    requested: &BTreeMap<String, String>,
) -> Result<(), SnsError> {
    if key_of(requested).is_none() || cx.host.encryption().may_report_enabled() {
        return Ok(());
    }
    Err(SnsError::invalid_because(ATTRIBUTE, NO_MASTER_KEY))
}

/// Checks that the publisher can use the topic's KMS key, if it has one.
pub(super) fn check_key(cx: &Context<'_>, topic: &Topic) -> Result<(), SnsError> {
    let Some(key) = key_of(&topic.row.attributes) else {
        return Ok(());
    };
    let used = KeyUse {
        key,
        service: "sns",
        owner: (topic.account, &topic.region),
        context: ("aws:sns:topicArn", &topic.arn()),
        operations: &[KeyOperation::GenerateDataKey, KeyOperation::Decrypt],
    };
    cx.host.check_key(cx.caller, &used).map_err(key_error)
}

fn key_error(error: KeyAccessError) -> SnsError {
    let kind = match error.problem {
        KeyProblem::NotFound => Kind::KmsNotFound,
        KeyProblem::AccessDenied => Kind::KmsAccessDenied,
        KeyProblem::Disabled => Kind::KmsDisabled,
        KeyProblem::InvalidState | KeyProblem::InvalidUsage => Kind::KmsInvalidState,
    };
    SnsError::new(kind, error.message)
}
