//! The SMS actions: opt-outs (`CheckIfPhoneNumberIsOptedOut`, `ListPhoneNumbersOptedOut`, `OptInPhoneNumber`), account
//! settings (`GetSMSAttributes`, `SetSMSAttributes`) and origination numbers (`ListOriginationNumbers`). In the older
//! actions, member names start in lower case.

use std::collections::BTreeMap;

use levada_types::Timestamp;
use levada_types::limits::ORIGINATION_NUMBERS_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::endpoint::is_e164;
use super::shape::{Members, ResponseShape, Shape};
use super::{SnsError, SnsErrorKind, arn, notification, paging};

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
fn check_number(number: &str) -> Result<(), SnsError> {
    if is_e164(number) {
        Ok(())
    } else {
        Err(SnsError::invalid_because(
            "PhoneNumber",
            "input incorrectly formatted",
        ))
    }
}

/// Checks whether a phone number has opted out of SMS messages.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckIfPhoneNumberIsOptedOutRequest {
    /// The number.
    pub phone_number: String,
}

impl Shape for CheckIfPhoneNumberIsOptedOutRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            phone_number: members.required("phoneNumber"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        check_number(&self.phone_number)
    }
}

/// The response to `CheckIfPhoneNumberIsOptedOut`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckIfPhoneNumberIsOptedOutResponse {
    /// Whether the number has opted out.
    pub is_opted_out: bool,
}

impl ResponseShape for CheckIfPhoneNumberIsOptedOutResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.plain_element("isOptedOut", self.is_opted_out);
    }
}

page_request! {
    /// Lists the phone numbers that have opted out.
    ListPhoneNumbersOptedOutRequest, "nextToken"
}

/// A page of phone numbers that have opted out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListPhoneNumbersOptedOutResponse {
    /// The phone numbers.
    pub phone_numbers: Vec<String>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListPhoneNumbersOptedOutResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.texts("phoneNumbers", &self.phone_numbers);
        xml.optional_element("nextToken", self.next_token.as_deref());
    }
}

/// Opts a phone number back in.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OptInPhoneNumberRequest {
    /// The number.
    pub phone_number: String,
}

impl Shape for OptInPhoneNumberRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            phone_number: members.required("phoneNumber"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        check_number(&self.phone_number)
    }
}

/// Requests the account's SMS settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GetSMSAttributesRequest {
    /// The settings to return. An empty list selects all.
    pub attributes: Vec<String>,
}

impl GetSMSAttributesRequest {
    /// Whether the setting was requested.
    fn wants(&self, name: &str) -> bool {
        self.attributes.is_empty() || self.attributes.iter().any(|requested| requested == name)
    }

    /// Builds the response from the account's settings: the requested ones, and the spend limit.
    pub fn to_response(&self, mut settings: BTreeMap<String, String>) -> GetSMSAttributesResponse {
        settings
            .entry(Name::MonthlySpendLimit.as_str().to_owned())
            .or_insert_with(|| SPEND_LIMIT_DEFAULT.to_owned());
        settings.retain(|name, _| self.wants(name));
        GetSMSAttributesResponse {
            attributes: settings.into_iter().collect(),
        }
    }
}

impl Shape for GetSMSAttributesRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            attributes: members.texts("attributes"),
        }
    }
}

attributes_response! {
    /// The account's SMS settings.
    GetSMSAttributesResponse, "attributes"
}

/// Updates the account's SMS settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetSMSAttributesRequest {
    /// Names and values.
    pub attributes: BTreeMap<String, String>,
}

impl Shape for SetSMSAttributesRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("attributes");
        Self {
            attributes: members.map("attributes"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        let reject = |message| Err(SnsError::new(SnsErrorKind::InvalidParameter, message));
        for (name, value) in &self.attributes {
            match Name::from_name(name) {
                None => return reject(format!("{name} is not a valid attribute")),
                // This is AWS's message for an invalid value, including its spelling.
                Some(Name::DefaultSenderID) if !is_setting(Name::DefaultSenderID, value) => {
                    return reject("DefaultSendID is not a valid attribute".to_owned());
                }
                Some(known) if !is_setting(known, value) => {
                    return reject(format!("{name} is invalid"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// Whether the value is valid for the setting. The bounds are documented.
fn is_setting(name: Name, value: &str) -> bool {
    match name {
        Name::DefaultSMSType => matches!(value, "Promotional" | "Transactional"),
        Name::DeliveryStatusSuccessSamplingRate => matches!(value.parse::<u32>(), Ok(0..=100)),
        Name::MonthlySpendLimit => value.parse::<u32>().is_ok(),
        // An empty value removes these settings.
        _ if value.is_empty() => true,
        Name::DefaultSenderID => is_sender_id(value),
        Name::DeliveryStatusIAMRole => arn::is_arn_of(value, "iam", "role/"),
        Name::UsageReportS3Bucket => is_bucket(value),
    }
}

fn is_sender_id(value: &str) -> bool {
    value.len() <= SENDER_ID_LEN_MAX
        && value.bytes().all(|b| b.is_ascii_alphanumeric())
        && value.bytes().any(|b| b.is_ascii_alphabetic())
}

fn is_bucket(value: &str) -> bool {
    (3..=BUCKET_LEN_MAX).contains(&value.len())
        && value
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'.' || b == b'-')
}

/// Lists the account's origination numbers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListOriginationNumbersRequest {
    /// The token from the previous page.
    pub next_token: Option<String>,
    /// 1 to 30.
    pub max_results: Option<u32>,
}

impl Shape for ListOriginationNumbersRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            next_token: members.text("NextToken"),
            max_results: members.int("MaxResults", 1..=ORIGINATION_NUMBERS_MAX),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        paging::decode_token(self.next_token.as_deref()).map(drop)
    }
}

/// An origination number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PhoneNumberInformation {
    /// The creation time.
    pub created_at: Timestamp,
    /// The number.
    pub phone_number: String,
    /// The number's status.
    pub status: String,
    /// The two-letter country code.
    pub iso2_country_code: String,
    /// `Transactional`, `Promotional` or `Premium`.
    pub route_type: String,
    /// `SMS`, `MMS`, `VOICE`.
    pub number_capabilities: Vec<String>,
}

/// A page of origination numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListOriginationNumbersResponse {
    /// The numbers.
    pub phone_numbers: Vec<PhoneNumberInformation>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListOriginationNumbersResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.optional_element("NextToken", self.next_token.as_deref());
        xml.list("PhoneNumbers", &self.phone_numbers, |xml, one| {
            let created_at = notification::timestamp(one.created_at).to_string();
            xml.text_element("CreatedAt", &created_at);
            xml.text_element("PhoneNumber", &one.phone_number);
            xml.text_element("Status", &one.status);
            xml.text_element("Iso2CountryCode", &one.iso2_country_code);
            xml.text_element("RouteType", &one.route_type);
            xml.texts("NumberCapabilities", &one.number_capabilities);
        });
    }
}
