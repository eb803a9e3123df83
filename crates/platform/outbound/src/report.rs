//! The result of one delivery attempt, which every sender returns and the worker acts upon.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use crate::limits::DETAIL_BYTES_MAX;

/// The outcome of a delivery attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// The endpoint has the message, which can be deleted.
    Delivered,
    /// A transient failure; the endpoint does not have the message. Retry according to the policy.
    Retry,
    /// The endpoint may have the message without having confirmed it. Retry, but not immediately.
    InDoubt,
    /// A retry would fail in the same way, so give up immediately.
    PermanentFailure,
    /// No attempt was made. Retry without counting an attempt.
    NotTried,
}

/// The update that a push platform's response requires for the platform endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EndpointAction {
    /// No update.
    #[default]
    Unchanged,
    /// Set its `Enabled` to false: the app was uninstalled.
    Disable,
    /// Set its `Token` to this one.
    ReplaceToken(String),
}

/// The result of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The outcome for the message.
    pub verdict: Verdict,
    /// The required update of the platform endpoint.
    pub endpoint_action: EndpointAction,
    /// The HTTP or SMTP status code of the response.
    pub status: Option<u16>,
    /// The delay that the endpoint requested before the next call.
    pub wait: Option<Duration>,
    /// The response text or the error, without credentials in URLs; at most [`DETAIL_BYTES_MAX`] bytes.
    pub detail: String,
}

impl Report {
    /// The endpoint has the message.
    pub fn delivered(status: Option<u16>, detail: impl fmt::Display) -> Self {
        Self::new(Verdict::Delivered, status, detail)
    }

    /// The attempt failed, and a later one may succeed.
    pub fn retry(status: Option<u16>, detail: impl fmt::Display) -> Self {
        Self::new(Verdict::Retry, status, detail)
    }

    /// The attempt failed permanently.
    pub fn permanent_failure(status: Option<u16>, detail: impl fmt::Display) -> Self {
        Self::new(Verdict::PermanentFailure, status, detail)
    }

    /// There was no attempt.
    pub fn not_tried(detail: impl fmt::Display) -> Self {
        Self::new(Verdict::NotTried, None, detail)
    }

    /// Sets the required update of the platform endpoint.
    #[must_use]
    pub fn with_endpoint_action(mut self, endpoint_action: EndpointAction) -> Self {
        self.endpoint_action = endpoint_action;
        self
    }

    /// Sets the delay that the endpoint requested.
    #[must_use]
    pub fn with_wait(mut self, wait: Option<Duration>) -> Self {
        self.wait = wait;
        self
    }

    /// Creates a report, truncating `detail` and removing credentials from it.
    pub fn new(verdict: Verdict, status: Option<u16>, detail: impl fmt::Display) -> Self {
        Self {
            verdict,
            endpoint_action: EndpointAction::Unchanged,
            status,
            wait: None,
            detail: sanitize(&without_passwords(&detail.to_string())),
        }
    }
}

/// Removes user names and passwords from the URLs in a text, so that it is safe to display and log.
fn without_passwords(text: &str) -> Cow<'_, str> {
    const SCHEME_END: &str = "://";
    let mut output = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(SCHEME_END) {
        let (before, authority) = rest.split_at(at + SCHEME_END.len());
        let end = authority
            .find(|c: char| "/?#\"'<>\\".contains(c) || c.is_whitespace())
            .unwrap_or(authority.len());
        let from = authority[..end].rfind('@').map_or(0, |at| at + 1);
        output.push_str(before);
        rest = &authority[from..];
    }
    if output.is_empty() {
        return Cow::Borrowed(text);
    }
    output.push_str(rest);
    Cow::Owned(output)
}

/// Truncates a text, and replaces control characters with spaces to protect logs and terminals.
fn sanitize(text: &str) -> String {
    let mut output = String::new();
    for c in text.chars() {
        let c = if c.is_control() { ' ' } else { c };
        if output.len() + c.len_utf8() > DETAIL_BYTES_MAX {
            break;
        }
        output.push(c);
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_removed_from_urls() {
        for (text, expected) in [
            ("no URL @ all", "no URL @ all"),
            ("to http://a:b@c/d@e: no", "to http://c/d@e: no"),
            ("http://x, https://u:p@[::1]:8", "http://x, https://[::1]:8"),
            ("\"smtp://u:p@h\" 'a://b@c@d'", "\"smtp://h\" 'a://d'"),
            ("a://://u@", "a://://"),
            ("ü://é:ß@ö", "ü://ö"),
        ] {
            assert_eq!(Report::permanent_failure(None, text).detail, expected);
        }
        let long = format!("http://{}:secret@host/", "u".repeat(DETAIL_BYTES_MAX));
        assert_eq!(Report::permanent_failure(None, long).detail, "http://host/");
    }

    #[test]
    fn detail_is_truncated_and_sanitized() {
        let report = Report::retry(Some(500), "line\nbell\u{7}".to_owned() + &"ü".repeat(1000));
        assert!(report.detail.starts_with("line bell ü"));
        assert!((DETAIL_BYTES_MAX - 1..=DETAIL_BYTES_MAX).contains(&report.detail.len()));
    }
}
