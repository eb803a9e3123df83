//! Decides whether a message matches a search, in time linear in its size.

use levada_admin_model::search::Excerpt;
use regex::bytes::{Regex, RegexBuilder};

use super::field::Field;

/// The longest search text or field path.
const QUERY_CHARS_MAX: usize = 256;
/// The context that an excerpt shows on each side of a match.
const BEFORE_BYTES: usize = 60;
const AFTER_BYTES: usize = 160;

/// A case-insensitive substring, or the value of a JSON field.
#[derive(Debug)]
pub struct Matcher {
    text: Regex,
    field: Option<Field>,
}

impl Matcher {
    /// Matches `text` anywhere if `field` is empty, and otherwise as the value of that field.
    ///
    /// # Errors
    /// Both are empty, one is too long, or the path is invalid.
    pub fn new(text: &str, field: &str) -> Result<Self, String> {
        let (text, field) = (text.trim(), field.trim());
        if text.is_empty() && field.is_empty() {
            return Err("specify a search text, a JSON field, or both".to_owned());
        }
        if text.chars().count().max(field.chars().count()) > QUERY_CHARS_MAX {
            return Err(format!(
                "the search text and the JSON field can each have at most {QUERY_CHARS_MAX} characters"
            ));
        }
        let pattern: String = text.chars().map(spellings).collect();
        #[expect(clippy::disallowed_methods, reason = "a short, escaped literal")]
        let regex = RegexBuilder::new(&pattern).case_insensitive(true).build();
        Ok(Self {
            text: regex.map_err(|error| format!("invalid search text: {error}"))?,
            field: (!field.is_empty())
                .then(|| Field::new(field, text))
                .transpose()?,
        })
    }

    /// Whether a message body matches.
    pub fn matches_body(&self, body: &[u8]) -> bool {
        match &self.field {
            Some(field) => field.matches(body),
            None => self.text.is_match(body),
        }
    }

    /// Whether an ID, key or attribute matches. A search by field applies only to bodies.
    pub fn matches_metadata(&self, value: &[u8]) -> bool {
        self.field.is_none() && self.text.is_match(value)
    }

    /// The part of a body around the search text, or its start.
    pub fn excerpt(&self, body: &[u8]) -> Excerpt {
        let from = self.field.as_ref().map_or(0, |field| field.offset_in(body));
        let found = self
            .text
            .find_at(body, from)
            .map_or(from..from, |found| found.range());
        let start = found.start.saturating_sub(BEFORE_BYTES);
        let end = body.len().min(found.end + AFTER_BYTES);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (mut before, mut after) =
            (text(&body[start..found.start]), text(&body[found.end..end]));
        // The excerpt can start in the middle of a character.
        if start > 0 {
            before = format!(
                "…{}",
                before.trim_start_matches(char::REPLACEMENT_CHARACTER)
            );
        }
        if end < body.len() {
            after = format!("{}…", after.trim_end_matches(char::REPLACEMENT_CHARACTER));
        }
        Excerpt {
            before,
            matched: text(&body[found]),
            after,
        }
    }
}

/// A pattern for a character and for the escapes that JSON encoders write instead of it.
fn spellings(character: char) -> String {
    let literal = regex::escape(character.encode_utf8(&mut [0; 4]));
    if character.is_ascii() && !r#""\/<>&'=+"#.contains(character) {
        return literal;
    }
    let mut pattern = format!(r"(?:\\?{literal}");
    for case in [
        character.to_lowercase().to_string(),
        character.to_uppercase().to_string(),
    ] {
        pattern.push('|');
        pattern.extend(case.encode_utf16().map(|unit| format!(r"\\u{unit:04x}")));
    }
    pattern + ")"
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn text_and_fields_match() {
        let body =
            br#"{"name":"Zo\u00eb","url":"a\/b","total":12.50,"id":9007199254740993,"a.b":true,
            "items":[{"sku":"x"},{"sku":"y","tags":["new",null]}],"Message":"{\"n\":7}"}"#;
        for (text, field, expected) in [
            ("ZOË", "", true),
            ("a/b", "", true),
            (".*", "", false),
            ("zoë", "$.name", true),
            ("\"Zoë\"", "name", true),
            ("zo", "name", false),
            ("12.5", "total", true),
            ("9007199254740993", "id", true),
            ("9007199254740992", "id", false),
            ("true", "a.b", true),
            ("y", "items.sku", true),
            ("y", "items[*].sku", true),
            ("y", "items[1].sku", true),
            ("y", "items[0].sku", false),
            ("null", "items.tags", true),
            ("7.0", "Message.n", true),
            ("", "items", true),
            ("", "item", false),
            ("", "sku", false),
        ] {
            assert_eq!(
                Matcher::new(text, field).unwrap().matches_body(body),
                expected,
                "{field} = {text}"
            );
        }
    }

    #[test]
    fn invalid_queries_are_rejected() {
        for (text, field) in [
            (" ", ""),
            ("x", "a..b"),
            ("x", "a[0"),
            ("x".repeat(257).as_str(), ""),
        ] {
            assert!(Matcher::new(text, field).is_err(), "{field} = {text}");
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        assert!(
            !Matcher::new("1", "a")
                .unwrap()
                .matches_body("[".repeat(100_000).as_bytes())
        );
    }

    #[test]
    fn any_text_is_found_in_its_json_encoding() {
        let alphabet = Vec::from_iter(r#"aZ1"\/.[*$(éß漢😀"#.chars());
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..100 {
            let text: String = (0..6)
                .map(|_| alphabet[rng.random_range(0..alphabet.len())])
                .collect();
            let body = serde_json::json!({ "a": "é".repeat(99), "key": text }).to_string();
            for field in ["", "key"] {
                let matcher = Matcher::new(&text, field).unwrap();
                assert!(matcher.matches_body(body.as_bytes()), "{body}");
                let excerpt = matcher.excerpt(body.as_bytes());
                assert!(
                    !excerpt.matched.is_empty() && !excerpt.before.contains('\u{fffd}'),
                    "{excerpt:?}"
                );
            }
        }
    }
}
