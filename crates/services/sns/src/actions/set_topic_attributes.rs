//! `SetTopicAttributes`.

use levada_host::Failure;

use super::context::Context;
use super::{encryption, large_messages, policy};
use crate::codec::{SetTopicAttributesInput, SnsError};
use crate::topic::{DATA_PROTECTION, attributes_of};

pub(super) async fn call(
    cx: &Context<'_>,
    request: SetTopicAttributesInput,
) -> Result<(), Failure> {
    let changes = request.changes()?;
    policy::check(changes.policy()).map_err(SnsError::invalid_parameter)?;
    cx.change_topic(&request.topic()?, "SetTopicAttributes", |topic, row| {
        encryption::check_available(cx, &changes.verbatim)?;
        large_messages::check_change(cx.broker, topic, &changes)?;
        let mut attributes = attributes_of(&topic.row).with(&changes).verbatim;
        attributes.extend(row.attributes.remove_entry(DATA_PROTECTION));
        row.attributes = attributes;
        Ok(())
    })
    .await?;
    Ok(())
}
