//! The SMS sandbox, in which only verified phone numbers receive messages: `CreateSMSSandboxPhoneNumber`,
//! `VerifySMSSandboxPhoneNumber`, `DeleteSMSSandboxPhoneNumber`, `ListSMSSandboxPhoneNumbers`,
//! `GetSMSSandboxAccountStatus`.

use levada_types::limits::{
    ONE_TIME_PASSWORD_LEN_MAX, ONE_TIME_PASSWORD_LEN_MIN, SANDBOX_NUMBER_LEN_MAX,
    SANDBOX_NUMBERS_MAX,
};
use levada_wire::model::{Pattern, Text, Values};
use levada_wire::protocol::xml::XmlWriter;

use super::shape::{Members, ResponseShape, Shape};
use super::{SnsError, paging};

static PHONE_NUMBER_PATTERN: Pattern = Pattern::new(r"^(\+[0-9]{8,}|[0-9]{0,9})$", |text| {
    let is_digits = |digits: &str| digits.bytes().all(|b| b.is_ascii_digit());
    match text.strip_prefix('+') {
        Some(digits) => digits.len() >= 8 && is_digits(digits),
        None => text.len() <= 9 && is_digits(text),
    }
});
static ONE_TIME_PASSWORD_PATTERN: Pattern = Pattern::new("^[0-9]+$", |text| {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
});

/// `PhoneNumberString`.
const PHONE_NUMBER: Text = Text::new(Some(&PHONE_NUMBER_PATTERN), 0, SANDBOX_NUMBER_LEN_MAX);
/// `OTPCode`.
const ONE_TIME_PASSWORD: Text = Text::new(
    Some(&ONE_TIME_PASSWORD_PATTERN),
    ONE_TIME_PASSWORD_LEN_MIN,
    ONE_TIME_PASSWORD_LEN_MAX,
);

/// A language that a one-time password can be sent in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LanguageCode(&'static str);

impl Values for LanguageCode {
    const ALL: &'static [Self] = &[
        Self("en-US"),
        Self("en-GB"),
        Self("es-419"),
        Self("es-ES"),
        Self("de-DE"),
        Self("fr-CA"),
        Self("fr-FR"),
        Self("it-IT"),
        Self("ja-JP"),
        Self("pt-BR"),
        Self("kr-KR"),
        Self("zh-CN"),
        Self("zh-TW"),
    ];

    fn as_str(self) -> &'static str {
        self.0
    }
}

/// Adds a phone number to the sandbox, and sends it a one-time password.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreateSMSSandboxPhoneNumberRequest {
    /// The number.
    pub phone_number: String,
    /// The language of the message with the password.
    pub language_code: Option<LanguageCode>,
}

impl Shape for CreateSMSSandboxPhoneNumberRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            phone_number: members.required_bounded("PhoneNumber", &PHONE_NUMBER),
            language_code: members.one_of("LanguageCode"),
        }
    }
}

/// Verifies a phone number with its one-time password.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VerifySMSSandboxPhoneNumberRequest {
    /// The number.
    pub phone_number: String,
    /// The password.
    pub one_time_password: String,
}

impl Shape for VerifySMSSandboxPhoneNumberRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            phone_number: members.required_bounded("PhoneNumber", &PHONE_NUMBER),
            one_time_password: members.required_bounded("OneTimePassword", &ONE_TIME_PASSWORD),
        }
    }
}

/// Removes a phone number from the sandbox.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeleteSMSSandboxPhoneNumberRequest {
    /// The number.
    pub phone_number: String,
}

impl Shape for DeleteSMSSandboxPhoneNumberRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            phone_number: members.required_bounded("PhoneNumber", &PHONE_NUMBER),
        }
    }
}

/// Lists the phone numbers in the sandbox.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListSMSSandboxPhoneNumbersRequest {
    /// The token from the previous page.
    pub next_token: Option<String>,
    /// 1 to 100.
    pub max_results: Option<u32>,
}

impl Shape for ListSMSSandboxPhoneNumbersRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            next_token: members.text("NextToken"),
            max_results: members.int("MaxResults", 1..=SANDBOX_NUMBERS_MAX),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        paging::decode_token(self.next_token.as_deref()).map(drop)
    }
}

/// A phone number in the sandbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SMSSandboxPhoneNumber {
    /// The number.
    pub phone_number: String,
    /// Whether it was verified.
    pub verified: bool,
}

/// A page of phone numbers in the sandbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListSMSSandboxPhoneNumbersResponse {
    /// The phone numbers.
    pub phone_numbers: Vec<SMSSandboxPhoneNumber>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListSMSSandboxPhoneNumbersResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.list("PhoneNumbers", &self.phone_numbers, |xml, one| {
            xml.text_element("PhoneNumber", &one.phone_number);
            let status = if one.verified { "Verified" } else { "Pending" };
            xml.text_element("Status", status);
        });
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}

/// Checks whether the account is in the sandbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GetSMSSandboxAccountStatusRequest {}

impl Shape for GetSMSSandboxAccountStatusRequest {
    fn read(_: &mut Members<'_>) -> Self {
        Self {}
    }
}

/// The response to `GetSMSSandboxAccountStatus`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GetSMSSandboxAccountStatusResponse {
    /// Whether the account is in the sandbox.
    pub is_in_sandbox: bool,
}

impl ResponseShape for GetSMSSandboxAccountStatusResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.plain_element("IsInSandbox", self.is_in_sandbox);
    }
}
