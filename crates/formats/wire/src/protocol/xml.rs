//! Writes Query protocol responses as XML, or as equivalent JSON if the caller requests it. There is no parser.
//!
//! A shape has one function for both formats. For lists and maps, where the formats differ, a method takes the names
//! for both.

use std::fmt::{self, Display};
use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::calendar::utc;

/// Writes elements into a buffer. Text is escaped; element names are trusted.
#[derive(Debug)]
pub struct XmlWriter<'a> {
    out: &'a mut Vec<u8>,
    /// Whether elements are written as JSON object members.
    is_json: bool,
}

/// A value whose text needs no escaping: a number, a boolean, a digest.
pub trait Plain: Display {
    /// Whether the value is a string in JSON.
    const IS_TEXT: bool = false;
}

impl Plain for bool {}
impl Plain for u32 {}
impl Plain for u64 {}
impl Plain for XmlTimestamp {
    const IS_TEXT: bool = true;
}

/// Formats milliseconds since 1970 as `2026-12-24T10:30:00Z`, with a fraction if it is nonzero.
#[derive(Clone, Copy, Debug)]
pub struct XmlTimestamp(pub u64);

impl Display for XmlTimestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = if self.0.is_multiple_of(1_000) { 0 } else { 3 };
        write!(
            f,
            "{:.digits$}Z",
            utc(self.0.try_into().unwrap_or(i64::MAX))
        )
    }
}

/// The names of a list that has no element around it in XML: `<QueueUrl/><QueueUrl/>`, and in JSON `"queueUrls": [...]`.
#[derive(Clone, Copy, Debug)]
pub struct FlatList {
    /// The member name in JSON. AWS starts some of them with a lowercase letter.
    pub member: &'static str,
    /// Each element in XML.
    pub element: &'static str,
}

impl<'a> XmlWriter<'a> {
    /// Writes XML at the end of `out`.
    #[inline]
    pub fn new(out: &'a mut Vec<u8>) -> Self {
        Self {
            out,
            is_json: false,
        }
    }

    /// Writes JSON at the end of `out`.
    #[inline]
    pub fn json(out: &'a mut Vec<u8>) -> Self {
        Self { out, is_json: true }
    }

    /// Writes a complete document. `write` writes the children of the root element.
    pub fn document(&mut self, root: &str, xmlns: &str, write: impl FnOnce(&mut Self)) {
        if self.is_json {
            return self.object(|json| {
                json.open(root);
                write(json);
                json.close(root);
            });
        }
        self.out.extend_from_slice(b"<?xml version=\"1.0\"?><");
        self.out.extend_from_slice(root.as_bytes());
        self.out.extend_from_slice(b" xmlns=\"");
        self.out.extend_from_slice(xmlns.as_bytes());
        self.out.extend_from_slice(b"\">");
        write(self);
        self.close(root);
    }

    /// A start tag, or the beginning of an object.
    pub fn open(&mut self, name: &str) {
        if self.is_json {
            self.key(name);
            self.out.push(b'{');
            return;
        }
        self.out.push(b'<');
        self.out.extend_from_slice(name.as_bytes());
        self.out.push(b'>');
    }

    /// An end tag; an element without content becomes `<Name/>`, as AWS writes it.
    pub fn close(&mut self, name: &str) {
        if self.is_json {
            self.out.push(b'}');
            return;
        }
        if self.is_just_opened(name) {
            self.out.pop();
            self.out.extend_from_slice(b"/>");
            return;
        }
        self.out.extend_from_slice(b"</");
        self.out.extend_from_slice(name.as_bytes());
        self.out.push(b'>');
    }

    /// Whether the last thing that was written is the element's start tag. Text cannot look like one:
    /// its `<` is escaped.
    fn is_just_opened(&self, name: &str) -> bool {
        self.out
            .strip_suffix(b">")
            .and_then(|out| out.strip_suffix(name.as_bytes()))
            .is_some_and(|out| out.ends_with(b"<"))
    }

    /// An element that holds only text.
    pub fn text_element(&mut self, name: &str, text: &str) {
        if self.is_json {
            self.key(name);
            self.json_text(text);
            return;
        }
        self.open(name);
        self.escape(text);
        self.close(name);
    }

    /// Like [`Self::text_element`]. `None` is omitted in XML and is `null` in JSON.
    #[inline]
    pub fn optional_element(&mut self, name: &str, text: Option<&str>) {
        match text {
            Some(text) => self.text_element(name, text),
            None => self.absent(name),
        }
    }

    /// An element that holds a value whose text needs no escaping.
    pub fn plain_element<T: Plain>(&mut self, name: &str, value: T) {
        let quote: &[u8] = if self.is_json && T::IS_TEXT {
            b"\""
        } else {
            b""
        };
        if self.is_json {
            self.key(name);
        } else {
            self.open(name);
        }
        self.out.extend_from_slice(quote);
        // Writing to a Vec does not fail.
        let _ = write!(self.out, "{value}");
        self.out.extend_from_slice(quote);
        if !self.is_json {
            self.close(name);
        }
    }

    /// Like [`Self::plain_element`]. `None` is omitted in XML and is `null` in JSON.
    pub fn optional_plain<T: Plain>(&mut self, name: &str, value: Option<T>) {
        match value {
            Some(value) => self.plain_element(name, value),
            None => self.absent(name),
        }
    }

    /// An element that holds bytes in base64.
    #[inline]
    pub fn base64_element(&mut self, name: &str, value: &[u8]) {
        self.text_element(name, &BASE64_STANDARD.encode(value));
    }

    /// `<Name><member>...</member>...</Name>`
    pub fn list<T>(&mut self, name: &str, list: &[T], mut write: impl FnMut(&mut Self, &T)) {
        if self.is_json {
            return self.array(name, list, write);
        }
        self.open(name);
        for element in list {
            self.open("member");
            write(self, element);
            self.close("member");
        }
        self.close(name);
    }

    /// Writes a flattened list of structures. An empty list is treated as absent.
    pub fn flat_list<T>(
        &mut self,
        names: FlatList,
        list: &[T],
        mut write: impl FnMut(&mut Self, &T),
    ) {
        match (self.is_json, list.is_empty()) {
            (true, true) => self.absent(names.member),
            (true, false) => self.array(names.member, list, write),
            (false, _) => {
                for element in list {
                    self.open(names.element);
                    write(self, element);
                    self.close(names.element);
                }
            }
        }
    }

    /// Writes a flattened list of strings. An empty list is treated as absent.
    pub fn flat_texts(&mut self, names: FlatList, texts: &[String]) {
        match (self.is_json, texts.is_empty()) {
            (true, true) => self.absent(names.member),
            (true, false) => self.text_array(names.member, texts),
            (false, _) => {
                for text in texts {
                    self.text_element(names.element, text);
                }
            }
        }
    }

    /// JSON: an object without a name.
    #[inline]
    pub fn object(&mut self, write: impl FnOnce(&mut Self)) {
        self.out.push(b'{');
        write(self);
        self.out.push(b'}');
    }

    /// JSON: writes a `null` member.
    fn absent(&mut self, name: &str) {
        if self.is_json {
            self.key(name);
            self.out.extend_from_slice(b"null");
        }
    }

    /// JSON: a list of objects.
    fn array<T>(&mut self, name: &str, list: &[T], mut write: impl FnMut(&mut Self, &T)) {
        self.key(name);
        self.out.push(b'[');
        for element in list {
            self.separate();
            self.object(|json| write(json, element));
        }
        self.out.push(b']');
    }

    /// JSON: a list of texts.
    fn text_array(&mut self, name: &str, texts: &[String]) {
        self.key(name);
        self.out.push(b'[');
        for text in texts {
            self.separate();
            self.json_text(text);
        }
        self.out.push(b']');
    }

    /// JSON: the name of the next member.
    fn key(&mut self, name: &str) {
        self.separate();
        self.json_text(name);
        self.out.push(b':');
    }

    /// JSON: writes a comma, unless an object or list was just opened. A string cannot be mistaken for that, because it
    /// ends in a quote.
    fn separate(&mut self) {
        if !matches!(self.out.last(), Some(b'{' | b'[')) {
            self.out.push(b',');
        }
    }

    fn json_text(&mut self, text: &str) {
        // Writing a text to a Vec does not fail.
        let _ = serde_json::to_writer(&mut *self.out, text);
    }

    /// Escapes XML's reserved characters and those that a parser would normalize, such as a carriage return.
    fn escape(&mut self, text: &str) {
        let mut rest = text.as_bytes();
        while let Some(at) = rest
            .iter()
            .position(|b| matches!(b, b'<' | b'>' | b'&' | b'"' | 0..=31))
        {
            self.out.extend_from_slice(&rest[..at]);
            match rest[at] {
                b'<' => self.out.extend_from_slice(b"&lt;"),
                b'>' => self.out.extend_from_slice(b"&gt;"),
                b'&' => self.out.extend_from_slice(b"&amp;"),
                b'"' => self.out.extend_from_slice(b"&quot;"),
                b'\r' => self.out.extend_from_slice(b"&#xD;"),
                whitespace @ (b'\t' | b'\n') => self.out.push(whitespace),
                // XML does not allow these characters, even escaped. An error that quotes client input may contain
                // them.
                _ => self.out.extend_from_slice("\u{FFFD}".as_bytes()),
            }
            rest = &rest[at + 1..];
        }
        self.out.extend_from_slice(rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(text: &str) -> String {
        let mut out = Vec::new();
        XmlWriter::new(&mut out).text_element("A", text);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn text_is_escaped() {
        for (text, expected) in [
            ("", "<A/>"),
            ("plain é 🦀", "<A>plain é 🦀</A>"),
            (
                "<a href=\"x\">&amp;</a>",
                "<A>&lt;a href=&quot;x&quot;&gt;&amp;amp;&lt;/a&gt;</A>",
            ),
            ("a\tb\nc\r\nd", "<A>a\tb\nc&#xD;\nd</A>"),
            ("]]>\u{0}\u{1f}", "<A>]]&gt;\u{FFFD}\u{FFFD}</A>"),
        ] {
            assert_eq!(element(text), expected);
        }
    }
}
