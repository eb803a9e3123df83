//! Explains why a message does not match a filter policy or an event pattern. An explanation never quotes the message.

use std::fmt;

use super::evaluate::{holds, matches};
use super::message::Message;
use super::tree::{Key, Node};

/// The accepted strings that an explanation lists, and the characters of each string and field name.
const STRINGS_MAX: usize = 3;
const CHARS_MAX: usize = 80;

/// Why a message does not match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The path of the first field that does not match. Empty if no single field is the cause.
    pub field: String,
    /// The number of fields that do not match.
    pub failed_fields: usize,
    /// Whether the message lacks the field.
    pub(crate) is_missing: bool,
    reason: String,
}

impl Mismatch {
    pub(crate) fn not_json() -> Self {
        Self::general("The body is not a JSON object.")
    }

    /// A cause that concerns no single field.
    pub fn general(reason: &str) -> Self {
        Self {
            field: String::new(),
            failed_fields: 0,
            is_missing: false,
            reason: reason.to_owned(),
        }
    }

    /// `noun` is the name for a field, in sentence case.
    pub(crate) fn find(nodes: &[Node], message: &Message<'_>, noun: &str) -> Option<Self> {
        let failed = failed_keys(nodes, message);
        let Some(key) = failed.first() else {
            return (!matches(nodes, message)).then(|| {
                Self::general("Each field matches, but not within the same array element.")
            });
        };
        let is_missing = message.get(&key.path).is_none();
        let strings: Option<Vec<_>> = key
            .strings()
            .take(STRINGS_MAX + 1)
            .map(|text| Some(format!("\"{:.CHARS_MAX$}\"", text?)))
            .collect();
        let problem = match strings {
            _ if is_missing => "is missing".to_owned(),
            Some(strings) if strings.len() <= STRINGS_MAX => {
                format!("is not {}", strings.join(" or "))
            }
            _ => "meets none of its conditions".to_owned(),
        };
        Some(Self {
            reason: format!("{noun} \"{:.CHARS_MAX$}\" {problem}.", key.path),
            field: key.path.to_string(),
            failed_fields: failed.len(),
            is_missing,
        })
    }

    pub(crate) fn add_hint(&mut self, hint: &str) {
        self.reason = format!("{} {hint}", self.reason);
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// For `$or`, returns the keys of the closest branch.
fn failed_keys<'n>(nodes: &'n [Node], message: &Message<'_>) -> Vec<&'n Key> {
    let mut failed = Vec::new();
    for node in nodes {
        match node {
            Node::Key(key) => failed.extend((!holds(key, message)).then_some(key)),
            Node::Or(branches) => failed.extend(
                branches
                    .iter()
                    .map(|branch| failed_keys(branch, message))
                    .min_by_key(Vec::len)
                    .unwrap_or_default(),
            ),
        }
    }
    failed
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the inputs are fixed")]
mod tests {
    use crate::filter::{FilterPolicy, FilterScope};
    use crate::pattern::Pattern;
    use crate::work::Budget;

    #[test]
    fn pattern_mismatch_names_the_field_but_not_its_value() {
        for (pattern, event, expected) in [
            (r#"{"a":["x"]}"#, r#"{"a":"x"}"#, None),
            (
                r#"{"a":["x","y"]}"#,
                r#"{"a":"secret"}"#,
                Some(r#"Field "a" is not "x" or "y"."#),
            ),
            (
                r#"{"a":{"b":[1]}}"#,
                r#"{"a":{"b":2}}"#,
                Some(r#"Field "a.b" meets none of its conditions."#),
            ),
            (
                r#"{"$or":[{"a":[1],"b":[1]},{"c":[1]}]}"#,
                "{}",
                Some(r#"Field "c" is missing."#),
            ),
            (
                r#"{"a":[1]}"#,
                r#"{"body":{"a":1}}"#,
                Some(
                    r#"Field "a" is missing. It exists under "body": nest the pattern in that key."#,
                ),
            ),
            (
                r#"{"Source":[1]}"#,
                r#"{"source":1}"#,
                Some(
                    r#"Field "Source" is missing. It exists in another letter case, and names are case-sensitive."#,
                ),
            ),
            (
                r#"{"a":{"b":[1],"c":[1]}}"#,
                r#"{"a":[{"b":1},{"c":1}]}"#,
                Some("Each field matches, but not within the same array element."),
            ),
            (r#"{"a":[1]}"#, "", Some("The body is not a JSON object.")),
        ] {
            let mismatch = Pattern::parse(pattern)
                .unwrap()
                .mismatch(event, &Budget::unlimited());
            assert_eq!(
                mismatch.map(|mismatch| mismatch.to_string()).as_deref(),
                expected,
                "{pattern} {event}"
            );
        }
    }

    #[test]
    fn mismatch_suggests_other_scope_only_if_it_has_the_field() {
        let policy = FilterPolicy::parse(r#"{"a":["x"]}"#, FilterScope::MessageAttributes).unwrap();
        let reason = |body| {
            policy
                .mismatch(&[], body, &Budget::unlimited())
                .unwrap()
                .to_string()
        };
        assert!(reason(r#"{"a":"x"}"#).ends_with("set FilterPolicyScope to MessageBody."));
        assert_eq!(reason("text"), r#"Message attribute "a" is missing."#);
    }
}
