//! Checks whether credentials have the format that a push platform issues. With any other format every delivery would
//! fail, so none is attempted.

use super::PushMessage;

/// The start of a PEM private key, as issued by Apple, and by Google within a service account's JSON.
const PEM_HEADER: &str = "-----BEGIN ";
/// The prefix of Amazon's client IDs.
const AMAZON_CLIENT_ID_PREFIX: &str = "amzn1.";

impl PushMessage {
    /// Whether the platform may have issued the application's credentials. Only their form is checked.
    pub fn has_well_formed_credentials(&self) -> bool {
        let credentials = &self.credentials;
        match self.platform.as_str() {
            "ADM" => credentials.principal.starts_with(AMAZON_CLIENT_ID_PREFIX),
            "GCM" | "FCM" | "APNS" | "APNS_SANDBOX" | "APNS_VOIP" | "APNS_VOIP_SANDBOX"
            | "MACOS" | "MACOS_SANDBOX" => credentials.credential.contains(PEM_HEADER),
            // Other platforms are not supported.
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::codec::MessageAttributeMap;
    use levada_types::Timestamp;

    use super::*;
    use crate::transport::push::{PushCredentials, PushText};

    #[test]
    fn only_credentials_in_the_platform_format_are_accepted() {
        let key = "-----BEGIN PRIVATE KEY-----\nMIG";
        let account = r#"{"private_key":"-----BEGIN PRIVATE KEY-----\nMII"}"#;
        for (platform, principal, credential, is_issued) in [
            ("GCM", "", account, true),
            ("GCM", "", "any", false),
            ("APNS", "K1", key, true),
            ("APNS_SANDBOX", "cert", "key", false),
            ("ADM", "amzn1.application-oa2-client.1", "s", true),
            ("ADM", "client", "secret", false),
            ("WNS", "p", key, false),
        ] {
            let message = PushMessage {
                platform: platform.to_owned(),
                credentials: Arc::new(PushCredentials {
                    principal: principal.to_owned(),
                    credential: credential.to_owned(),
                    ..PushCredentials::default()
                }),
                token: "t".to_owned(),
                text: PushText::Plain("x".to_owned()),
                attributes: Arc::new(MessageAttributeMap::new()),
                message_id: "m".to_owned(),
                time: Timestamp::from_millis(0),
            };
            let actual = message.has_well_formed_credentials();
            assert_eq!(actual, is_issued, "{platform} {credential}");
        }
    }
}
