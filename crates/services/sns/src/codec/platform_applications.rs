//! Applications of push platforms: `CreatePlatformApplication`, `DeletePlatformApplication`,
//! `GetPlatformApplicationAttributes`, `SetPlatformApplicationAttributes`, `ListPlatformApplications`.

use std::collections::BTreeMap;

use levada_types::limits::PLATFORM_APPLICATION_NAME_LEN_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::platform_attribute::{EMPTY, check_all, check_flag, invalid, normal, unknown};
use super::shape::{Answer, Members, Shape, map_size};
use super::{Attribute, PlatformApplicationArn, SnsError, TopicArn, arn};

/// Platforms that an application can be of. The documentation no longer tells all of them.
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
    /// The name of an attribute of a platform's application that can be set.
    PlatformApplicationAttributeName {
        ApplePlatformBundleID, ApplePlatformTeamID, Enabled, EventDeliveryFailure, EventEndpointCreated,
        EventEndpointDeleted, EventEndpointUpdated, FailureFeedbackRoleArn, PlatformCredential,
        PlatformPrincipal, SuccessFeedbackRoleArn, SuccessFeedbackSampleRate,
    }
}

use PlatformApplicationAttributeName as Name;

impl PlatformApplicationAttributeName {
    /// Whether it is a secret, which is never answered.
    pub const fn is_secret(self) -> bool {
        matches!(self, Self::PlatformCredential | Self::PlatformPrincipal)
    }
}

/// Gives a request the ARN of the application that it is about.
macro_rules! about_application {
    ($request:ident, $field:ident, $member:literal) => {
        impl $request {
            /// The application's ARN, taken apart.
            pub fn application(&self) -> Result<PlatformApplicationArn, SnsError> {
                PlatformApplicationArn::parse(&self.$field)
            }
        }
    };
}
pub(super) use about_application;

/// Makes an application, or finds the one of this name and platform.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreatePlatformApplicationRequest {
    /// The name.
    pub name: String,
    /// Such as `GCM`.
    pub platform: String,
    /// Names and values, credentials among them.
    pub attributes: BTreeMap<String, String>,
}

impl CreatePlatformApplicationRequest {
    /// The attributes as they are kept.
    pub fn application_attributes(&self) -> BTreeMap<String, String> {
        let mut all = normal(&self.attributes);
        all.retain(|_, value| !value.is_empty());
        all
    }
}

impl Shape for CreatePlatformApplicationRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("Attributes");
        Self {
            name: members.required("Name"),
            platform: members.required("Platform"),
            attributes: members.map("Attributes"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        check_name(&self.name)?;
        if !PLATFORMS.contains(&&*self.platform) {
            // From memory.
            return Err(SnsError::invalid_because(
                "Platform",
                format_args!("{} is not supported", self.platform),
            ));
        }
        check_all(&self.attributes, check_attribute)?;
        let is_empty = |name: &str| self.attributes.get(name).is_none_or(String::is_empty);
        // Google's have no principal.
        let principal = (self.platform != "GCM").then_some(Name::PlatformPrincipal);
        let secrets = [Some(Name::PlatformCredential), principal];
        let mut secrets = secrets.into_iter().flatten().map(Name::as_str);
        match secrets.find(|name| is_empty(name)) {
            Some(missing) => Err(invalid(missing, EMPTY)),
            None => Ok(()),
        }
    }
}

/// AWS names the value here, and not the parameter.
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

/// Reasons from memory.
fn check_attribute(name: &str, value: &str) -> Result<(), SnsError> {
    let refuse = |reason: &str| Err(invalid(name, reason));
    match Name::from_name(name).ok_or_else(|| unknown(name))? {
        Name::Enabled => check_flag(name, value),
        // An empty value takes one of these away.
        _ if value.is_empty() => Ok(()),
        Name::SuccessFeedbackRoleArn | Name::FailureFeedbackRoleArn
            if !arn::is_arn_of(value, "iam", "role/") =>
        {
            refuse("must be the ARN of an IAM role")
        }
        Name::EventDeliveryFailure
        | Name::EventEndpointCreated
        | Name::EventEndpointDeleted
        | Name::EventEndpointUpdated
            if TopicArn::parse(value, name).is_err() =>
        {
            refuse("must be the ARN of a topic")
        }
        Name::SuccessFeedbackSampleRate if !matches!(value.parse::<u32>(), Ok(0..=100)) => {
            refuse("must be an integer between 0 and 100")
        }
        _ => Ok(()),
    }
}

arn_answer! {
    /// The application.
    CreatePlatformApplicationResponse, platform_application_arn, "PlatformApplicationArn"
}

/// A request that has nothing but an application.
macro_rules! application_request {
    ($(#[$doc:meta])* $name:ident) => {
        arn_request! {
            $(#[$doc])*
            $name, platform_application_arn, "PlatformApplicationArn", about_application, application
        }
    };
}

application_request! {
    /// Deletes an application. One that is not there is no error.
    DeletePlatformApplicationRequest
}

application_request! {
    /// Asks for an application's attributes.
    GetPlatformApplicationAttributesRequest
}

attributes_answer! {
    /// An application's attributes, without its secrets.
    GetPlatformApplicationAttributesResponse, "Attributes"
}

/// Sets attributes of an application.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetPlatformApplicationAttributesRequest {
    /// The application.
    pub platform_application_arn: String,
    /// Names and values.
    pub attributes: BTreeMap<String, String>,
}

about_application!(
    SetPlatformApplicationAttributesRequest,
    platform_application_arn,
    "PlatformApplicationArn"
);

impl Shape for SetPlatformApplicationAttributesRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("Attributes");
        Self {
            platform_application_arn: members.required("PlatformApplicationArn"),
            attributes: members.map("Attributes"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.application().map(drop)
    }
}

impl SetPlatformApplicationAttributesRequest {
    /// What is to be changed. AWS looks for the application before it looks at that.
    pub fn changes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        check_all(&self.attributes, check_attribute)?;
        Ok(normal(&self.attributes))
    }
}

page_request! {
    /// Asks for the account's applications.
    ListPlatformApplicationsRequest, "NextToken"
}

/// An application in a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlatformApplication {
    /// Its ARN.
    pub platform_application_arn: String,
    /// Its attributes, without its secrets.
    pub attributes: Vec<Attribute>,
}

/// Applications.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListPlatformApplicationsResponse {
    /// The applications.
    pub platform_applications: Vec<PlatformApplication>,
    /// If there are more.
    pub next_token: Option<String>,
}

impl Answer for ListPlatformApplicationsResponse {
    fn size_hint(&self) -> usize {
        let one = |a: &PlatformApplication| 128 + map_size(&a.attributes);
        64 + self.platform_applications.iter().map(one).sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        let all = &self.platform_applications;
        xml.list("PlatformApplications", all, |xml, one| {
            xml.text_element("PlatformApplicationArn", &one.platform_application_arn);
            xml.map("Attributes", &one.attributes);
        });
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
