//! Endpoints of push platforms: `CreatePlatformEndpoint`, `DeleteEndpoint`, `GetEndpointAttributes`,
//! `SetEndpointAttributes`, `ListEndpointsByPlatformApplication`.

use std::collections::BTreeMap;

use levada_types::limits::CUSTOM_USER_DATA_BYTES_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::platform_applications::about_application;
use super::platform_attribute::{EMPTY, check_all, check_flag, invalid, normalize, unknown};
use super::shape::{Members, ResponseShape, Shape, map_size};
use super::{Attribute, PlatformApplicationArn, PlatformEndpointArn, SnsError, paging};

levada_wire::names! {
    /// The name of an attribute of an endpoint.
    EndpointAttributeName { CustomUserData, Enabled, Token }
}

use EndpointAttributeName as Name;

/// Adds a method that parses the request's endpoint ARN.
macro_rules! about_endpoint {
    ($request:ident, $field:ident, $member:literal) => {
        impl $request {
            /// Parses the endpoint ARN.
            pub fn endpoint(&self) -> Result<PlatformEndpointArn, SnsError> {
                PlatformEndpointArn::parse(&self.$field, $member)
            }
        }
    };
}

/// Creates a platform endpoint, or returns the existing one with the same token and attributes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreatePlatformEndpointRequest {
    /// The application.
    pub platform_application_arn: String,
    /// The device token.
    pub token: String,
    /// Arbitrary user data. As on AWS, the attribute with the same name takes precedence.
    pub custom_user_data: Option<String>,
    /// The raw attributes. [`Self::endpoint_attributes`] returns the complete set.
    pub attributes: BTreeMap<String, String>,
}

about_application!(
    CreatePlatformEndpointRequest,
    platform_application_arn,
    "PlatformApplicationArn"
);

impl CreatePlatformEndpointRequest {
    /// Returns all attributes of the endpoint, which is enabled by default. AWS checks that the application exists
    /// first.
    pub fn endpoint_attributes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        let mut all = normalize(&self.attributes);
        all.insert(Name::Token.as_str().to_owned(), self.token.clone());
        if let Some(data) = &self.custom_user_data {
            all.entry(Name::CustomUserData.as_str().to_owned())
                .or_insert_with(|| data.clone());
        }
        all.entry(Name::Enabled.as_str().to_owned())
            .or_insert_with(|| "true".to_owned());
        check_all(&all, check_attribute)?;
        Ok(all)
    }
}

impl Shape for CreatePlatformEndpointRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            platform_application_arn: members.required("PlatformApplicationArn"),
            token: members.required("Token"),
            custom_user_data: members.text("CustomUserData"),
            attributes: members.map("Attributes"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.application()?;
        if self.token.is_empty() {
            return Err(SnsError::invalid_because("Token", EMPTY));
        }
        Ok(())
    }
}

/// The error reason for a token is not verified against AWS.
fn check_attribute(name: &str, value: &str) -> Result<(), SnsError> {
    match Name::from_name(name).ok_or_else(|| unknown(name))? {
        Name::Enabled => check_flag(name, value),
        Name::CustomUserData if value.len() > CUSTOM_USER_DATA_BYTES_MAX => {
            let reason = format!(
                "must be at most {CUSTOM_USER_DATA_BYTES_MAX} bytes long in UTF-8 encoding"
            );
            Err(invalid(name, reason))
        }
        Name::Token if value.is_empty() => Err(invalid(name, EMPTY)),
        Name::CustomUserData | Name::Token => Ok(()),
    }
}

arn_response! {
    /// The endpoint.
    CreatePlatformEndpointResponse, endpoint_arn, "EndpointArn"
}

arn_request! {
    /// Deletes an endpoint. Succeeds if it does not exist.
    DeleteEndpointRequest, endpoint_arn, "EndpointArn", about_endpoint, endpoint
}

arn_request! {
    /// Requests an endpoint's attributes.
    GetEndpointAttributesRequest, endpoint_arn, "EndpointArn", about_endpoint, endpoint
}

attributes_response! {
    /// An endpoint's attributes.
    GetEndpointAttributesResponse, "Attributes"
}

/// Sets attributes of an endpoint.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetEndpointAttributesRequest {
    /// The endpoint.
    pub endpoint_arn: String,
    /// Names and values.
    pub attributes: BTreeMap<String, String>,
}

about_endpoint!(SetEndpointAttributesRequest, endpoint_arn, "EndpointArn");

impl Shape for SetEndpointAttributesRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("Attributes");
        Self {
            endpoint_arn: members.required("EndpointArn"),
            attributes: members.map("Attributes"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.endpoint().map(drop)
    }
}

impl SetEndpointAttributesRequest {
    /// Validates and returns the changes. AWS checks that the endpoint exists first.
    pub fn changes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        check_all(&self.attributes, check_attribute)?;
        Ok(normalize(&self.attributes))
    }
}

/// Lists an application's endpoints.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListEndpointsByPlatformApplicationRequest {
    /// The application.
    pub platform_application_arn: String,
    /// The token from the previous page.
    pub next_token: Option<String>,
}

about_application!(
    ListEndpointsByPlatformApplicationRequest,
    platform_application_arn,
    "PlatformApplicationArn"
);

impl Shape for ListEndpointsByPlatformApplicationRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            platform_application_arn: members.required("PlatformApplicationArn"),
            next_token: members.text("NextToken"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.application()?;
        paging::decode_token(self.next_token.as_deref()).map(drop)
    }
}

/// An endpoint in a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlatformEndpoint {
    /// Its ARN.
    pub endpoint_arn: String,
    /// Its attributes.
    pub attributes: Vec<Attribute>,
}

/// A page of endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListEndpointsByPlatformApplicationResponse {
    /// The endpoints.
    pub endpoints: Vec<PlatformEndpoint>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListEndpointsByPlatformApplicationResponse {
    fn size_hint(&self) -> usize {
        let one = |e: &PlatformEndpoint| 160 + map_size(&e.attributes);
        64 + self.endpoints.iter().map(one).sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.list("Endpoints", &self.endpoints, |xml, one| {
            xml.text_element("EndpointArn", &one.endpoint_arn);
            xml.map("Attributes", &one.attributes);
        });
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
