//! Encodes an email's headers and body in ASCII (RFC 5322, 2045, 2047), with lettre.
//!
//! The email has a single plain text body. User-supplied values (subject, names) are encoded to prevent header
//! injection.

use std::time::SystemTime;

use email_encoding::headers::{rfc2047, writer::EmailWriter};
use lettre::Address;
use lettre::message::header::{self, ContentTransferEncoding, Header as _, HeaderValue, Headers};
use lettre::message::{Body, Mailbox, Mailboxes};

use super::Mail;

/// Limit of bytes in a line: the standard allows 998, but some servers need a margin.
const LINE_BYTES_MAX: usize = 900;

pub(super) fn message(mail: &Mail, from: &Address, to: &Address, now: SystemTime) -> Vec<u8> {
    let name = mail.from_name.as_deref().map(str::trim);
    let name = name.filter(|name| !name.is_empty()).map(without_controls);
    let mailbox = |name, address: &Address| Mailboxes::from(Mailbox::new(name, address.clone()));
    let id = mail.id.clone();
    let id = id.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
    let body = body(&mail.text);

    let mut headers = Headers::new();
    headers.set(header::From::from(mailbox(name, from)));
    headers.set(header::To::from(mailbox(None, to)));
    headers.insert_raw(subject(&mail.subject));
    headers.set(header::Date::new(now));
    headers.set(header::MessageId::from(format!("<{id}@{}>", from.domain())));
    headers.set(header::MIME_VERSION_1_0);
    headers.set(header::ContentType::TEXT_PLAIN);
    headers.set(body.encoding());
    // The last line break belongs to the end marker, which the transport writes.
    [format!("{headers}\r\n").as_bytes(), body.as_ref()].concat()
}

/// Encodes the subject. lettre would leave text that resembles an RFC 2047 encoded word unchanged, and the recipient
/// would wrongly decode it.
fn subject(text: &str) -> HeaderValue {
    let (name, text) = (header::Subject::name(), without_controls(text));
    if text.is_ascii() && !text.contains("=?") && text.len() <= LINE_BYTES_MAX / 2 {
        return HeaderValue::dangerous_new_pre_encoded(name, text.clone(), text);
    }
    let mut encoded = String::new();
    rfc2047::encode(
        &text,
        &mut EmailWriter::new(&mut encoded, "Subject: ".len(), 0, false),
    )
    .expect("writing to a string cannot fail");
    HeaderValue::dangerous_new_pre_encoded(name, text, encoded)
}

fn without_controls(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Encodes the body. lettre's own choice of encoding would leave control characters unencoded, and wrap the long links
/// in confirmations.
fn body(text: &str) -> Body {
    let is_plain = |line: &str| {
        line.len() <= LINE_BYTES_MAX
            && line
                .bytes()
                .all(|b| matches!(b, b' ' | b'\t') || b.is_ascii_graphic())
    };
    if text.lines().all(is_plain) {
        let lines = text.lines().collect::<Vec<_>>().join("\r\n");
        return Body::dangerous_pre_encoded(lines.into(), ContentTransferEncoding::SevenBit);
    }
    Body::new_with_encoding(text.as_bytes().to_vec(), ContentTransferEncoding::Base64)
        .expect("base64 can encode any bytes")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    const BASE64_LINE_BYTES: usize = 76;

    fn encode_mail(from_name: Option<&str>, subject: &str, text: &str) -> (String, String) {
        let mail = Mail {
            to: "ann@example.org".to_owned(),
            from_name: from_name.map(str::to_owned),
            subject: subject.to_owned(),
            text: text.to_owned(),
            id: Some("message.subscription".to_owned()),
        };
        let from = "no-reply@example.com".parse().unwrap();
        let to = mail.to.parse().unwrap();
        let now = UNIX_EPOCH + Duration::from_secs(1_764_300_000);
        let message = String::from_utf8(message(&mail, &from, &to, now)).unwrap();
        assert!(message.is_ascii());
        assert!(message.lines().all(|line| line.len() <= 998));
        let (headers, text) = message.split_once("\r\n\r\n").unwrap();
        (headers.to_owned(), text.to_owned())
    }

    /// The value of a header, unfolded.
    fn header(headers: &str, name: &str) -> String {
        let unfolded = headers.replace("\r\n ", " ");
        let prefix = format!("{name}: ");
        let mut found = unfolded
            .split("\r\n")
            .filter_map(|line| line.strip_prefix(&prefix));
        let value = found.next().unwrap().to_owned();
        assert_eq!(found.next(), None);
        value
    }

    /// Decodes encoded words, or unquotes plain text.
    fn decoded(words: &str) -> String {
        if !words.starts_with("=?") {
            return words.trim_matches('"').to_owned();
        }
        let word = |word: &str| {
            assert!(word.len() <= 75 - 4, "{word}");
            let text = word.strip_prefix("utf-8?b?").unwrap();
            String::from_utf8(BASE64_STANDARD.decode(text).unwrap()).unwrap()
        };
        let words = words.strip_prefix("=?").unwrap();
        let words = words.strip_suffix("?=").unwrap();
        words.split("?= =?").map(word).collect()
    }

    #[test]
    fn ascii_text_is_sent_unencoded() {
        let (headers, text) = encode_mail(None, "A subject", "one\ntwo\r\n\tthree\n");
        assert_eq!(text, "one\r\ntwo\r\n\tthree");
        for (name, value) in [
            ("From", "no-reply@example.com"),
            ("To", "ann@example.org"),
            ("Subject", "A subject"),
            ("Date", "Fri, 28 Nov 2025 03:20:00 +0000"),
            ("Content-Transfer-Encoding", "7bit"),
        ] {
            assert_eq!(header(&headers, name), value);
        }
        // The id is the same in every attempt.
        let id = header(&headers, "Message-ID");
        assert_eq!(id, "<message.subscription@example.com>");
    }

    #[test]
    fn text_unsafe_for_smtp_round_trips_through_base64() {
        for text in [
            "Grüße\n".repeat(100),
            "x".repeat(2000),
            "bell\u{7}".to_owned(),
        ] {
            let (headers, sent) = encode_mail(None, "s", &text);
            assert_eq!(header(&headers, "Content-Transfer-Encoding"), "base64");
            assert!(sent.lines().all(|line| line.len() <= BASE64_LINE_BYTES));
            let back = BASE64_STANDARD.decode(sent.replace("\r\n", "")).unwrap();
            assert_eq!(back, text.as_bytes());
        }
    }

    #[test]
    fn names_and_subjects_cannot_inject_headers() {
        let long = "ü€😀".repeat(33);
        for chosen in [&*long, "a\r\nBcc: eve@example.net", "=?utf-8?B?eA==?=ü"] {
            let (headers, _) = encode_mail(Some(chosen), chosen, "x");
            let expected = chosen.replace(char::is_control, " ");
            assert_eq!(decoded(&header(&headers, "Subject")), expected);
            let from = header(&headers, "From");
            let name = from.strip_suffix(" <no-reply@example.com>").unwrap();
            assert_eq!(decoded(name), expected);
            let lines = headers.split("\r\n").filter(|line| !line.starts_with(' '));
            assert_eq!(lines.count(), 8);
        }
        let (headers, _) = encode_mail(Some("a \"b\" \\ <x@y>, c"), "=?utf-8?B?eA==?=", "x");
        let from = header(&headers, "From");
        let name = from.strip_suffix(" <no-reply@example.com>").unwrap();
        assert!(!name.contains(['<', '"', ',']), "{name}");
        assert_eq!(decoded(name), "a \"b\" \\ <x@y>, c");
        assert_eq!(decoded(&header(&headers, "Subject")), "=?utf-8?B?eA==?=");
    }
}
