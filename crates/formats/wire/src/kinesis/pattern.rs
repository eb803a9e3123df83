//! The model's regular expressions, each as a predicate.

use levada_types::limits::STREAM_ARN_LEN_MAX;

use crate::model::Pattern;

/// A name of a stream or a consumer, or a shard's id.
pub static NAME: Pattern = Pattern::new("[a-zA-Z0-9_.-]+", is_name);

/// A stream's ARN.
pub static STREAM_ARN: Pattern = Pattern::new(r"arn:aws.*:kinesis:.*:\d{12}:stream/\S+", |s| {
    any_resource(s, |resource| is_path(resource, &["stream/"]))
});

/// A queue's ARN.
pub static QUEUE_ARN: Pattern = Pattern::new(r"arn:aws.*:kinesis:.*:\d{12}:queue/\S+", |s| {
    any_resource(s, |resource| is_path(resource, &["queue/"]))
});

/// A channel's ARN.
pub static CHANNEL_ARN: Pattern = Pattern::new(r"arn:aws.*:kinesis:.*:\d{12}:channel/\S+", |s| {
    any_resource(s, |resource| is_path(resource, &["channel/"]))
});

/// A consumer's ARN.
pub static CONSUMER_ARN: Pattern = Pattern::new(
    r"^(arn):aws.*:kinesis:.*:\d{12}:.*stream\/[a-zA-Z0-9_.-]+\/consumer\/[a-zA-Z0-9_.-]+:[0-9]+",
    |s| any_resource(s, is_consumer),
);

/// The ARN of a resource that can have tags and a policy: a stream, a consumer, a channel or a queue.
pub static RESOURCE_ARN: Pattern = Pattern::new(
    r"arn:aws.*:kinesis:.*:\d{12}:.*(stream|channel|queue)/\S+",
    |s| {
        any_resource(s, |resource| {
            // Any text may precede the resource type.
            resource
                .char_indices()
                .any(|(at, _)| is_path(&resource[at..], &["stream/", "channel/", "queue/"]))
        })
    },
);

/// The syntax of a hash key. The range is checked separately.
pub static HASH_KEY: Pattern = Pattern::new(r"^(0|([1-9]\d{0,38}))$", |s| is_decimal(s, 39));

/// The syntax of a sequence number.
pub static SEQUENCE_NUMBER: Pattern =
    Pattern::new(r"^(0|([1-9]\d{0,128}))$", |s| is_decimal(s, 129));

fn is_name(s: &str) -> bool {
    !s.is_empty()
        && s.bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'))
}

fn is_decimal(s: &str, digits_max: usize) -> bool {
    s.len() <= digits_max
        && s.bytes().all(|b| b.is_ascii_digit())
        && (s == "0" || s.bytes().next().is_some_and(|first| first != b'0'))
}

/// Whether `s` is one of the prefixes in `kinds`, followed by text without whitespace.
fn is_path(s: &str, kinds: &[&str]) -> bool {
    kinds.iter().any(|kind| {
        s.strip_prefix(kind)
            .is_some_and(|rest| !rest.is_empty() && !rest.contains(char::is_whitespace))
    })
}

/// `.*stream/<name>/consumer/<name>:<digits>`
fn is_consumer(resource: &str) -> bool {
    let parse = || {
        let (head, digits) = resource.rsplit_once(':')?;
        let (head, consumer) = head.rsplit_once("/consumer/")?;
        let (kind, stream) = head.rsplit_once('/')?;
        let digits_ok = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
        Some(digits_ok && is_name(consumer) && is_name(stream) && kind.ends_with("stream"))
    };
    parse().unwrap_or(false)
}

/// Matches `arn:aws.*:kinesis:.*:\d{12}:` followed by a resource for which `accepts` returns true. The region and
/// partition may contain colons, so there can be several ways to split the ARN.
fn any_resource(arn: &str, accepts: impl Fn(&str) -> bool) -> bool {
    // A longer ARN fails the length constraint anyway, and would be slow to scan.
    if arn.len() > STREAM_ARN_LEN_MAX || arn.contains(['\n', '\r']) {
        return false;
    }
    let Some(after_kinesis) = arn
        .strip_prefix("arn:aws")
        .and_then(|rest| rest.split_once(":kinesis:"))
        .map(|(_, rest)| rest)
    else {
        return false;
    };
    let colons: Vec<usize> = after_kinesis.match_indices(':').map(|(at, _)| at).collect();
    colons.windows(2).any(|pair| {
        let account = &after_kinesis[pair[0] + 1..pair[1]];
        account.len() == 12
            && account.bytes().all(|b| b.is_ascii_digit())
            && accepts(&after_kinesis[pair[1] + 1..])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(pattern: &Pattern, good: &[&str], bad: &[&str]) {
        for value in good {
            assert!(pattern.matches(value), "{value} is {pattern:?}");
        }
        for value in bad {
            assert!(!pattern.matches(value), "{value} is not {pattern:?}");
        }
    }

    #[test]
    fn name_and_number_patterns_match_only_valid_values() {
        check(&NAME, &["a", "A.b_c-9"], &["", "a b", "a/b", "é", "a\n"]);
        let max = "9".repeat(39);
        check(
            &HASH_KEY,
            &["0", "1", "10", &max],
            &["", "00", "01", "-1", "1.0", &"1".repeat(40), " 1"],
        );
        check(
            &SEQUENCE_NUMBER,
            &["0", &"1".repeat(129)],
            &["", "0x1", &"1".repeat(130), "٣"],
        );
    }

    #[test]
    fn arn_patterns_match_only_valid_arns() {
        let stream = "arn:aws:kinesis:us-east-1:000000000001:stream/orders";
        let consumer =
            "arn:aws-cn:kinesis:cn-north-1:000000000001:stream/orders/consumer/c:1700000000";
        let queue = "arn:aws:kinesis:us-east-1:000000000001:queue/q";
        let none = [
            "",
            "arn",
            "orders",
            "arn:aws:kinesis:us-east-1:1:stream/orders",
            "arn:aws:kinesis:us-east-1:000000000001:stream/",
            "arn:aws:kinesis:us-east-1:000000000001:stream/a b",
            "arn:aws:sqs:us-east-1:000000000001:stream/a",
            "arn:aws:kinesis:000000000001:stream/a",
            "arn:aws:kinesis:us-east-1:000000000001:stream/a\n",
        ];
        check(&STREAM_ARN, &[stream, consumer], &[queue]);
        check(&STREAM_ARN, &[], &none);
        check(&QUEUE_ARN, &[queue], &[stream, consumer]);
        check(&QUEUE_ARN, &[], &none);
        check(&CONSUMER_ARN, &[consumer], &[stream, queue]);
        check(&CONSUMER_ARN, &[], &none);
        check(&RESOURCE_ARN, &[stream, consumer, queue], &none);
    }
}
