//! `MessageStructure`: one message with a text for each protocol, or one for all.

use std::collections::BTreeMap;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use serde_json::Value;

use super::{SnsError, SubscriptionProtocol};

/// The key of the text for protocols without their own entry.
const DEFAULT_TEXT_KEY: &str = "default";

/// The texts of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageTexts<'a> {
    /// One text for all protocols.
    Same(&'a str),
    /// The texts of `MessageStructure=json`, by protocol or platform.
    ByProtocol(BTreeMap<String, String>),
}

impl<'a> MessageTexts<'a> {
    /// Parses a message. A message that is published directly to a platform endpoint may omit `default`.
    pub(super) fn parse(
        message: &'a str,
        structure: Option<&str>,
        needs_default: bool,
    ) -> Result<Self, SnsError> {
        match structure {
            // Ansible sends "string" to mean no structure.
            None | Some("" | "string") => return Ok(Self::Same(message)),
            Some("json") => {}
            // Not verified against AWS.
            Some(_) => return Err(SnsError::invalid_parameter("MessageStructure")),
        }
        let reject =
            |why: &str| SnsError::invalid_parameter(format_args!("Message Structure - {why}"));
        let Texts(texts) = levada_wire::protocol::tree::from_slice(message.as_bytes())
            .map_err(|_| reject("JSON message body failed to parse"))?;
        if needs_default && !texts.contains_key(DEFAULT_TEXT_KEY) {
            return Err(reject("No default entry in JSON message body"));
        }
        Ok(Self::ByProtocol(texts))
    }

    /// The text for a protocol.
    pub fn for_protocol(&self, protocol: SubscriptionProtocol) -> &str {
        self.for_key(protocol.as_str())
    }

    /// Returns the text for a platform, such as `GCM`, and whether it is a platform-specific payload.
    pub fn for_platform(&self, platform: &str) -> (&str, bool) {
        let is_own = match self {
            Self::Same(_) => false,
            Self::ByProtocol(texts) => texts.contains_key(platform),
        };
        (self.for_key(platform), is_own)
    }

    /// Like `for_platform`, for a direct publish to an endpoint. Fails if the message has no text for it.
    pub fn require_platform_text(&self, platform: &str) -> Result<(&str, bool), SnsError> {
        let has_text = match self {
            Self::Same(_) => true,
            Self::ByProtocol(texts) => [platform, DEFAULT_TEXT_KEY]
                .iter()
                .any(|k| texts.contains_key(*k)),
        };
        if has_text {
            return Ok(self.for_platform(platform));
        }
        let what = format!("JSON must contain an entry for '{DEFAULT_TEXT_KEY}' or '{platform}'.");
        Err(SnsError::invalid_parameter(what))
    }

    /// Returns the text for a protocol or a platform, such as `GCM`, or else the default text.
    pub fn for_key(&self, key: &str) -> &str {
        match self {
            Self::Same(message) => message,
            Self::ByProtocol(texts) => {
                let text = texts.get(key).or_else(|| texts.get(DEFAULT_TEXT_KEY));
                text.map_or("", String::as_str)
            }
        }
    }
}

/// The string members of a JSON object. The last duplicate key wins, and other types are ignored.
struct Texts(BTreeMap<String, String>);

impl<'de> Deserialize<'de> for Texts {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct TextsVisitor;
        impl<'de> Visitor<'de> for TextsVisitor {
            type Value = Texts;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a JSON object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Texts, A::Error> {
                let mut texts = BTreeMap::new();
                while let Some(key) = map.next_key::<String>()? {
                    if let Value::String(text) = map.next_value()? {
                        texts.insert(key, text);
                    }
                }
                Ok(Texts(texts))
            }
            fn visit_unit<E: Error>(self) -> Result<Texts, E> {
                Err(E::custom("expected a JSON object, found null"))
            }
        }
        d.deserialize_map(TextsVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use SubscriptionProtocol as P;

    fn json(message: &str) -> Result<MessageTexts<'_>, SnsError> {
        MessageTexts::parse(message, Some("json"), true)
    }

    #[test]
    fn protocol_without_its_own_message_receives_the_default() {
        let message = r#"{"default":"d","sqs":"q","https":"h","email":"","http":7,"nobody":"n"}"#;
        let texts = json(message).unwrap();
        for (protocol, text) in [
            (P::Sqs, "q"),
            (P::Https, "h"),
            (P::Email, ""),
            (P::Http, "d"),
            (P::Lambda, "d"),
        ] {
            assert_eq!(texts.for_protocol(protocol), text);
        }
        assert_eq!(texts.for_key("GCM"), "d");
        assert_eq!(texts.for_platform("sqs"), ("q", true));
        assert_eq!(texts.for_platform("GCM"), ("d", false));
        let plain = MessageTexts::parse(message, None, true).unwrap();
        assert_eq!(plain.for_protocol(P::Sqs), message);
    }

    #[test]
    fn structure_validation_matches_aws_recordings() {
        let no_default =
            "Invalid parameter: Message Structure - No default entry in JSON message body";
        let no_json = "Invalid parameter: Message Structure - JSON message body failed to parse";
        for (bad, message) in [
            ("{}", no_default),
            (r#"{"sqs":"x"}"#, no_default),
            (r#"{"default":{"a":1}}"#, no_default),
            (r#"{"default":1}"#, no_default),
            ("{'default': 'x'}", no_json),
            ("", no_json),
            ("[]", no_json),
            ("null", no_json),
            ("{} {}", no_json),
        ] {
            assert_eq!(json(bad).unwrap_err().message, message, "{bad}");
        }
        let twice = json(r#"{"default":"a","default":"b"}"#).unwrap();
        assert_eq!(twice.for_protocol(P::Sqs), "b");
        let to_endpoint = MessageTexts::parse(r#"{"GCM":"g"}"#, Some("json"), false).unwrap();
        assert_eq!(
            (to_endpoint.for_key("GCM"), to_endpoint.for_key("APNS")),
            ("g", "")
        );
        let plain = MessageTexts::parse("{}", Some("string"), true);
        assert_eq!(plain, Ok(MessageTexts::Same("{}")));
        assert_eq!(to_endpoint.require_platform_text("GCM"), Ok(("g", true)));
        let none_of_these = to_endpoint.require_platform_text("APNS").unwrap_err();
        assert_eq!(
            none_of_these.message,
            "Invalid parameter: JSON must contain an entry for 'default' or 'APNS'."
        );
        let other = MessageTexts::parse("x", Some("xml"), true).unwrap_err();
        assert_eq!(other.message, "Invalid parameter: MessageStructure");
    }
}
