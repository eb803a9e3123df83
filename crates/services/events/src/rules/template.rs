//! Input transformers: templates with `<name>` placeholders.
//!
//! Outside quotes a placeholder becomes a JSON value. Inside quotes it becomes text, and stays escaped, so an event cannot
//! change the structure of the output.

use std::borrow::Cow;
use std::collections::BTreeMap;

use levada_host::clock;
use levada_host::expressions::JsonPath;
use serde::de::IgnoredAny;

use crate::event::Event;
use crate::limits::TRANSFORMED_BYTES_MAX;
use crate::model::RuleKey;

/// A parsed `InputTemplate`.
#[derive(Debug)]
pub struct Template {
    text: Box<str>,
    placeholders: Box<[Placeholder]>,
    /// Each variable once, however often the template uses it.
    variables: Vec<Variable>,
    /// Whether the output is a sequence of JSON values. As on AWS, only the first value must be valid to add the target.
    is_json: bool,
    is_strict: bool,
}

/// A placeholder in a template. The struct is small, because a placeholder can be as short as three characters.
#[derive(Debug)]
struct Placeholder {
    /// The placeholder's byte range in the template, including the angle brackets.
    start: u16,
    end: u16,
    /// An index into the template's variables.
    variable: u16,
    in_string: bool,
}

#[derive(Debug)]
enum Variable {
    Path(JsonPath),
    RuleArn,
    RuleName,
    IngestionTime,
    Envelope,
    Event,
}

impl Variable {
    /// Returns `None` if `name` cannot be a placeholder, as in `a < b > c`.
    fn parse(name: &str, paths: &BTreeMap<&str, JsonPath>) -> Result<Option<Self>, String> {
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
        Ok(Some(match name {
            "aws.events.rule-arn" => Self::RuleArn,
            "aws.events.rule-name" => Self::RuleName,
            "aws.events.event.ingestion-time" => Self::IngestionTime,
            "aws.events.event" => Self::Envelope,
            "aws.events.event.json" => Self::Event,
            _ if name.is_empty() || !name.bytes().all(is_name_byte) => return Ok(None),
            _ => Self::Path(
                paths
                    .get(name)
                    .cloned()
                    .ok_or_else(|| format!("contains invalid placeholder {name}"))?,
            ),
        }))
    }

    /// The variable's value as JSON. A missing field is an empty string.
    fn value<'a>(&self, rule: &RuleKey, event: &'a Event) -> Cow<'a, str> {
        let quoted = |text: &str| Cow::Owned(format!("\"{text}\""));
        match self {
            Self::Path(path) => path.select(&event.json).unwrap_or(Cow::Borrowed("\"\"")),
            Self::RuleArn => quoted(&rule.arn()),
            Self::RuleName => quoted(&rule.name),
            Self::IngestionTime => quoted(&clock::iso_ms(event.ingested_ms)),
            Self::Envelope => event.envelope().into(),
            Self::Event => event.json.as_str().into(),
        }
    }
}

impl Template {
    /// Parses a template whose placeholders are the keys of `paths`.
    ///
    /// # Errors
    /// The template is invalid. The message completes a sentence that starts with the template as its subject.
    pub fn parse(text: &str, paths: &BTreeMap<&str, JsonPath>) -> Result<Self, String> {
        u16::try_from(text.len()).map_err(|_| "is too long")?;
        let (mut placeholders, mut variables, mut indexes) =
            (Vec::new(), Vec::new(), BTreeMap::new());
        // The template with `null` for each placeholder.
        let mut sample = String::new();
        let (mut start, mut in_string, mut is_escaped) = (0, false, false);
        for (position, character) in text.char_indices() {
            if character == '<'
                && !is_escaped
                && let Some((name, _)) = text[position + 1..].split_once('>')
                && let Some(variable) = Variable::parse(name, paths)?
            {
                sample.extend([&text[start..position], "null"]);
                start = position + name.len() + 2;
                let index = *indexes.entry(name).or_insert_with(|| {
                    variables.push(variable);
                    variables.len() - 1
                });
                placeholders.push(Placeholder {
                    start: position as u16,
                    end: start as u16,
                    variable: index as u16,
                    in_string,
                });
            }
            in_string ^= character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
        }
        sample.push_str(&text[start..]);
        let mut values = serde_json::Deserializer::from_str(&sample).into_iter::<IgnoredAny>();
        if !matches!(values.next(), Some(Ok(_))) {
            return Err(
                "is not valid JSON. Enclose each line of plain text in double quotes".to_owned(),
            );
        }
        let is_json = values.all(|value| value.is_ok());
        Ok(Self {
            text: text.into(),
            placeholders: placeholders.into(),
            variables,
            is_json,
            is_strict: false,
        })
    }

    /// Makes rendering fail if the template is a JSON object and inserts an object or array into a string. AWS does not
    /// remove the value's quotes in that case, so its output is invalid.
    pub(crate) fn strict(mut self) -> Self {
        self.is_strict = self.text.trim_start().starts_with('{');
        self
    }

    /// The maximum number of times that rendering scans an event.
    pub(crate) const fn scan_count(&self) -> usize {
        self.placeholders.len()
    }

    pub(crate) fn render(&self, rule: &RuleKey, event: &Event) -> Result<String, &'static str> {
        if !self.is_json {
            return Err(
                "The InputTemplate is not valid JSON. Enclose each line of plain text in double quotes.",
            );
        }
        let (mut values, mut output, mut position) = (BTreeMap::new(), String::new(), 0);
        for placeholder in &self.placeholders {
            output.push_str(&self.text[position..placeholder.start.into()]);
            position = placeholder.end.into();
            let index = usize::from(placeholder.variable);
            let value: &str = values
                .entry(index)
                .or_insert_with(|| self.variables[index].value(rule, event));
            if placeholder.in_string {
                if self.is_strict && value.starts_with(['{', '[']) && value.contains('"') {
                    return Err(
                        "The transformed event is not valid JSON. Remove the quotes around the placeholder of an object or array.",
                    );
                }
                push_unquoted(&mut output, value);
            } else {
                output.push_str(value);
            }
            if output.len() > TRANSFORMED_BYTES_MAX {
                break;
            }
        }
        output.push_str(&self.text[position..]);
        if output.len() > TRANSFORMED_BYTES_MAX {
            return Err("The transformed event is larger than 1 MiB.");
        }
        Ok(output)
    }
}

/// Appends JSON without the quotes around its strings.
fn push_unquoted(output: &mut String, json: &str) {
    let mut is_escaped = false;
    for character in json.chars() {
        if is_escaped || character != '"' {
            output.push(character);
        }
        is_escaped = character == '\\' && !is_escaped;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn render(template: &str, value: &Value) -> Result<String, String> {
        let paths = BTreeMap::from([("v", JsonPath::parse("$.v").unwrap())]);
        let event = Event {
            json: json!({ "v": value }).to_string(),
            ..Event::default()
        };
        let rule = RuleKey::from_arn("arn:aws:events:us-east-1:000000000000:rule/r").unwrap();
        Ok(Template::parse(template, &paths)?.render(&rule, &event)?)
    }

    proptest! {
        #[test]
        fn substituted_text_cannot_change_the_json_structure(text in r#"(<v>|["\\\n,é}]){0,8}"#) {
            let output = render(r#"[<v>, "\"<v> < 3"]"#, &json!(text)).unwrap();
            let expected = json!([text, format!("\"{text} < 3")]);
            prop_assert_eq!(serde_json::from_str::<Value>(&output).unwrap(), expected);
        }
    }

    #[test]
    fn oversized_output_is_rejected() {
        let half = json!("x".repeat(TRANSFORMED_BYTES_MAX / 2));
        assert!(render("[<v>]", &half).is_ok());
        assert!(render("[<v>,<v>]", &half).unwrap_err().contains("1 MiB"));
    }
}
