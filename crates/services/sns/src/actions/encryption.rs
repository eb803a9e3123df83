//! The key of KMS that a topic names.

use std::collections::BTreeMap;

use levada_broker::Topic;
use levada_host::encryption::{KeyOperation, KeyProblem, KeyRefusal, KeyUse, NO_MASTER_KEY};

use super::context::Context;
use crate::codec::{SnsError, SnsErrorKind as Kind};

/// The attribute that names the key.
pub(super) const ATTRIBUTE: &str = "KmsMasterKeyId";

fn key_of(attributes: &BTreeMap<String, String>) -> Option<&String> {
    attributes.get(ATTRIBUTE).filter(|key| !key.is_empty())
}

/// Refuses attributes that turn on what there is not.
pub(super) fn check_wanted(
    cx: &Context<'_>,
    wanted: &BTreeMap<String, String>,
) -> Result<(), SnsError> {
    if key_of(wanted).is_none() || cx.host.encryption().may_be_claimed() {
        return Ok(());
    }
    Err(SnsError::invalid_because(ATTRIBUTE, NO_MASTER_KEY))
}

/// Refuses a publisher for whom the topic's key does not work, if the topic names one.
pub(super) fn check_key(cx: &Context<'_>, topic: &Topic) -> Result<(), SnsError> {
    let Some(key) = key_of(&topic.row.attributes) else {
        return Ok(());
    };
    let used = KeyUse {
        key,
        service: "sns",
        place: (topic.account, &topic.region),
        context: ("aws:sns:topicArn", &topic.arn()),
        operations: &[KeyOperation::GenerateDataKey, KeyOperation::Decrypt],
    };
    cx.host.check_key(cx.caller, &used).map_err(refused)
}

fn refused(refusal: KeyRefusal) -> SnsError {
    let kind = match refusal.problem {
        KeyProblem::NotFound => Kind::KmsNotFound,
        KeyProblem::AccessDenied => Kind::KmsAccessDenied,
        KeyProblem::Disabled => Kind::KmsDisabled,
        KeyProblem::InvalidState | KeyProblem::InvalidUsage => Kind::KmsInvalidState,
    };
    SnsError::new(kind, refusal.message)
}
