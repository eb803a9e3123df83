//! JSON as a tree, for small documents with little nesting: access policies.

use super::{Reader, Token};

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    /// A string.
    Text(String),
    /// A number, as it is written.
    Number(String),
    /// `true` or `false`.
    Bool(bool),
    /// `null`
    Null,
    /// An array.
    List(Vec<Json>),
    /// An object's fields in source order. Names are unique.
    Object(Vec<(String, Json)>),
}

/// Parses JSON that is nested at most `depth_max` levels deep. The error is a message for the user.
pub fn tree(text: &str, depth_max: usize) -> Result<Json, String> {
    let mut builder = Builder {
        text,
        reader: Reader::new(text),
        depth_left: depth_max,
    };
    let token = builder.next()?;
    let value = builder.value(token)?;
    builder.next()?;
    Ok(value)
}

struct Builder<'a> {
    text: &'a str,
    reader: Reader<'a>,
    depth_left: usize,
}

impl<'a> Builder<'a> {
    fn next(&mut self) -> Result<Token<'a>, String> {
        self.reader
            .next()
            .map_err(|error| error.message_with_location(self.text))
    }

    fn value(&mut self, token: Token<'a>) -> Result<Json, String> {
        match token {
            Token::Text(text) => Ok(Json::Text(text.into_owned())),
            Token::Number(text) => Ok(Json::Number(text.to_owned())),
            Token::True => Ok(Json::Bool(true)),
            Token::False => Ok(Json::Bool(false)),
            Token::ObjectStart | Token::ArrayStart if self.depth_left == 0 => {
                Err("the JSON is nested too deeply".to_owned())
            }
            Token::ObjectStart => self.object(),
            Token::ArrayStart => self.list(),
            _ => Ok(Json::Null),
        }
    }

    fn object(&mut self) -> Result<Json, String> {
        self.depth_left -= 1;
        let mut entries: Vec<(String, Json)> = Vec::new();
        while let Token::Field(name) = self.next()? {
            if entries.iter().any(|(known, _)| *known == name) {
                return Err(format!("duplicate key \"{name}\""));
            }
            let token = self.next()?;
            entries.push((name.into_owned(), self.value(token)?));
        }
        self.depth_left += 1;
        Ok(Json::Object(entries))
    }

    fn list(&mut self) -> Result<Json, String> {
        self.depth_left -= 1;
        let mut elements = Vec::new();
        loop {
            match self.next()? {
                Token::ArrayEnd => break,
                token => elements.push(self.value(token)?),
            }
        }
        self.depth_left += 1;
        Ok(Json::List(elements))
    }
}
