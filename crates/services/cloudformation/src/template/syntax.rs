//! Parses JSON or YAML into a tree, expanding short tags such as `!Ref`, aliases and merge keys.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Tag};
use serde_json::{Map, Value, json};

use super::scalar::{self, Dialect};
use super::tree;
use crate::limits::{DEPTH_MAX, EXPANSION_BYTES_MAX, TEMPLATE_BYTES_MAX};

/// Maximum total bytes of YAML that are parsed while retrying with corrected indentation.
const REPARSED_BYTES_MAX: usize = 4 * 1024 * 1024;
const EXTRA_INDENT: usize = 32;

pub(crate) fn parse(text: &str) -> Result<Value, String> {
    parse_as(text, Dialect::Aws)
}

pub(crate) fn parse_as(text: &str, dialect: Dialect) -> Result<Value, String> {
    if text.len() > TEMPLATE_BYTES_MAX {
        return Err(format!(
            "Template may not exceed {TEMPLATE_BYTES_MAX} bytes in size."
        ));
    }
    let text = &text[levada_types::bom_len(text)..];
    let root = if text.trim_start().starts_with('{') {
        levada_wire::protocol::tree::from_slice(text.as_bytes()).map_err(|error| {
            if error.line() == 0 || error.is_data() {
                return error.to_string();
            }
            format!(
                "JSON not well-formed. (line {}, column {})",
                error.line(),
                error.column()
            )
        })?
    } else if text.trim_start().starts_with("//") {
        return Err("JSON does not allow comments. Remove the line that starts with //.".into());
    } else {
        parse_yaml(text.replace("\r\n", "\n").replace('\r', "\n"), dialect)?
    };
    check_depth(tree::depth(&root))?;
    Ok(root)
}

fn check_depth(depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err(format!(
            "The template is nested more than {DEPTH_MAX} levels deep."
        ));
    }
    Ok(())
}

fn parse_yaml(mut text: String, dialect: Dialect) -> Result<Value, String> {
    // The parser would treat a NUL character as the end of the input.
    if text.contains('\0') {
        return Err("The template contains a NUL character. Save it as UTF-8.".into());
    }
    let mut parsed_bytes = 0;
    loop {
        let mut builder = Builder {
            dialect,
            ..Builder::default()
        };
        let Some(error) = builder.read(&text)? else {
            return Ok(builder.root.unwrap_or_default());
        };
        parsed_bytes += text.len();
        text = indent(&text, &error)
            .filter(|_| parsed_bytes < REPARSED_BYTES_MAX)
            .ok_or_else(|| {
                let (line, column) = (error.marker().line(), error.marker().col() + 1);
                format!(
                    "YAML not well-formed. (line {line}, column {column}): {}",
                    error.info()
                )
            })?;
    }
}

/// YAML 1.2 requires the continuation lines of brackets and quoted strings to be indented, but AWS's parser does not.
/// Indenting such lines does not change their meaning.
fn indent(text: &str, error: &ScanError) -> Option<String> {
    let line = error.marker().line().checked_sub(1)?;
    let lines = match error.info() {
        "invalid indentation" | "invalid indentation in flow construct" => line..=line,
        "invalid indentation in quoted scalar" => {
            let rest = text.split_inclusive('\n').skip(line).flat_map(str::chars);
            line + 1..=line + quoted_line_breaks(rest.skip(error.marker().col()))?
        }
        _ => return None,
    };
    let mut indented = String::new();
    for (index, content) in text.split_inclusive('\n').enumerate() {
        if lines.contains(&index) {
            indented.push_str(&" ".repeat(EXTRA_INDENT));
        }
        indented.push_str(content);
    }
    (text.len() < indented.len() && indented.len() < REPARSED_BYTES_MAX).then_some(indented)
}

/// The number of line breaks in the quoted string at the start of `chars`.
fn quoted_line_breaks(chars: impl Iterator<Item = char>) -> Option<usize> {
    let mut chars = chars.peekable();
    let (quote, mut count) = (chars.next()?, 0);
    loop {
        match (quote, chars.next()?) {
            (_, '\n') => count += 1,
            ('"', '\\') => count += usize::from(chars.next()? == '\n'),
            ('\'', '\'') if chars.next_if_eq(&'\'').is_some() => {}
            (_, other) if other == quote => return Some(count),
            _ => {}
        }
    }
}

/// A list or mapping whose end has not been read yet.
struct Collection {
    /// In a mapping, keys and values alternate.
    items: Vec<Value>,
    is_mapping: bool,
    anchor: usize,
    function: Option<String>,
}

#[derive(Default)]
struct Builder {
    dialect: Dialect,
    open: Vec<Collection>,
    anchors: BTreeMap<usize, Value>,
    bytes: usize,
    root: Option<Value>,
}

impl Builder {
    /// Reads up to the end of the text, or up to the syntax error that it returns.
    fn read(&mut self, text: &str) -> Result<Option<ScanError>, String> {
        for event in Parser::new_from_str(text) {
            match event {
                Ok((event, span)) => self
                    .accept(event)
                    .map_err(|error| format!("{error} (line {})", span.start.line()))?,
                Err(error) => return Ok(Some(error)),
            }
        }
        Ok(None)
    }

    fn accept(&mut self, event: Event<'_>) -> Result<(), String> {
        let is_mapping = matches!(event, Event::MappingStart(..) | Event::MappingEnd);
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                if style == ScalarStyle::Plain && has_misplaced_nbsp(&text) {
                    return Err("Replace the non-breaking space (U+00A0) with a space.".into());
                }
                let is_typed = match &tag {
                    Some(tag) => tag.is_yaml_core_schema() && tag.suffix != "str",
                    None => style == ScalarStyle::Plain,
                };
                let is_key = self
                    .open
                    .last()
                    .is_some_and(|parent| parent.is_mapping && parent.items.len() % 2 == 0);
                let value = if is_typed {
                    // A key such as `ON` or `3.10` retains its text.
                    scalar::resolve(
                        &text,
                        if is_key {
                            Dialect::Legacy
                        } else {
                            self.dialect
                        },
                    )
                } else {
                    text.into()
                };
                self.add(value, anchor, function(tag.as_deref()))
            }
            Event::SequenceStart(anchor, tag) | Event::MappingStart(anchor, tag) => {
                self.open.push(Collection {
                    items: Vec::new(),
                    is_mapping,
                    anchor,
                    function: function(tag.as_deref()),
                });
                check_depth(self.open.len())
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(Collection {
                    items,
                    anchor,
                    function,
                    ..
                }) = self.open.pop()
                else {
                    return Ok(());
                };
                let value = if is_mapping {
                    mapping(items)?
                } else {
                    items.into()
                };
                self.add(value, anchor, function)
            }
            Event::Alias(anchor) => {
                let value = self
                    .anchors
                    .get(&anchor)
                    .ok_or("A YAML alias refers to itself.")?
                    .clone();
                check_depth(self.open.len() + tree::depth(&value))?;
                self.bytes += tree::bytes(&value);
                self.add(value, 0, None)
            }
            _ => Ok(()),
        }
    }

    fn add(
        &mut self,
        mut value: Value,
        anchor: usize,
        function: Option<String>,
    ) -> Result<(), String> {
        self.bytes += tree::node_bytes(&value);
        if let Some(name) = function {
            if let ("Fn::GetAtt", Some(parts)) = (
                name.as_str(),
                value.as_str().and_then(|path| path.split_once('.')),
            ) {
                value = json!(parts);
            }
            value = Value::from_iter([(name, value)]);
            self.bytes += tree::node_bytes(&value);
        }
        if anchor != 0 {
            self.bytes += tree::bytes(&value);
            self.anchors.insert(anchor, value.clone());
        }
        if self.bytes > EXPANSION_BYTES_MAX {
            return Err("The template is too large after expanding its YAML aliases.".into());
        }
        match self.open.last_mut() {
            Some(parent) => parent.items.push(value),
            None if value.is_null() => {}
            None if self.root.is_some() => {
                return Err("A template must be a single YAML document.".into());
            }
            None => self.root = Some(value),
        }
        Ok(())
    }
}

/// Text copied from a web page can have a non-breaking space as indentation or after a key. YAML treats it as content.
fn has_misplaced_nbsp(text: &str) -> bool {
    text.starts_with('\u{a0}')
        || text
            .trim_start_matches(char::is_alphanumeric)
            .starts_with(":\u{a0}")
}

/// The long name of a short tag.
fn function(tag: Option<&Tag>) -> Option<String> {
    Some(match tag.filter(|tag| tag.handle == "!")?.suffix.as_str() {
        name @ ("Ref" | "Condition") => name.to_owned(),
        name => format!("Fn::{name}"),
    })
}

fn mapping(items: Vec<Value>) -> Result<Value, String> {
    let mut members = Map::new();
    let mut items = items.into_iter();
    while let (Some(key), Some(value)) = (items.next(), items.next()) {
        // IAM has a condition operator named Null.
        let key = tree::text(&key).or_else(|| key.is_null().then(|| "Null".to_owned()));
        let key = key.ok_or("Map keys must be strings. Quote values that start with {{.")?;
        if key != "<<" {
            members.insert(key, value);
            continue;
        }
        for merged in tree::list(Some(&value)) {
            for (key, value) in merged
                .as_object()
                .ok_or("A YAML merge key requires a map.")?
            {
                members.entry(key).or_insert_with(|| value.clone());
            }
        }
    }
    Ok(members.into())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn yaml_becomes_the_equivalent_json() {
        for (yaml, expected) in [
            ("!GetAtt A.B.C", json!({"Fn::GetAtt": ["A", "B.C"]})),
            (
                "!If [C, !Ref 5, !GetAZs '']",
                json!({"Fn::If": ["C", {"Ref": "5"}, {"Fn::GetAZs": ""}]}),
            ),
            (
                "[012, 3.10, 2012-10-17, 5, '5', True, no]",
                json!([10, 3.1, "2012-10-17", 5, "5", true, false]),
            ),
            (
                "- &a {x: 1, y: 1}\n- {y: 2, <<: *a}",
                json!([{"x": 1, "y": 1}, {"x": 1, "y": 2}]),
            ),
            (
                "a:\n  b: [\nx,\n  y\n]\n  c: 'it''s\nlong'",
                json!({"a": {"b": ["x", "y"], "c": "it's long"}}),
            ),
        ] {
            assert_eq!(parse(yaml), Ok(expected), "{yaml}");
        }
    }

    /// A stack's workers parse its stored template again, so the parser must accept whatever it once did.
    #[test]
    fn invalid_yaml_that_releases_accepted_is_parsed() {
        assert_eq!(parse("['a\u{9d}', >5]"), Ok(json!(["a\u{9d}", ">5"])));
    }

    #[test]
    fn aliases_cannot_exceed_the_limits() {
        for (copies, expected) in [(9, "too large"), (1, "levels deep")] {
            let level =
                |n: usize| format!("- &a{n} [{}]\n", format!("*a{} ,", n - 1).repeat(copies));
            let yaml = format!("- &a0 x\n{}", (1..100).map(level).collect::<String>());
            assert!(parse(&yaml).unwrap_err().contains(expected));
        }
    }

    #[test]
    fn non_breaking_space_after_a_key_is_reported() {
        assert!(parse("a:\n  b:\u{a0}c").unwrap_err().contains("U+00A0"));
    }

    fn any_tree() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<i64>().prop_map(Value::from),
            any::<bool>().prop_map(Value::from),
            "[ -~é\n]{0,12}".prop_map(Value::from)
        ];
        leaf.prop_recursive(4, 32, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec(("[A-Za-z:]{1,6}", inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn unindented_json_is_valid_inside_yaml(tree in any_tree()) {
            let yaml = format!("a:\n    b: {tree:#}");
            let expected = json!({"a": {"b": tree}});
            prop_assert_eq!(parse(&yaml), Ok(expected));
        }
    }
}
