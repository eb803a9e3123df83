//! Keeps retired terms out of the names and comments of Rust and protobuf files. `docs/internals/vocabulary.md` lists the terms.
//!
//! String literals are not checked, because users and peers depend on them. Neither is text in a comment's backticks or quotes.

use super::source::is_identifier;

/// Retired words, and what to write instead.
type Terms = &'static [(&'static [&'static str], &'static str)];

/// Rejected in names and in comments.
const RETIRED: Terms = &[
    (
        &["answer", "answers", "answered", "answering", "unanswered"],
        "response, respond or handle",
    ),
    (
        &["ask", "asks", "asked", "asking"],
        "request, query or call",
    ),
    (&["audience"], "subscribers"),
    (&["begun"], "started"),
    (&["duty", "duties"], "hooks"),
    (&["figure", "figures"], "metric"),
    (
        &["forget", "forgets", "forgot", "forgotten"],
        "evict, remove or discard",
    ),
    (&["home", "homes"], "owner"),
    (&["keeper"], "reconciler"),
    (&["lane", "lanes"], "proposal queue"),
    (&["pace", "paced"], "linger or rate limit"),
    (&["refusal", "refusals"], "error"),
    (&["rig"], "harness"),
    (&["room"], "capacity or space"),
    (&["seal", "seals", "unseal"], "encrypt or decrypt"),
    (&["shelf"], "shared store"),
    (
        &["somebody", "nobody", "anybody", "whoever"],
        "the caller, the client or the node",
    ),
    (&["stamp", "stamps", "stamped"], "timestamp"),
    (&["standing"], "pending"),
    (&["wanted"], "desired, requested or expected"),
    (&["wish", "wishes"], "request"),
];

/// Ordinary English in a comment, but rejected in names.
const RETIRED_IN_NAMES: Terms = &[
    (&["kept"], "retained or stored"),
    (&["led"], "leader"),
    (&["look", "looks", "looked"], "poll, check or lookup"),
];

/// Rejected in the names of the core, where it is too close to "partition". S3 and MIME have real parts.
const RETIRED_IN_CORE_NAMES: Terms = &[(&["part", "parts"], "partition, chunk or section")];

/// Allowed uses, as (path prefix, whole names or comment words, reason).
const EXCEPTIONS: &[(&str, &[&str], &str)] = &[
    ("", &["forget"], "Tokio's permits, and a flag of backups"),
    ("", &["expand_home", "XDG_CACHE_HOME"], "a home directory"),
    ("", &["seal_in_place_append_tag"], "ring's API"),
    (
        "clients/rust/",
        &["ASKS_MAX", "LOOKED_THROUGH_MAX"],
        "the public API",
    ),
    ("crates/cli/", &["home"], "a home directory"),
    ("crates/cli/", &["audience"], "a JWT's audience"),
    (
        "crates/core/broker/src/topics/reconciler.rs",
        &["refusal"],
        "a log field",
    ),
    (
        "crates/core/cluster/src/bootstrap.rs",
        &["refusal"],
        "a log field",
    ),
    (
        "crates/core/cluster/src/replica_placement.rs",
        &["refusal"],
        "a log field",
    ),
    (
        "crates/core/router/src/leader_query.rs",
        &["refusal"],
        "a log field",
    ),
    (
        "crates/core/engine/",
        &["seal"],
        "closes a block to appends",
    ),
    (
        "crates/platform/identity/",
        &["audience"],
        "a JWT's audience",
    ),
    ("crates/services/pipes/", &["FireAndForget"], "AWS's API"),
    (
        "crates/services/sns/src/transport/",
        &["audience"],
        "a JWT's audience",
    ),
    ("crates/services/sts/", &["audience"], "a JWT's audience"),
    (
        "crates/tools/",
        &["home", "_home", "homes", "home_dir", "java_home_program"],
        "a home directory",
    ),
    ("crates/tools/console/", &["figure"], "an HTML element"),
    ("sim/", &["EarlyAnswers"], "a value of --canary"),
];

/// Findings for one file.
pub(super) fn check(path: &str, text: &str) -> Vec<String> {
    if !(path.ends_with(".rs") || path.ends_with(".proto")) {
        return Vec::new();
    }
    let is_core = path.starts_with("crates/core/") || path.starts_with("proto/");
    let mut findings = Vec::new();
    for token in tokens(text) {
        let lists: &[Terms] = match (token.is_comment, is_core) {
            (true, _) => &[RETIRED],
            (false, false) => &[RETIRED, RETIRED_IN_NAMES],
            (false, true) => &[RETIRED, RETIRED_IN_NAMES, RETIRED_IN_CORE_NAMES],
        };
        for word in words(token.text) {
            let mut terms = lists.iter().copied().flatten();
            let is_word = |retired: &&str| retired.eq_ignore_ascii_case(word);
            if let Some((_, instead)) = terms.find(|(retired, _)| retired.iter().any(is_word))
                && !is_exception(path, token.text)
            {
                findings.push(format!(
                    "{path}:{}: `{}` uses the retired term \"{word}\"; write {instead}, or add an exception to \
                     xtask/src/tidy/vocabulary.rs",
                    text[..token.offset].matches('\n').count() + 1,
                    token.text,
                ));
            }
        }
    }
    findings
}

fn is_exception(path: &str, name: &str) -> bool {
    EXCEPTIONS
        .iter()
        .any(|(prefix, allowed, _)| path.starts_with(prefix) && allowed.contains(&name))
}

/// An identifier, or a word of a comment.
struct Token<'a> {
    text: &'a str,
    offset: usize,
    is_comment: bool,
}

fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let (mut offset, mut comment_end) = (0, 0);
    while let Some(first) = text[offset..].chars().next() {
        let is_comment = offset < comment_end;
        let rest = &text[offset..if is_comment { comment_end } else { text.len() }];
        offset += match first {
            '`' | '"' if is_comment => rest[1..].find(first).map_or(1, |end| end + 2),
            '/' if !is_comment && rest.starts_with("//") => {
                comment_end = offset + rest.find('\n').unwrap_or(rest.len());
                2
            }
            '"' => string_len(&text[..offset], rest),
            '\'' if !is_comment && rest[1..].starts_with("\"'") => 3,
            '\\' if !is_comment && rest[1..].starts_with('"') => 2,
            _ if is_identifier(first) => {
                let text = rest.split(|c| !is_identifier(c)).next().unwrap_or(rest);
                tokens.push(Token {
                    text,
                    offset,
                    is_comment,
                });
                text.len()
            }
            _ => first.len_utf8(),
        };
    }
    tokens
}

/// The length of the string literal that `rest` starts with, from its opening quote. `before` shows whether it is raw.
fn string_len(before: &str, rest: &str) -> usize {
    let prefix = before.trim_end_matches('#');
    if prefix.ends_with('r') {
        let end = format!("\"{}", &before[prefix.len()..]);
        return rest[1..]
            .find(&end)
            .map_or(rest.len(), |at| 1 + at + end.len());
    }
    let mut is_escaped = false;
    let end = rest[1..].bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(rest.len(), |at| at + 2)
}

/// Splits a name in snake case or camel case into its words.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let mut rest = name;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches(|c: char| !c.is_ascii_alphabetic());
        let is_last = |pair: &[u8]| {
            !pair[1].is_ascii_alphabetic()
                || pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase()
        };
        let len = rest
            .as_bytes()
            .windows(2)
            .position(is_last)
            .map_or(rest.len(), |at| at + 1);
        let (word, after) = rest.split_at(len);
        rest = after;
        (!word.is_empty()).then_some(word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CORE: &str = "crates/core/router/src/router.rs";

    #[test]
    fn retired_terms_are_reported_in_names_and_comments() {
        for code in [
            "fn answer() {}",
            "struct NoAnswer;",
            "const ASK_TIMEOUT: u8 = 1;",
            "/// Whether there is room.",
            "let a = \"//\"; let wish = 1;",
            "let a = '\"'; let b = '\\\"'; let wish = 1;",
            "let a = r\"\\\"; let wish = 1;",
            "// An unmatched ` or \" hides no refusal.",
            "let parts = 1;",
        ] {
            assert_eq!(check(CORE, code).len(), 1, "{code}");
        }
        let findings = check("proto/a.proto", "\n// Größe\nmessage CatalogRefusal {}");
        assert!(
            matches!(&findings[..], [only] if only.starts_with("proto/a.proto:3: `CatalogRefusal`"))
        );
    }

    #[test]
    fn strings_quotations_and_longer_words_are_accepted() {
        for code in [
            "let key = \"answer \\\" answer\";",
            "let json = r#\"{\"answer\": 1}\"#;",
            "/// The key `answer`, or the text \"no room\".",
            "fn task_mask(plane: Enabled, lookup: Timestamp, partition: Space) {}",
            "// This part is kept.",
        ] {
            assert_eq!(check(CORE, code), [""; 0], "{code}");
        }
        assert!(check("crates/services/s3/src/upload.rs", "let parts = 1;").is_empty());
        assert!(check("README.md", "answer").is_empty());
    }
}
