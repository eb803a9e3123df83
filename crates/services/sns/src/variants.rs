//! The variants of one message: the text for each protocol, and whether its envelope fields must be stored.
//!
//! A variant is stored once for all subscriptions that receive it. An archive stores the first variant.

use crate::codec::{MessageTexts, SubscriptionProtocol};

/// Selects the text that a subscription gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextSelector<'a> {
    /// The text for its protocol.
    Protocol(SubscriptionProtocol),
    /// The text for its endpoint's platform, such as `GCM`.
    Platform(&'a str),
}

/// The text of a message for one or more protocols or push platforms.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Variant<'m> {
    pub(crate) text: &'m str,
    /// Whether the text is a platform-specific JSON payload.
    pub(crate) is_platform_payload: bool,
    /// Whether any subscription needs the envelope fields, such as the message ID and the topic.
    pub(crate) has_notification: bool,
}

/// The distinct per-protocol texts of a message that its subscriptions need.
#[derive(Debug)]
pub(crate) struct Variants<'m> {
    messages: &'m MessageTexts<'m>,
    pub(crate) all: Vec<Variant<'m>>,
}

impl<'m> Variants<'m> {
    /// Creates the set. With `archives`, the SQS variant comes first, even if no queue receives it.
    pub(crate) fn new(messages: &'m MessageTexts<'m>, archives: bool) -> Self {
        let mut variants = Self {
            messages,
            all: Vec::new(),
        };
        if archives {
            let at = variants.index_of(TextSelector::Protocol(SubscriptionProtocol::Sqs));
            variants.require_envelope(at, true);
        }
        variants
    }

    /// Returns the index of a variant in `all`, adding it if necessary.
    pub(crate) fn index_of(&mut self, text_selector: TextSelector<'_>) -> u32 {
        let (text, is_platform_payload) = match text_selector {
            TextSelector::Protocol(protocol) => (self.messages.for_protocol(protocol), false),
            TextSelector::Platform(platform) => self.messages.for_platform(platform),
        };
        // Texts are compared by address: comparing their contents for each of a million subscriptions would be too
        // slow.
        let is_match = |variant: &Variant<'_>| {
            std::ptr::eq(variant.text, text) && variant.is_platform_payload == is_platform_payload
        };
        let at = self.all.iter().position(is_match).unwrap_or_else(|| {
            self.all.push(Variant {
                text,
                is_platform_payload,
                has_notification: false,
            });
            self.all.len() - 1
        });
        // Cannot fail: there are no more variants than protocols and platforms.
        u32::try_from(at).unwrap_or(0)
    }

    /// Records whether a subscription that receives variant `at` needs the envelope fields.
    pub(crate) fn require_envelope(&mut self, at: u32, notification: bool) {
        if let Some(variant) = self.all.get_mut(at as usize) {
            variant.has_notification |= notification;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscriptions_with_the_same_text_share_one_variant() {
        let texts = [("default", "d"), ("email", "e"), ("GCM", "{}")];
        let texts = texts.map(|(key, text)| (key.to_owned(), text.to_owned()));
        let messages = MessageTexts::ByProtocol(texts.into());
        let mut variants = Variants::new(&messages, false);
        let http = variants.index_of(TextSelector::Protocol(SubscriptionProtocol::Http));
        assert_eq!(
            http,
            variants.index_of(TextSelector::Protocol(SubscriptionProtocol::Lambda))
        );
        assert_eq!(http, variants.index_of(TextSelector::Platform("ADM")));
        let email = variants.index_of(TextSelector::Protocol(SubscriptionProtocol::Email));
        let phone = variants.index_of(TextSelector::Platform("GCM"));
        assert_eq!((http, email, phone, variants.all.len()), (0, 1, 2, 3));
        assert!(variants.all[2].is_platform_payload && !variants.all[1].is_platform_payload);
        variants.require_envelope(email, true);
        let needed: Vec<_> = variants.all.iter().map(|f| f.has_notification).collect();
        assert_eq!(needed, [false, true, false]);
    }

    #[test]
    fn archive_stores_sqs_variant_first() {
        let messages = MessageTexts::Same("m");
        let mut variants = Variants::new(&messages, true);
        assert!(variants.all[0].has_notification);
        assert_eq!(variants.index_of(TextSelector::Platform("GCM")), 0);
    }
}
