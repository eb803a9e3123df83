//! Validates phone numbers and an account's SMS settings.

use std::collections::BTreeMap;

use super::endpoint::is_e164;
use super::{
    GetSMSAttributesInput, GetSMSAttributesResponse, SetSMSAttributesInput, SnsError, SnsErrorKind,
    arn,
};

/// Maximum length of a sender ID.
const SENDER_ID_LEN_MAX: usize = 11;
/// The default monthly spend limit, in US dollars.
const SPEND_LIMIT_DEFAULT: &str = "1";
/// Maximum length of an S3 bucket name.
const BUCKET_LEN_MAX: usize = 63;

levada_wire::names! {
    /// The name of an account's SMS setting.
    SmsAttributeName {
        DefaultSMSType, DefaultSenderID, DeliveryStatusIAMRole, DeliveryStatusSuccessSamplingRate,
        MonthlySpendLimit, UsageReportS3Bucket,
    }
}

use SmsAttributeName as Name;

/// Checks a phone number parameter.
pub(super) fn check_number(number: &str) -> Result<(), SnsError> {
    if is_e164(number) {
        Ok(())
    } else {
        Err(SnsError::invalid_because(
            "PhoneNumber",
            "input incorrectly formatted",
        ))
    }
}

impl GetSMSAttributesInput {
    /// Builds the response from the account's settings and the default spend limit. An empty list of names selects all.
    pub fn to_response(
        &self,
        mut attributes: BTreeMap<String, String>,
    ) -> GetSMSAttributesResponse {
        attributes
            .entry(Name::MonthlySpendLimit.as_str().to_owned())
            .or_insert_with(|| SPEND_LIMIT_DEFAULT.to_owned());
        let names = self.attributes.as_deref().unwrap_or_default();
        attributes.retain(|name, _| names.is_empty() || names.contains(name));
        GetSMSAttributesResponse { attributes }
    }
}

impl SetSMSAttributesInput {
    pub(super) fn check(&self) -> Result<(), SnsError> {
        let reject = |message| Err(SnsError::new(SnsErrorKind::InvalidParameter, message));
        for (name, value) in &self.attributes {
            match Name::from_name(name) {
                None => return reject(format!("{name} is not a valid attribute")),
                // This is AWS's message for an invalid value, including its spelling.
                Some(Name::DefaultSenderID) if !is_valid_setting(Name::DefaultSenderID, value) => {
                    return reject("DefaultSendID is not a valid attribute".to_owned());
                }
                Some(known) if !is_valid_setting(known, value) => {
                    return reject(format!("{name} is invalid"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// Whether the value is valid for the setting. The bounds are documented.
fn is_valid_setting(name: Name, value: &str) -> bool {
    match name {
        Name::DefaultSMSType => matches!(value, "Promotional" | "Transactional"),
        Name::DeliveryStatusSuccessSamplingRate => matches!(value.parse::<u32>(), Ok(0..=100)),
        Name::MonthlySpendLimit => value.parse::<u32>().is_ok(),
        // An empty value removes these settings.
        _ if value.is_empty() => true,
        Name::DefaultSenderID => is_sender_id(value),
        Name::DeliveryStatusIAMRole => arn::is_arn_of(value, "iam", "role/"),
        Name::UsageReportS3Bucket => is_bucket_name(value),
    }
}

fn is_sender_id(value: &str) -> bool {
    value.len() <= SENDER_ID_LEN_MAX
        && value.bytes().all(|b| b.is_ascii_alphanumeric())
        && value.bytes().any(|b| b.is_ascii_alphabetic())
}

fn is_bucket_name(value: &str) -> bool {
    (3..=BUCKET_LEN_MAX).contains(&value.len())
        && value
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'.' || b == b'-')
}
