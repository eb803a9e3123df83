//! The subset of JSONPath that targets use: field names, array indexes and wildcards.
//!
//! A path selects from the event's text in one pass. It builds no tree, and does not change numbers or the order of keys.

use std::borrow::Cow;

/// Limits the recursion of a selection. The API's 256 characters cannot express more steps.
const STEPS_MAX: usize = 128;

/// A path such as `$.detail.items[0].id`. It is stored as text, which is far smaller than its steps.
#[derive(Clone, Debug)]
pub struct JsonPath(Box<str>);

#[derive(Clone, Debug, PartialEq)]
enum Step<'a> {
    Field(&'a str),
    Index(usize),
    Wildcard,
}

impl JsonPath {
    /// Parses a path in dot notation.
    pub fn parse(text: &str) -> Option<Self> {
        Self::steps(text).map(|_| Self(text.into()))
    }

    fn steps(text: &str) -> Option<Vec<Step<'_>>> {
        let mut rest = text.trim().strip_prefix('$')?;
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let (token, is_index);
            if let Some(bracketed) = rest.strip_prefix('[') {
                (token, rest) = bracketed.split_once(']')?;
                is_index = true;
            } else {
                let dotted = rest.strip_prefix('.')?;
                (token, rest) = dotted.split_at(dotted.find(['.', '[']).unwrap_or(dotted.len()));
                is_index = false;
            }
            steps.push(match token {
                "*" => Step::Wildcard,
                _ if is_index => Step::Index(token.parse().ok()?),
                _ if token.is_empty() || token.contains(['"', '\\', '(', ']']) => return None,
                _ => Step::Field(token),
            });
        }
        (steps.len() <= STEPS_MAX).then_some(steps)
    }

    /// The selected value of `json`, which must be valid and have no whitespace. A path with a wildcard selects an array.
    pub fn select<'a>(&self, json: &'a str) -> Option<Cow<'a, str>> {
        let mut scanner = Scanner {
            json,
            position: 0,
            selected: Vec::new(),
        };
        let steps = Self::steps(&self.0)?;
        scanner.visit(&steps);
        if steps.contains(&Step::Wildcard) {
            return Some(format!("[{}]", scanner.selected.join(",")).into());
        }
        scanner.selected.pop().map(Cow::Borrowed)
    }

    /// The elements of an array, which must be valid and have no whitespace.
    pub fn elements(json: &str) -> Vec<&str> {
        let mut scanner = Scanner {
            json,
            position: 0,
            selected: Vec::new(),
        };
        scanner.visit(&[Step::Wildcard]);
        scanner.selected
    }

    /// The value of a dynamic parameter: the selected text if `parameter` is a path, or else the parameter itself.
    pub fn resolve(parameter: &str, json: &str) -> Option<String> {
        Self::parse(parameter)
            .map_or_else(|| Some(parameter.to_owned()), |path| path.select_text(json))
    }

    /// Like [`Self::select`], but returns the content of a string.
    pub fn select_text(&self, json: &str) -> Option<String> {
        let value = self.select(json)?;
        let text = serde_json::from_str::<String>(&value);
        Some(text.unwrap_or_else(|_| value.into_owned())).filter(|text| !text.is_empty())
    }
}

struct Scanner<'a> {
    json: &'a str,
    position: usize,
    selected: Vec<&'a str>,
}

impl<'a> Scanner<'a> {
    fn peek(&self) -> Option<u8> {
        self.json.as_bytes().get(self.position).copied()
    }

    /// Consumes one value, and collects the nested values that `steps` select.
    fn visit(&mut self, steps: &[Step]) {
        let (Some((step, rest)), Some(bracket @ (b'{' | b'['))) =
            (steps.split_first(), self.peek())
        else {
            let value = self.skip();
            if steps.is_empty() {
                self.selected.push(value);
            }
            return;
        };
        self.position += 1;
        let mut index = 0;
        while !matches!(self.peek(), None | Some(b'}' | b']')) {
            // Skips the comma before an entry, and the colon after a key.
            self.position += usize::from(index > 0);
            let key = (bracket == b'{').then(|| self.skip());
            self.position += usize::from(key.is_some());
            let is_selected = match step {
                Step::Field(name) => {
                    key.and_then(|key| key.strip_prefix('"')?.strip_suffix('"')) == Some(name)
                }
                Step::Index(requested) => key.is_none() && index == *requested,
                Step::Wildcard => true,
            };
            if is_selected {
                self.visit(rest);
            } else {
                self.skip();
            }
            index += 1;
        }
        self.position += 1;
    }

    /// Consumes and returns one key or value.
    fn skip(&mut self) -> &'a str {
        let (start, mut depth, mut in_string) = (self.position, 0_usize, false);
        while let Some(byte) = self.peek() {
            match byte {
                b'\\' => self.position += 1,
                b'"' => in_string = !in_string,
                _ if in_string => {
                    let rest = &self.json.as_bytes()[self.position + 1..];
                    self.position += memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
                }
                b',' | b':' | b'}' | b']' if depth == 0 => break,
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth -= 1,
                _ => {}
            }
            self.position += 1;
        }
        self.json.get(start..self.position).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn documents() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<i64>().prop_map(Value::from),
            r#"[é"\\,:{}\[\]]{0,4}"#.prop_map(Value::from)
        ];
        leaf.prop_recursive(4, 40, 3, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                prop::collection::btree_map("[ab]", inner, 0..3).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn selects_the_same_value_as_a_json_pointer(document in documents(), steps in r"(\.[ab]|\[[01]\]){0,3}") {
            let pointer = steps.replace(['.', '['], "/").replace(']', "");
            let path = JsonPath::parse(&format!("${steps}")).unwrap();
            let selected = path.select(&document.to_string()).map(Cow::into_owned);
            prop_assert_eq!(selected, document.pointer(&pointer).map(Value::to_string));
        }
    }

    #[test]
    fn a_wildcard_selects_an_array() {
        let path = JsonPath::parse("$.a[*].b").unwrap();
        assert_eq!(
            path.select(r#"{"a":[{"b":1.50},{},{"b":"x"}]}"#).unwrap(),
            r#"[1.50,"x"]"#
        );
    }

    #[test]
    fn unsupported_syntax_is_rejected() {
        for text in [
            "",
            "detail",
            "$.",
            "$..a",
            "$.a[",
            "$.a[?(@.b)]",
            "$.a.length()",
        ] {
            assert!(JsonPath::parse(text).is_none(), "{text}");
        }
    }
}
