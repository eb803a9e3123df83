//! Applications of push platforms: `CreatePlatformApplication`, `DeletePlatformApplication`,
//! `GetPlatformApplicationAttributes`, `SetPlatformApplicationAttributes`, `ListPlatformApplications`.

use std::collections::BTreeMap;

use levada_types::limits::PLATFORM_APPLICATION_NAME_LEN_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::platform_attribute::{EMPTY, check_all, check_flag, invalid, normalize, unknown};
use super::shape::{Members, ResponseShape, Shape, map_size};
use super::{Attribute, PlatformApplicationArn, SnsError, TopicArn, arn};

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

/// Adds a method that parses the request's application ARN.
macro_rules! about_application {
    ($request:ident, $field:ident, $member:literal) => {
        impl $request {
            /// Parses the application ARN.
            pub fn application(&self) -> Result<PlatformApplicationArn, SnsError> {
                PlatformApplicationArn::parse(&self.$field)
            }
        }
    };
}
pub(super) use about_application;

/// Creates an application, or returns the existing one with this name and platform.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreatePlatformApplicationRequest {
    /// The name.
    pub name: String,
    /// The platform, such as `GCM`.
    pub platform: String,
    /// The attributes, including credentials.
    pub attributes: BTreeMap<String, String>,
}

impl CreatePlatformApplicationRequest {
    /// Returns the attributes in their stored form.
    pub fn application_attributes(&self) -> BTreeMap<String, String> {
        let mut all = normalize(&self.attributes);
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

/// The error reasons are not verified against AWS.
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

arn_response! {
    /// The application.
    CreatePlatformApplicationResponse, platform_application_arn, "PlatformApplicationArn"
}

/// Defines a request whose only member is an application ARN.
macro_rules! application_request {
    ($(#[$doc:meta])* $name:ident) => {
        arn_request! {
            $(#[$doc])*
            $name, platform_application_arn, "PlatformApplicationArn", about_application, application
        }
    };
}

application_request! {
    /// Deletes an application. Succeeds if it does not exist.
    DeletePlatformApplicationRequest
}

application_request! {
    /// Requests an application's attributes.
    GetPlatformApplicationAttributesRequest
}

attributes_response! {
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
    /// Validates and returns the changes. AWS checks that the application exists first.
    pub fn changes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        check_all(&self.attributes, check_attribute)?;
        Ok(normalize(&self.attributes))
    }
}

page_request! {
    /// Lists the account's applications.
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

/// A page of applications.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListPlatformApplicationsResponse {
    /// The applications.
    pub platform_applications: Vec<PlatformApplication>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListPlatformApplicationsResponse {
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
