//! Validates the requests that create or change a platform application.

use std::collections::BTreeMap;

use levada_types::limits::PLATFORM_APPLICATION_NAME_LEN_MAX;

use super::platform_attribute::{EMPTY, check_all, check_flag, invalid, normalize, unknown};
use super::{
    CreatePlatformApplicationInput, SetPlatformApplicationAttributesInput, SnsError, TopicArn, arn,
};

/// The valid platforms of an application. The AWS documentation no longer lists all of them.
const PLATFORMS: &[&str] = &[
    "ADM",
    "APNS",
    "APNS_SANDBOX",
    "APNS_VOIP",
    "APNS_VOIP_SANDBOX",
    "BAIDU",
    "GCM",
    "MACOS",
    "MACOS_SANDBOX",
    "MPNS",
    "WNS",
];

levada_wire::names! {
    /// The name of a settable attribute of a platform application.
    PlatformApplicationAttributeName {
        ApplePlatformBundleID, ApplePlatformTeamID, Enabled, EventDeliveryFailure, EventEndpointCreated,
        EventEndpointDeleted, EventEndpointUpdated, FailureFeedbackRoleArn, PlatformCredential,
        PlatformPrincipal, SuccessFeedbackRoleArn, SuccessFeedbackSampleRate,
    }
}

use PlatformApplicationAttributeName as Name;

impl PlatformApplicationAttributeName {
    /// Whether the attribute is a secret, which is never returned.
    pub const fn is_secret(self) -> bool {
        matches!(self, Self::PlatformCredential | Self::PlatformPrincipal)
    }
}

impl CreatePlatformApplicationInput {
    /// Returns the attributes in their stored form.
    pub fn application_attributes(&self) -> BTreeMap<String, String> {
        let mut all = normalize(&self.attributes);
        all.retain(|_, value| !value.is_empty());
        all
    }

    pub(super) fn check(&self) -> Result<(), SnsError> {
        check_name(&self.name)?;
        if !PLATFORMS.contains(&&*self.platform) {
            // Not verified against AWS.
            return Err(SnsError::invalid_because(
                "Platform",
                format_args!("{} is not supported", self.platform),
            ));
        }
        check_all(&self.attributes, check_attribute)?;
        let is_empty = |name: &str| self.attributes.get(name).is_none_or(String::is_empty);
        // GCM applications have no principal.
        let principal = (self.platform != "GCM").then_some(Name::PlatformPrincipal);
        let secrets = [Some(Name::PlatformCredential), principal];
        let mut secrets = secrets.into_iter().flatten().map(Name::as_str);
        match secrets.find(|name| is_empty(name)) {
            Some(missing) => Err(invalid(missing, EMPTY)),
            None => Ok(()),
        }
    }
}

impl SetPlatformApplicationAttributesInput {
    /// Validates and returns the changes. AWS checks that the application exists first.
    pub fn changes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        check_all(&self.attributes, check_attribute)?;
        Ok(normalize(&self.attributes))
    }
}

/// Checks an application name. AWS's error contains the value instead of the parameter name.
fn check_name(name: &str) -> Result<(), SnsError> {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.');
    let reason = if name.is_empty() {
        EMPTY.to_owned()
    } else if name.len() > PLATFORM_APPLICATION_NAME_LEN_MAX {
        format!("must be at most {PLATFORM_APPLICATION_NAME_LEN_MAX} characters long")
    } else if !name.bytes().all(is_allowed) {
        "must contain only characters 'a'-'z', 'A'-'Z', '0'-'9', '_', '-', and '.'".to_owned()
    } else {
        return Ok(());
    };
    Err(SnsError::invalid_because(name, reason))
}

/// Validates one application attribute. The error reasons are not verified against AWS.
fn check_attribute(name: &str, value: &str) -> Result<(), SnsError> {
    let reject = |reason: &str| Err(invalid(name, reason));
    match Name::from_name(name).ok_or_else(|| unknown(name))? {
        Name::Enabled => check_flag(name, value),
        // An empty value removes these attributes.
        _ if value.is_empty() => Ok(()),
        Name::SuccessFeedbackRoleArn | Name::FailureFeedbackRoleArn
            if !arn::is_arn_of(value, "iam", "role/") =>
        {
            reject("must be the ARN of an IAM role")
        }
        Name::EventDeliveryFailure
        | Name::EventEndpointCreated
        | Name::EventEndpointDeleted
        | Name::EventEndpointUpdated
            if TopicArn::parse(value, name).is_err() =>
        {
            reject("must be the ARN of a topic")
        }
        Name::SuccessFeedbackSampleRate if !matches!(value.parse::<u32>(), Ok(0..=100)) => {
            reject("must be an integer between 0 and 100")
        }
        _ => Ok(()),
    }
}
