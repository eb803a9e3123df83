//! The forms of one message: the text that each protocol gets, and what has to be stored for the document around it.
//!
//! A form is stored once for all subscriptions that get it. An archive keeps the first form.

use crate::codec::{Messages, SubscriptionProtocol};

/// Selects the text that a subscription gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextFor<'a> {
    /// The text for its protocol.
    Protocol(SubscriptionProtocol),
    /// The text for its endpoint's platform, such as `GCM`.
    Platform(&'a str),
}

/// One form of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form<'m> {
    pub(crate) text: &'m str,
    /// Whether the text is a platform's own document.
    pub(crate) is_platforms: bool,
    /// Whether some subscription needs the fields of the document around the text: at least the message's id and the
    /// topic.
    pub(crate) has_notification: bool,
}

/// The forms of a message that some subscription gets.
#[derive(Debug)]
pub(crate) struct Forms<'m> {
    messages: &'m Messages<'m>,
    pub(crate) all: Vec<Form<'m>>,
}

impl<'m> Forms<'m> {
    /// The forms of a message. With `archives`, the form for queues comes first, even if no queue gets it.
    pub(crate) fn new(messages: &'m Messages<'m>, archives: bool) -> Self {
        let mut forms = Self {
            messages,
            all: Vec::new(),
        };
        if archives {
            let at = forms.place(TextFor::Protocol(SubscriptionProtocol::Sqs));
            forms.need(at, true);
        }
        forms
    }

    /// The index of a form in `all`; adds the form if it is not there.
    pub(crate) fn place(&mut self, text_for: TextFor<'_>) -> u32 {
        let (text, is_platforms) = match text_for {
            TextFor::Protocol(protocol) => (self.messages.for_protocol(protocol), false),
            TextFor::Platform(platform) => self.messages.for_platform(platform),
        };
        // Texts are compared by address: comparing their contents for each of a million subscriptions would be too
        // slow.
        let is_it =
            |form: &Form<'_>| std::ptr::eq(form.text, text) && form.is_platforms == is_platforms;
        let at = self.all.iter().position(is_it).unwrap_or_else(|| {
            self.all.push(Form {
                text,
                is_platforms,
                has_notification: false,
            });
            self.all.len() - 1
        });
        // Can't fail: there are no more forms than protocols and platforms.
        u32::try_from(at).unwrap_or(0)
    }

    /// Notes whether a subscription that gets a form needs the fields of the document.
    pub(crate) fn need(&mut self, at: u32, notification: bool) {
        if let Some(form) = self.all.get_mut(at as usize) {
            form.has_notification |= notification;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_kept_once_for_all_who_get_it() {
        let texts = [("default", "d"), ("email", "e"), ("GCM", "{}")];
        let texts = texts.map(|(key, text)| (key.to_owned(), text.to_owned()));
        let messages = Messages::ByProtocol(texts.into());
        let mut forms = Forms::new(&messages, false);
        let http = forms.place(TextFor::Protocol(SubscriptionProtocol::Http));
        assert_eq!(
            http,
            forms.place(TextFor::Protocol(SubscriptionProtocol::Lambda))
        );
        assert_eq!(http, forms.place(TextFor::Platform("ADM")));
        let email = forms.place(TextFor::Protocol(SubscriptionProtocol::Email));
        let phone = forms.place(TextFor::Platform("GCM"));
        assert_eq!((http, email, phone, forms.all.len()), (0, 1, 2, 3));
        assert!(forms.all[2].is_platforms && !forms.all[1].is_platforms);
        forms.need(email, true);
        let needed: Vec<_> = forms.all.iter().map(|f| f.has_notification).collect();
        assert_eq!(needed, [false, true, false]);
    }

    #[test]
    fn an_archive_keeps_what_queues_get_first() {
        let messages = Messages::Same("m");
        let mut forms = Forms::new(&messages, true);
        assert!(forms.all[0].has_notification);
        assert_eq!(forms.place(TextFor::Platform("GCM")), 0);
    }
}
