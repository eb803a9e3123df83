//! Input templates, whose placeholders are paths such as `<$.body.id>`. Unlike EventBridge rule templates, they can be
//! plain text.
//!
//! In a JSON template, a placeholder becomes a JSON value, or escaped text inside quotes. An event therefore cannot
//! change the structure of the output.

use std::borrow::Cow;

use levada_host::clock;
use levada_host::expressions::JsonPath;
use levada_types::json::compact;
use serde_json::json;

use crate::event::Event;
use crate::limits::RENDERED_BYTES_MAX;
use crate::model::PipeRow;

pub(crate) struct Template {
    /// Each placeholder with the text before it, and whether it is inside quotes.
    parts: Vec<(String, Variable, bool)>,
    tail: String,
    is_json: bool,
}

enum Variable {
    Path(JsonPath),
    Constant(String),
    IngestionTime,
    Event,
    DecodedEvent,
}

impl Variable {
    /// Parses a placeholder's name. Returns `None` if the text is not a placeholder, such as the HTML tag `<b>`.
    fn parse(name: &str, row: &PipeRow) -> Result<Option<Self>, String> {
        let invalid = || format!("InputTemplate contains the invalid placeholder <{name}>.");
        Ok(Some(match name.strip_prefix("aws.pipes.") {
            Some("pipe-arn") => Self::Constant(row.arn.clone()),
            Some("pipe-name") => Self::Constant(row.settings.name.clone()),
            Some("source-arn") => Self::Constant(row.settings.source.clone()),
            Some("enrichment-arn") => {
                Self::Constant(row.settings.enrichment.clone().unwrap_or_default())
            }
            Some("target-arn") => Self::Constant(row.settings.target.clone()),
            Some("event.ingestion-time") => Self::IngestionTime,
            Some("event") => Self::Event,
            Some("event.json") => Self::DecodedEvent,
            Some(_) => return Err(invalid()),
            None if name.starts_with('$') => Self::Path(JsonPath::parse(name).ok_or_else(invalid)?),
            None => return Ok(None),
        }))
    }
}

impl Template {
    pub(crate) fn parse(text: &str, row: &PipeRow) -> Result<Self, String> {
        let (mut parts, mut sample, mut start) = (Vec::new(), String::new(), 0);
        let (mut in_string, mut is_escaped) = (false, false);
        for (position, character) in text.char_indices() {
            if character == '<'
                && position >= start
                && !is_escaped
                && let Some((name, _)) = text[position + 1..].split_once('>')
                && let Some(variable) = Variable::parse(name, row)?
            {
                // Substitute `[]` for validation: unlike a number or a keyword, it cannot merge with an adjacent token.
                sample.extend([&text[start..position], "[]"]);
                parts.push((text[start..position].to_owned(), variable, in_string));
                start = position + name.len() + 2;
            }
            in_string ^= character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
        }
        let tail = text[start..].to_owned();
        Ok(Self {
            is_json: text.trim_start().starts_with(['{', '[', '"'])
                && compact(&(sample + &tail)).is_ok(),
            parts,
            tail,
        })
    }

    /// An estimate of the bytes that rendering reads and writes.
    pub(crate) fn cost(&self, event: &Event) -> usize {
        self.tail.len()
            + self
                .parts
                .iter()
                .map(|(text, ..)| text.len() + event.json.len())
                .sum::<usize>()
    }

    /// Renders the template for an event; `parsed` is [`Event::parsed`]. A missing field becomes an empty string.
    /// Returns `None` if the output is too large.
    pub(crate) fn render(&self, event: &Event, parsed: &str, now_ms: u64) -> Option<String> {
        let mut output = String::new();
        for (text, variable, in_string) in &self.parts {
            let value: Cow<'_, str> = match variable {
                Variable::Path(path) => path.select(parsed).unwrap_or("\"\"".into()),
                Variable::Constant(text) => json!(text).to_string().into(),
                Variable::IngestionTime => json!(clock::iso_ms(now_ms)).to_string().into(),
                Variable::DecodedEvent if event.has_json_payload() => parsed.into(),
                Variable::Event | Variable::DecodedEvent => event.json.as_str().into(),
            };
            let plain =
                || serde_json::from_str::<String>(&value).unwrap_or_else(|_| value.to_string());
            output += text;
            match (self.is_json, in_string) {
                (true, false) => output += &value,
                (true, true) => {
                    output += json!(plain())
                        .to_string()
                        .strip_prefix('"')?
                        .strip_suffix('"')?
                }
                (false, _) => output += &plain(),
            }
            if output.len() + self.tail.len() > RENDERED_BYTES_MAX {
                return None;
            }
        }
        Some(output + &self.tail)
    }
}

/// Renders a template for a message with this body, for the fuzz target. Returns whether the template is valid.
///
/// # Panics
/// On a bug.
pub fn fuzz_template(text: &str, body: &str) -> bool {
    let Ok(template) = Template::parse(text, &PipeRow::default()) else {
        return false;
    };
    let event = Event {
        json: json!({"body": body}).to_string(),
        payload: Some(("body", body.to_owned().into())),
        ..Event::default()
    };
    if let Some(output) = template
        .render(&event, &event.parsed(), 0)
        .filter(|_| template.is_json)
    {
        assert!(serde_json::from_str::<serde::de::IgnoredAny>(&output).is_ok());
    }
    true
}
