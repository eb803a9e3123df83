//! Reads an account's SMS settings from the shared store, and selects the sender ID of a message.

use std::collections::BTreeMap;

use levada_broker::{Broker, RouteError};
use levada_types::{AccountId, Region};

use crate::codec::MessageAttributeMap;
use crate::platform_store::{self, Attributes};

/// The shared store kind (key prefix) of SMS settings, which are stored by account and region.
pub(crate) const KIND: &str = "sms";
/// The message attribute with the sender ID.
const SENDER_ATTRIBUTE: &str = "AWS.SNS.SMS.SenderID";
/// The setting with the default sender ID.
const SENDER_SETTING: &str = "DefaultSenderID";

/// The name under which an account's settings for a region are stored.
pub(crate) fn name_of(account: AccountId, region: &Region) -> String {
    format!("{account}/{region}")
}

/// The settings of an account in a region.
pub(crate) async fn settings(
    broker: &Broker,
    account: AccountId,
    region: &Region,
) -> Result<Attributes, RouteError> {
    let found = broker
        .shared_store()
        .get(KIND, &name_of(account, region))
        .await?;
    found.map_or(Ok(BTreeMap::new()), |value| platform_store::read(&value))
}

/// Returns the message's sender ID, or else the account's default.
pub(crate) async fn sms_sender_id(
    broker: &Broker,
    account: AccountId,
    region: &Region,
    attributes: &MessageAttributeMap,
) -> Result<Option<String>, RouteError> {
    let sender = attributes.get(SENDER_ATTRIBUTE);
    if let Some(sender) = sender.and_then(|value| value.string_value.clone()) {
        return Ok(Some(sender));
    }
    Ok(settings(broker, account, region)
        .await?
        .remove(SENDER_SETTING))
}
