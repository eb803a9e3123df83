//! A pull parser for JSON whose errors have the messages and positions of Jackson, a JSON parser for Java.
//!
//! AWS parses policies with Jackson and returns its messages to the caller, including "line: 1, column: 10". An error's
//! position must therefore match how far Jackson would have read. When Jackson returns a field name, it has already
//! read the value's token; for a string, it reads only the opening quote until the caller requests the text. The parser
//! does not recurse, and the depth is limited.

mod compact;
mod error;
mod scan;
mod tree;

use std::borrow::Cow;

pub use compact::compact;
pub use error::{JsonError, located};
pub use tree::{Json, tree};

use crate::limits::JSON_DEPTH_MAX;

/// A token of a JSON text.
#[derive(Clone, Debug, PartialEq)]
pub enum Token<'a> {
    /// `{`
    ObjectStart,
    /// `}`
    ObjectEnd,
    /// `[`
    ArrayStart,
    /// `]`
    ArrayEnd,
    /// The name of a field. Its value follows.
    Field(Cow<'a, str>),
    /// A string.
    Text(Cow<'a, str>),
    /// A number, as it is written.
    Number(&'a str),
    /// `true`
    True,
    /// `false`
    False,
    /// `null`
    Null,
    /// The end of the text.
    End,
}

impl Token<'_> {
    /// The token's text, as Jackson returns it.
    pub fn text(&self) -> &str {
        match self {
            Self::ObjectStart => "{",
            Self::ObjectEnd => "}",
            Self::ArrayStart => "[",
            Self::ArrayEnd => "]",
            Self::Field(text) | Self::Text(text) => text,
            Self::Number(text) => text,
            Self::True => "true",
            Self::False => "false",
            Self::Null => "null",
            Self::End => "",
        }
    }
}

/// An object or array whose end was not read yet.
#[derive(Clone, Copy, Debug)]
struct Open {
    object: bool,
    /// Byte offset of its opening bracket.
    start: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Expect {
    /// The top-level value.
    Root,
    /// The first entry of the innermost open object or array, or its end.
    First,
    /// A comma and an entry, or the end.
    Next,
    /// The end of the input.
    Nothing,
}

/// A field's value, which is read together with its name.
#[derive(Clone, Debug)]
struct Ahead<'a> {
    token: Token<'a>,
    location: usize,
}

/// A pull parser over one text. A clone continues independently from the same position.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    text: &'a str,
    /// Byte offset of the next character to read.
    at: usize,
    /// Byte offset to report in an error about the last token.
    location: usize,
    ahead: Option<Ahead<'a>>,
    open: Vec<Open>,
    expect: Expect,
}

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `text`.
    pub fn new(text: &'a str) -> Self {
        Self {
            text,
            at: 0,
            location: 0,
            ahead: None,
            open: Vec::new(),
            expect: Expect::Root,
        }
    }

    /// The byte offset to report in an error about the last token.
    pub fn location(&self) -> usize {
        self.location
    }

    /// Call this after using the last token's text. From then on, Jackson reports errors at the end of that token.
    pub fn read_text(&mut self) {
        if self.ahead.is_none() {
            self.location = self.at;
        }
    }

    /// Returns the next token, or [`Token::End`] at the end of the input.
    #[expect(
        clippy::should_implement_trait,
        reason = "parsing can fail, and ends with `Token::End`"
    )]
    pub fn next(&mut self) -> Result<Token<'a>, JsonError> {
        if let Some(ahead) = self.ahead.take() {
            self.location = ahead.location;
            return Ok(ahead.token);
        }
        self.skip_blanks();
        match self.expect {
            Expect::Root => self.value(),
            Expect::Nothing => self.expect_end(),
            Expect::First | Expect::Next => self.entry(),
        }
    }

    fn expect_end(&mut self) -> Result<Token<'a>, JsonError> {
        match self.peek() {
            None => Ok(Token::End),
            Some(found) => Err(self.unexpected(found, "expected the end of the text")),
        }
    }

    fn entry(&mut self) -> Result<Token<'a>, JsonError> {
        let Some(open) = self.open.last().copied() else {
            return self.expect_end();
        };
        let Some(mut found) = self.peek() else {
            return Err(self.unclosed(open));
        };
        if found == '}' || found == ']' {
            return self.close(open, found);
        }
        if self.expect == Expect::Next {
            if found != ',' {
                let expected = if open.object {
                    "was expecting comma to separate Object entries"
                } else {
                    "was expecting comma to separate Array entries"
                };
                return Err(self.unexpected(found, expected));
            }
            self.at += 1;
            self.skip_blanks();
            let Some(after) = self.peek() else {
                return Err(self.unclosed(open));
            };
            found = after;
        }
        if !open.object {
            return self.value();
        }
        if found != '"' {
            return Err(self.unexpected(found, "was expecting double-quote to start field name"));
        }
        let name = self.string()?;
        self.skip_blanks();
        match self.peek() {
            Some(':') => self.at += 1,
            Some(found) => {
                let expected = "was expecting a colon to separate field name and value";
                return Err(self.unexpected(found, expected));
            }
            None => return Err(self.unclosed(open)),
        }
        self.skip_blanks();
        if self.peek().is_none() {
            return Err(self.unclosed(open));
        }
        let token = self.value()?;
        self.ahead = Some(Ahead {
            token,
            location: self.location,
        });
        Ok(Token::Field(name))
    }

    fn close(&mut self, open: Open, found: char) -> Result<Token<'a>, JsonError> {
        let expected = if open.object { '}' } else { ']' };
        if found != expected {
            return Err(self.mismatched(open, found, expected));
        }
        self.at += 1;
        self.location = self.at;
        self.open.pop();
        self.after_value();
        Ok(if open.object {
            Token::ObjectEnd
        } else {
            Token::ArrayEnd
        })
    }

    fn after_value(&mut self) {
        self.expect = if self.open.is_empty() {
            Expect::Nothing
        } else {
            Expect::Next
        };
    }

    /// Reads the first token of a value.
    fn value(&mut self) -> Result<Token<'a>, JsonError> {
        let start = self.at;
        let token = match self.peek() {
            None => return Err(self.at_end("No content to map due to end-of-input")),
            Some(found @ ('{' | '[')) => return self.start_container(found == '{'),
            Some('"') => {
                let text = self.string()?;
                self.location = start + 1;
                self.after_value();
                return Ok(Token::Text(text));
            }
            Some('-' | '0'..='9') => Token::Number(self.number()?),
            Some('t') => self.literal("true", Token::True)?,
            Some('f') => self.literal("false", Token::False)?,
            Some('n') => self.literal("null", Token::Null)?,
            Some(found) => return Err(self.unexpected_value(found)),
        };
        self.location = self.at;
        self.after_value();
        Ok(token)
    }

    fn start_container(&mut self, object: bool) -> Result<Token<'a>, JsonError> {
        let start = self.at;
        self.at += 1;
        self.location = self.at;
        if self.open.len() == JSON_DEPTH_MAX {
            return Err(JsonError::new(
                format!(
                    "Document nesting depth ({}) exceeds the maximum allowed ({JSON_DEPTH_MAX})",
                    JSON_DEPTH_MAX + 1
                ),
                self.at,
            ));
        }
        self.open.push(Open { object, start });
        self.expect = Expect::First;
        Ok(if object {
            Token::ObjectStart
        } else {
            Token::ArrayStart
        })
    }
}
