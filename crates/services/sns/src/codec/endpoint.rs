//! Subscription protocols, and the validation of their endpoints.

use http::Uri;

use super::{PlatformEndpointArn, SnsError, arn};

/// Maximum length of an email address (RFC 5321).
const EMAIL_LEN_MAX: usize = 254;
/// Maximum digits in a phone number, including the country code (E.164).
const PHONE_DIGITS_MAX: usize = 15;

/// How a subscription's messages are delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SubscriptionProtocol {
    /// HTTP POST.
    Http,
    /// HTTPS POST.
    Https,
    /// Email, as plain text.
    Email,
    /// Email, as JSON.
    EmailJson,
    /// An SMS message.
    Sms,
    /// An SQS queue.
    Sqs,
    /// A mobile push notification.
    Application,
    /// A Lambda function.
    Lambda,
    /// A Firehose delivery stream.
    Firehose,
}

impl SubscriptionProtocol {
    /// All protocols.
    pub const ALL: &[Self] = &[
        Self::Http,
        Self::Https,
        Self::Email,
        Self::EmailJson,
        Self::Sms,
        Self::Sqs,
        Self::Application,
        Self::Lambda,
        Self::Firehose,
    ];

    /// The wire name, which is also the protocol's key in a `MessageStructure=json` message.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Email => "email",
            Self::EmailJson => "email-json",
            Self::Sms => "sms",
            Self::Sqs => "sqs",
            Self::Application => "application",
            Self::Lambda => "lambda",
            Self::Firehose => "firehose",
        }
    }

    /// Parses the wire name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|p| p.as_str() == name)
    }

    /// Whether deliveries go over HTTP, and are governed by delivery policies.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }

    /// Whether the protocol supports raw message delivery, without the JSON envelope.
    pub const fn supports_raw_delivery(self) -> bool {
        matches!(self, Self::Http | Self::Https | Self::Sqs | Self::Firehose)
    }

    /// Whether messages of more than 256 KiB can be delivered.
    pub const fn supports_large_messages(self) -> bool {
        matches!(self, Self::Sqs | Self::Lambda | Self::Firehose)
    }

    /// Whether the endpoint must confirm a subscription, even if the topic's owner created it.
    pub const fn needs_confirmation(self) -> bool {
        matches!(
            self,
            Self::Http | Self::Https | Self::Email | Self::EmailJson
        )
    }

    /// Checks that the endpoint is valid for this protocol and topic type.
    pub fn check_endpoint(self, endpoint: &str, fifo_topic: bool) -> Result<(), SnsError> {
        let reject = |what: &str| Err(SnsError::invalid_parameter(what));
        match self {
            Self::Http | Self::Https => {
                let scheme = endpoint.split_once("://").map(|(scheme, _)| scheme);
                if !scheme.is_some_and(|s| s.eq_ignore_ascii_case(self.as_str())) {
                    return reject("Endpoint must match the specified protocol");
                }
                if !is_url(endpoint) {
                    return reject("Endpoint");
                }
            }
            Self::Email | Self::EmailJson if !is_email(endpoint) => return reject("Email address"),
            Self::Sms if phone_number(endpoint).is_none() => {
                let message = format!("Invalid SMS endpoint: {endpoint}");
                let kind = super::SnsErrorKind::InvalidParameter;
                return Err(SnsError::new(kind, message));
            }
            Self::Sqs if endpoint.parse::<levada_types::QueueArn>().is_err() => {
                return reject("SQS endpoint ARN");
            }
            Self::Sqs if endpoint.ends_with(".fifo") && !fifo_topic => {
                // AWS repeats the "Invalid parameter" prefix.
                return reject(
                    "Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics",
                );
            }
            Self::Lambda if !arn::is_arn_of(endpoint, "lambda", "function:") => {
                return reject("Lambda endpoint ARN");
            }
            Self::Firehose if !arn::is_arn_of(endpoint, "firehose", "deliverystream/") => {
                return reject("Firehose endpoint ARN");
            }
            Self::Application if PlatformEndpointArn::parse(endpoint, "Endpoint").is_err() => {
                return reject(&format!("Application endpoint arn invalid:{endpoint}"));
            }
            _ => {}
        }
        if fifo_topic && self != Self::Sqs {
            // The rule is documented, but the message is not verified against AWS.
            return reject(
                "Invalid parameter: Protocol Reason: Only SQS queues can be subscribed to FIFO topics",
            );
        }
        Ok(())
    }
}

/// Whether the text is a URL with a host and no fragment. A user name requires a password.
fn is_url(text: &str) -> bool {
    let Ok(uri) = text.parse::<Uri>() else {
        return false;
    };
    !text.contains('#') && uri.host().is_some_and(|host| !host.is_empty())
}

/// Whether the text has the form `local@domain`. Only the confirmation shows whether the mailbox exists.
fn is_email(text: &str) -> bool {
    let Some((local, domain)) = text.rsplit_once('@') else {
        return false;
    };
    let ok = |segment: &str, other: &[u8]| {
        !segment.is_empty()
            && !segment.starts_with('.')
            && !segment.ends_with('.')
            && !segment.contains("..")
            && segment
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'.' || b == b'-' || other.contains(&b))
    };
    text.len() <= EMAIL_LEN_MAX && ok(local, b"!#$%&'*+/=?^_`{|}~") && ok(domain, b"")
}

/// Removes the dots, dashes and slashes between the digits of a phone number. Returns `None` if the number is invalid.
pub fn phone_number(text: &str) -> Option<String> {
    let digits = text.strip_prefix('+').unwrap_or(text);
    let is_separator = |b: u8| matches!(b, b'.' | b'-' | b'/');
    let mut previous = b'-';
    for b in digits.bytes() {
        let ok = b.is_ascii_digit() || (is_separator(b) && !is_separator(previous));
        if !ok {
            return None;
        }
        previous = b;
    }
    let bare: String = digits.chars().filter(char::is_ascii_digit).collect();
    let fits = (1..=PHONE_DIGITS_MAX).contains(&bare.len());
    (fits && !is_separator(previous)).then(|| {
        let plus = if digits.len() < text.len() { "+" } else { "" };
        format!("{plus}{bare}")
    })
}

/// Whether the text is an E.164 phone number: 2 to 15 digits, with an optional `+`.
pub(super) fn is_e164(text: &str) -> bool {
    let digits = text.strip_prefix('+').unwrap_or(text);
    (2..=PHONE_DIGITS_MAX).contains(&digits.len())
        && !digits.starts_with('0')
        && digits.bytes().all(|b| b.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    use SubscriptionProtocol as P;

    fn error_message(protocol: P, endpoint: &str, fifo: bool) -> String {
        let error = protocol.check_endpoint(endpoint, fifo).unwrap_err();
        error.message.into_owned()
    }

    #[test]
    fn protocol_names_round_trip() {
        for protocol in P::ALL {
            assert_eq!(P::from_name(protocol.as_str()), Some(*protocol));
        }
        assert_eq!(P::from_name("HTTP"), None);
    }

    #[test]
    fn valid_endpoints_are_accepted() {
        let mail = "no.body+x@example.co.uk";
        for (protocol, good) in [
            (P::Http, "http://example.com"),
            (P::Http, "http://user:secret@example.com:8080/in?a=b"),
            (P::Https, "HTTPS://[::1]/in"),
            (P::Email, mail),
            (P::EmailJson, mail),
            (P::Sms, "+15551234567"),
            (P::Sms, "+15/55-123.4567"),
            (P::Sms, "15551234567"),
            (P::Sqs, "arn:aws:sqs:eu-west-3:000000000042:q"),
            (
                P::Lambda,
                "arn:aws:lambda:us-east-1:000000000001:function:f:live",
            ),
            (
                P::Firehose,
                "arn:aws:firehose:us-east-1:000000000001:deliverystream/d",
            ),
            (
                P::Application,
                "arn:aws:sns:us-east-1:000000000001:endpoint/GCM/phones/80289ba6-0fd4-4079-afb4-ce8c8260f0ca",
            ),
        ] {
            assert_eq!(protocol.check_endpoint(good, false), Ok(()), "{good}");
        }
    }

    #[test]
    fn invalid_endpoints_are_rejected() {
        let mismatch = "Invalid parameter: Endpoint must match the specified protocol";
        for (protocol, bad, message) in [
            (P::Http, "https://example.com", mismatch),
            (P::Https, "http://example.com", mismatch),
            (P::Http, "", mismatch),
            (P::Http, "example.com", mismatch),
            (P::Http, "http://", "Invalid parameter: Endpoint"),
            (P::Http, "http://a b/", "Invalid parameter: Endpoint"),
            (P::Http, "http://a/#part", "Invalid parameter: Endpoint"),
            (P::Email, "nobody", "Invalid parameter: Email address"),
            (P::Email, "a@b;c@d", "Invalid parameter: Email address"),
            (P::EmailJson, "a..b@c", "Invalid parameter: Email address"),
            (P::EmailJson, "@c", "Invalid parameter: Email address"),
            (
                P::Sms,
                "NAA+15551234567",
                "Invalid SMS endpoint: NAA+15551234567",
            ),
            (
                P::Sms,
                "+15--551234567",
                "Invalid SMS endpoint: +15--551234567",
            ),
            (P::Sms, "+1555.", "Invalid SMS endpoint: +1555."),
            (P::Sms, "+", "Invalid SMS endpoint: +"),
            (
                P::Sms,
                "1234567890123456",
                "Invalid SMS endpoint: 1234567890123456",
            ),
            (
                P::Sqs,
                "http://localhost/1/q",
                "Invalid parameter: SQS endpoint ARN",
            ),
            (
                P::Sqs,
                "arn:aws:sqs:us-east-1:q",
                "Invalid parameter: SQS endpoint ARN",
            ),
            (
                P::Sqs,
                "arn:aws:sqs:us-east-1:000000000001:q.fifo",
                "Invalid parameter: Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics",
            ),
            (P::Lambda, "f", "Invalid parameter: Lambda endpoint ARN"),
            (P::Firehose, "f", "Invalid parameter: Firehose endpoint ARN"),
            (
                P::Application,
                "invalid arn",
                "Invalid parameter: Application endpoint arn invalid:invalid arn",
            ),
        ] {
            assert_eq!(error_message(protocol, bad, false), message, "{bad}");
        }
    }

    #[test]
    fn fifo_topics_accept_only_queues() {
        for queue in ["q", "q.fifo"] {
            let endpoint = format!("arn:aws:sqs:us-east-1:000000000001:{queue}");
            assert_eq!(P::Sqs.check_endpoint(&endpoint, true), Ok(()));
        }
        let message = error_message(P::Http, "http://example.com", true);
        assert!(message.ends_with("Only SQS queues can be subscribed to FIFO topics"));
    }

    #[test]
    fn phone_numbers_lose_separators_and_must_be_e164() {
        assert_eq!(
            phone_number("+15/55-123.4567").as_deref(),
            Some("+15551234567")
        );
        for good in ["+15551234567", "15", "123456789012345"] {
            assert!(is_e164(good), "{good}");
        }
        for bad in [
            "",
            "+",
            "1",
            "+0555123",
            "+1a234",
            "1234567890123456",
            "+1 555",
        ] {
            assert!(!is_e164(bad), "{bad}");
        }
    }
}
