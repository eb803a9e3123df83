//! Validates the requests that create or change a platform endpoint.

use std::collections::BTreeMap;

use levada_types::limits::CUSTOM_USER_DATA_BYTES_MAX;

use super::platform_attribute::{EMPTY, check_all, check_flag, invalid, normalize, unknown};
use super::{CreatePlatformEndpointInput, NO_ATTRIBUTES, SetEndpointAttributesInput, SnsError};

levada_wire::names! {
    /// The name of an attribute of an endpoint.
    EndpointAttributeName { CustomUserData, Enabled, Token }
}

use EndpointAttributeName as Name;

impl CreatePlatformEndpointInput {
    /// Returns all attributes of the endpoint, which is enabled by default. AWS checks that the application exists
    /// first.
    pub fn endpoint_attributes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        let mut all = normalize(self.attributes.as_ref().unwrap_or(&NO_ATTRIBUTES));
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

    pub(super) fn check(&self) -> Result<(), SnsError> {
        self.application()?;
        if self.token.is_empty() {
            return Err(SnsError::invalid_because("Token", EMPTY));
        }
        Ok(())
    }
}

impl SetEndpointAttributesInput {
    /// Validates and returns the changes. AWS checks that the endpoint exists first.
    pub fn changes(&self) -> Result<BTreeMap<String, String>, SnsError> {
        check_all(&self.attributes, check_attribute)?;
        Ok(normalize(&self.attributes))
    }
}

/// Validates one endpoint attribute. The error reason for an invalid token is not verified against AWS.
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
