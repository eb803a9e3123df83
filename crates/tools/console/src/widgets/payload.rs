//! Displays message bodies and other documents: JSON is highlighted, and an SNS envelope is unwrapped.
//!
//! Highlighting only wraps parts of the text in elements, so the text that a user copies is unchanged.

use maud::{Html, html};
use serde::Deserialize;

use crate::indent::{indent, is_json};
use crate::words;

/// The elements that one text gets. The rest of the text is not highlighted.
const TOKENS_MAX: usize = 2_000;
/// A record up to this size stays on one line.
const LINE_BYTES_MAX: usize = 120;

/// The members of an SNS envelope that describe its payload.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Envelope {
    #[serde(rename = "Type")]
    kind: String,
    pub(crate) message: String,
    topic_arn: Option<String>,
    subject: Option<String>,
}

impl Envelope {
    pub(crate) fn parse(body: &str) -> Option<Self> {
        // A struct also decodes from an array.
        let body = Some(body).filter(|body| body.trim_start().starts_with('{'))?;
        serde_json::from_str(body)
            .ok()
            .filter(|envelope: &Self| envelope.kind == "Notification")
    }

    /// The topic and subject that the body claims.
    pub(crate) fn caption(&self) -> Html {
        const CHARS_MAX: usize = 300;
        html! {
            p.soft.wrap {
                "Payload of an SNS notification"
                @if let Some(arn) = &self.topic_arn { " from " bdi { (words::truncate_line(arn, CHARS_MAX)) } }
                @if let Some(subject) = &self.subject { ", with the subject “" bdi { (words::truncate_line(subject, CHARS_MAX)) } "”" }
            }
        }
    }
}

/// Highlights JSON, or its beginning.
pub(crate) fn highlighted(json: &str) -> Html {
    let (mut tokens, mut rest) = (Vec::new(), json);
    while tokens.len() < TOKENS_MAX
        && let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_alphanumeric())
    {
        let (punctuation, next) = rest.split_at(start);
        let (token, after) = next.split_at(token_length(next));
        let class = match token.starts_with('"') {
            true if after.trim_start().starts_with(':') => "json-key",
            true => "json-string",
            false => "json-literal",
        };
        tokens.push((punctuation, class, token));
        rest = after;
    }
    html! { @for (punctuation, class, token) in tokens { (punctuation) span class=(class) { (token) } } (rest) }
}

/// The bytes of the string, number or keyword with which `text` starts.
fn token_length(text: &str) -> usize {
    let Some(string) = text.strip_prefix('"') else {
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c));
        return end.unwrap_or(text.len());
    };
    let mut is_escaped = false;
    let end = string.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}

/// The beginning of a text with its line breaks. JSON is highlighted, and otherwise unchanged.
pub(crate) fn verbatim(text: &str, chars_max: usize) -> Html {
    if !is_json(text) {
        return html! { (words::cut(text, chars_max)) };
    }
    let end = text.char_indices().nth(chars_max);
    let (shown, rest) = text.split_at(end.map_or(text.len(), |(at, _)| at));
    html! { (highlighted(shown)) (words::cut(rest, 0)) }
}

/// The beginning of a text. JSON is indented and highlighted.
pub(crate) fn formatted(text: &str, chars_max: usize) -> Html {
    if !is_json(text) {
        return html! { (words::cut(text, chars_max)) };
    }
    let (shown, rest) = indent(text.trim(), chars_max);
    html! { (highlighted(&shown)) (words::cut(rest, 0)) }
}

/// A body on one line, for a list. Of an SNS envelope, it shows the payload.
pub(crate) fn preview(body: &str, chars_max: usize) -> Html {
    let envelope = Envelope::parse(body);
    let text = envelope.as_ref().map_or(body, |envelope| &envelope.message);
    let line = words::truncate_line(text, chars_max);
    html! {
        @if text.is_empty() { span.soft { "(empty)" } }
        @else { bdi dir="auto" { @if is_json(text) { (highlighted(&line)) } @else { (line) } } }
        @if envelope.is_some() { " " span.badge { "SNS envelope" } }
    }
}

/// A record as a block. Of an SNS envelope, it shows the payload, and the raw body on request.
pub(crate) fn record(body: &str, chars_max: usize) -> Html {
    let block = |content: Html| html! { pre dir="auto" tabindex="0" { (content) } };
    let readable = |text: &str| {
        block(if text.len() <= LINE_BYTES_MAX {
            verbatim(text, chars_max)
        } else {
            formatted(text, chars_max)
        })
    };
    match Envelope::parse(body) {
        None => readable(body),
        Some(envelope) => html! {
            (envelope.caption())
            (readable(&envelope.message))
            details.raw { summary { "Raw SNS envelope" } (block(verbatim(body, chars_max))) }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_classified_and_escaped() {
        let html = highlighted(r#"{"<a\"":[-1.5e+3,"é\\",null,"cut"#).into_string();
        let expected = r#"{<span class="json-key">&quot;&lt;a\&quot;&quot;</span>:[<span class="json-literal">-1.5e+3</span>,<span class="json-string">&quot;é\\&quot;</span>,<span class="json-literal">null</span>,<span class="json-string">&quot;cut</span>"#;
        assert_eq!(html, expected);
    }

    #[test]
    fn huge_and_deep_documents_are_bounded() {
        let deep = "[".repeat(400_000) + &"]".repeat(400_000);
        let wide = format!(
            "{}{}0{}",
            "[".repeat(50),
            "0,".repeat(400_000),
            "]".repeat(50)
        );
        for text in [deep, wide] {
            let html = record(&text, 4_000).into_string();
            assert!(
                html.len() < 20_000 && html.contains("KiB more)"),
                "{}",
                html.len()
            );
            let html = highlighted(&text).into_string();
            assert!(html.matches("<span").count() <= TOKENS_MAX);
        }
    }
}
