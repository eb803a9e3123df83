//! Parses a text into a syntax tree: for each key of an object all values that the file assigns to it, in order.
//! Substitutions are not looked up here.

use std::collections::BTreeMap;

use super::{Problem, problem};

/// The deepest nesting of objects and lists. The parser recurses for each.
const DEPTH_MAX: usize = 32;
/// Characters that an unquoted string can't have.
const FORBIDDEN: &str = "$\"{}[]:=,+#`^?!@*&\\";

/// For each key the values that are assigned to it, in order: a later object is merged into an earlier one, anything
/// else replaces it.
pub(super) type Object = BTreeMap<String, Vec<Layer>>;

/// One assignment to a key.
#[derive(Debug)]
pub(super) struct Layer {
    /// Unique in the file.
    pub(super) number: usize,
    pub(super) line: usize,
    pub(super) raw: Raw,
}

#[derive(Debug)]
pub(super) enum Raw {
    Object(Object),
    /// Values side by side, which are concatenated.
    Pieces(Vec<Piece>),
}

#[derive(Debug)]
pub(super) enum Piece {
    Text {
        text: String,
        is_quoted: bool,
    },
    /// White space between two pieces.
    Blank(String),
    Substitution(Substitution),
    List(Vec<Vec<Layer>>),
    Object(Vec<Layer>),
}

#[derive(Debug)]
pub(super) struct Substitution {
    pub(super) line: usize,
    pub(super) path: Vec<String>,
    pub(super) is_optional: bool,
}

pub(super) struct Written {
    pub(super) root: Object,
    pub(super) includes: Vec<(usize, String)>,
}

struct Parser<'a> {
    rest: &'a str,
    line: usize,
    layers: usize,
    depth: usize,
    /// The keys of the objects around the current position.
    path: Vec<String>,
    includes: Vec<(usize, String)>,
}

/// Reads a whole text.
pub(super) fn parse(text: &str) -> Result<Written, Problem> {
    let mut parser = Parser {
        rest: text,
        line: 1,
        layers: 0,
        depth: 0,
        path: Vec::new(),
        includes: Vec::new(),
    };
    parser.skip_lines();
    let mut root = Object::new();
    match parser.peek() {
        Some('[') => {
            return problem(
                parser.line,
                "the top level of the configuration must be an object, not a list",
            );
        }
        Some('{') => {
            parser.take();
            parser.members(&mut root, Some(parser.line))?;
            parser.skip_lines();
            if let Some(c) = parser.peek() {
                return problem(
                    parser.line,
                    format!("unexpected `{c}` after the file's closing brace"),
                );
            }
        }
        _ => parser.members(&mut root, None)?,
    }
    Ok(Written {
        root,
        includes: parser.includes,
    })
}

fn is_blank(c: char) -> bool {
    c != '\n' && (c.is_whitespace() || matches!(c, '\u{feff}' | '\u{1c}'..='\u{1f}'))
}

/// The message for a key that is not followed by a value.
fn no_value(of: &str, key: &str, found: Option<char>) -> String {
    let before = match found {
        None => "the end of the file".to_owned(),
        Some('\n' | '#' | '/') => "the end of the line".to_owned(),
        Some(c) => c.to_string(),
    };
    format!(
        "{of} {:?} is followed by {before}; expected a value",
        key.trim()
    )
}

impl Parser<'_> {
    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn take(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        self.line += usize::from(c == '\n');
        Some(c)
    }

    /// Takes these characters if they come next.
    fn take_if(&mut self, text: &str) -> bool {
        let comes = self.rest.starts_with(text);
        if comes {
            // The matched text never contains a newline.
            self.rest = &self.rest[text.len()..];
        }
        comes
    }

    fn take_while(&mut self, predicate: impl Fn(char) -> bool) -> String {
        let end = self.rest.find(|c| !predicate(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken.to_owned()
    }

    fn is_comment(&self) -> bool {
        self.rest.starts_with('#') || self.rest.starts_with("//")
    }

    /// Skips white space, ends of lines and comments.
    fn skip_lines(&mut self) {
        loop {
            self.take_while(|c| c == '\n' || is_blank(c));
            if !self.is_comment() {
                return;
            }
            self.take_while(|c| c != '\n');
        }
    }

    /// Parses the members of an object: up to its closing brace if `opened` has the line of the opening one, else up to
    /// the end of the file.
    fn members(&mut self, object: &mut Object, opened: Option<usize>) -> Result<(), Problem> {
        self.deeper()?;
        loop {
            self.skip_lines();
            match (self.peek(), opened) {
                (None, None) => break,
                (None, Some(line)) => {
                    return problem(line, "the `{` on this line is never closed");
                }
                (Some('}'), Some(_)) => {
                    self.take();
                    break;
                }
                (Some('}'), None) => {
                    return problem(self.line, "unexpected `}` without a matching opening brace");
                }
                (Some(','), _) => return problem(self.line, "unexpected comma"),
                _ if self.include()? => {}
                _ => self.member(object)?,
            }
            self.skip_lines();
            if self.peek() == Some(',') {
                self.take();
            }
        }
        self.depth -= 1;
        Ok(())
    }

    fn deeper(&mut self) -> Result<(), Problem> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return problem(
                self.line,
                format!("objects and lists are nested more than {DEPTH_MAX} levels deep"),
            );
        }
        Ok(())
    }

    /// Parses an `include`, if there is one: the word before a quoted string, or before `file(`, `url(`, `classpath(`
    /// or `required(`.
    fn include(&mut self) -> Result<bool, Problem> {
        let Some(behind) = self.rest.strip_prefix("include") else {
            return Ok(false);
        };
        let what = behind.trim_start_matches(is_blank);
        let ways = ["\"", "file(", "url(", "classpath(", "required("];
        if what.len() == behind.len() || !ways.iter().any(|way| what.starts_with(way)) {
            return Ok(false);
        }
        let line = self.line;
        let said = self.take_while(|c| !matches!(c, '\n' | ',' | '}' | '#'));
        let what = said.trim_start_matches("include");
        let what = what.split(" //").next().unwrap_or_default().trim();
        self.includes.push((line, what.to_owned()));
        Ok(true)
    }

    /// Parses a key and its value.
    fn member(&mut self, object: &mut Object) -> Result<(), Problem> {
        let line = self.line;
        let keys = self.path_to("the key", |rest| {
            rest.starts_with([':', '=', '{']) || rest.starts_with("+=")
        })?;
        let depth = self.path.len();
        self.path.extend(keys.iter().cloned());
        if self.path.len() > DEPTH_MAX {
            return problem(
                line,
                format!("keys are nested more than {DEPTH_MAX} levels deep"),
            );
        }
        let is_added = self.take_if("+=");
        if !is_added && self.peek() != Some('{') {
            self.take();
        }
        self.skip_lines();
        let mut layers = self.value()?;
        if is_added {
            let before = Piece::Substitution(Substitution {
                line,
                path: self.path.clone(),
                is_optional: true,
            });
            let added = Raw::Pieces(vec![before, Piece::List(vec![layers])]);
            layers = vec![self.layer(line, added)];
        }
        self.path.truncate(depth);
        self.put(object, &keys, line, layers);
        Ok(())
    }

    /// Adds an assignment to an object. `a.b = 1` becomes `a { b = 1 }`.
    fn put(&mut self, object: &mut Object, keys: &[String], line: usize, layers: Vec<Layer>) {
        let Some((key, below)) = keys.split_first() else {
            return;
        };
        let layers = if below.is_empty() {
            layers
        } else {
            let mut inner = Object::new();
            self.put(&mut inner, below, line, layers);
            vec![self.layer(line, Raw::Object(inner))]
        };
        object.entry(key.clone()).or_default().extend(layers);
    }

    fn layer(&mut self, line: usize, raw: Raw) -> Layer {
        self.layers += 1;
        Layer {
            number: self.layers,
            line,
            raw,
        }
    }

    /// Parses keys with dots between them, up to where `ends` is true.
    fn path_to(&mut self, of: &str, ends: impl Fn(&str) -> bool) -> Result<Vec<String>, Problem> {
        let line = self.line;
        let mut keys = Vec::new();
        let mut key = String::new();
        // The end of the last quoted part of the key: white space up to there is kept.
        let mut quoted = None;
        loop {
            let is_over = ends(self.rest);
            match self.peek() {
                found if is_over || found == Some('.') => {
                    let quoted_len = quoted.take().unwrap_or(0);
                    let end = key[quoted_len..].trim_end_matches(is_blank).len();
                    key.truncate(quoted_len + end);
                    if key.is_empty() {
                        return problem(
                            line,
                            format!("{of} has an empty name before or after a dot"),
                        );
                    }
                    keys.push(std::mem::take(&mut key));
                    if is_over {
                        return Ok(keys);
                    }
                    self.take();
                }
                Some('"') => {
                    key.push_str(&self.quoted()?);
                    quoted = Some(key.len());
                }
                Some(c) if is_blank(c) && key.is_empty() => drop(self.take()),
                Some(c) if !FORBIDDEN.contains(c) && c != '\n' && !self.is_comment() => {
                    key.push(c);
                    self.take();
                }
                found => {
                    keys.push(key);
                    return problem(line, no_value(of, &keys.join("."), found));
                }
            }
        }
    }

    /// Parses a value: the pieces up to the end of the line, a comma or a closing bracket.
    fn value(&mut self) -> Result<Vec<Layer>, Problem> {
        let begin = self.line;
        let mut pieces = Vec::new();
        loop {
            let blank = self.take_while(is_blank);
            if self.peek().is_none_or(|c| "\n,}]".contains(c)) || self.is_comment() {
                break;
            }
            if !blank.is_empty() && !pieces.is_empty() {
                pieces.push(Piece::Blank(blank));
            }
            pieces.push(self.piece()?);
        }
        if pieces.is_empty() {
            let key = self.path.last().map_or("", String::as_str);
            return problem(begin, format!("{key} has no value"));
        }
        let is_object = |piece: &Piece| matches!(piece, Piece::Object(_) | Piece::Blank(_));
        if pieces.iter().all(is_object) {
            let objects = pieces.into_iter().filter_map(|piece| match piece {
                Piece::Object(layers) => Some(layers),
                _ => None,
            });
            return Ok(objects.flatten().collect());
        }
        Ok(vec![self.layer(begin, Raw::Pieces(pieces))])
    }

    fn piece(&mut self) -> Result<Piece, Problem> {
        let line = self.line;
        if self.take_if("{") {
            let mut object = Object::new();
            self.members(&mut object, Some(line))?;
            return Ok(Piece::Object(vec![self.layer(line, Raw::Object(object))]));
        }
        if self.take_if("[") {
            return self.list(line);
        }
        if self.rest.starts_with('"') {
            let text = self.quoted()?;
            return Ok(Piece::Text {
                text,
                is_quoted: true,
            });
        }
        if self.take_if("${") {
            let is_optional = self.take_if("?");
            let path = self.path_to("the substitution", |rest| rest.starts_with('}'))?;
            self.take();
            return Ok(Piece::Substitution(Substitution {
                line,
                path,
                is_optional,
            }));
        }
        let mut text = String::new();
        while let Some(c) = self.peek() {
            if c == '\n' || is_blank(c) || FORBIDDEN.contains(c) || self.is_comment() {
                break;
            }
            text.push(c);
            self.take();
        }
        if text.is_empty() {
            let found = self.peek().unwrap_or_default();
            let why = if matches!(found, '=' | ':' | '{') {
                format!(
                    "unexpected `{found}` in a value; check for a missing comma or line break \
                     before the key"
                )
            } else {
                format!("a value that contains `{found}` must be in quotes")
            };
            return problem(line, why);
        }
        Ok(Piece::Text {
            text,
            is_quoted: false,
        })
    }

    fn list(&mut self, opened: usize) -> Result<Piece, Problem> {
        self.deeper()?;
        let mut items = Vec::new();
        loop {
            self.skip_lines();
            match self.peek() {
                None => return problem(opened, "the `[` on this line is never closed"),
                Some(']') => {
                    self.take();
                    break;
                }
                Some(',') => return problem(self.line, "unexpected comma"),
                _ => items.push(self.value()?),
            }
            self.skip_lines();
            match self.peek() {
                Some(',') => drop(self.take()),
                Some('}') => {
                    return problem(self.line, "expected `]` to close the list, found `}`");
                }
                _ => {}
            }
        }
        self.depth -= 1;
        Ok(Piece::List(items))
    }

    /// Parses a string in quotes, or in triple quotes, in which nothing is escaped.
    fn quoted(&mut self) -> Result<String, Problem> {
        let line = self.line;
        if self.take_if("\"\"\"") {
            let Some(end) = self.rest.find("\"\"\"") else {
                return problem(
                    line,
                    "unterminated multi-line string: missing closing \"\"\"",
                );
            };
            // More than three quotes: the first ones belong to the string.
            let more = self.rest[end..].bytes().take_while(|b| *b == b'"').count() - 3;
            let text = self.rest[..end + more].to_owned();
            self.line += text.matches('\n').count();
            self.rest = &self.rest[text.len() + 3..];
            return Ok(text);
        }
        self.take();
        let mut text = String::new();
        loop {
            match self.take() {
                Some('"') => return Ok(text),
                Some('\\') => text.push(self.escaped(line)?),
                None | Some('\n') => {
                    return problem(line, "unterminated string: missing closing \" on this line");
                }
                Some(c) => text.push(c),
            }
        }
    }

    fn escaped(&mut self, line: usize) -> Result<char, Problem> {
        Ok(match self.take() {
            Some(c @ ('"' | '\\' | '/')) => c,
            Some('b') => '\u{8}',
            Some('f') => '\u{c}',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('u') => {
                let high = self.unit(line)?;
                let units = if (0xd800..0xdc00).contains(&high) && self.take_if("\\u") {
                    vec![high, self.unit(line)?]
                } else {
                    vec![high]
                };
                match char::decode_utf16(units).next() {
                    Some(Ok(c)) => c,
                    _ => return problem(line, "invalid \\u escape: unpaired UTF-16 surrogate"),
                }
            }
            _ => {
                return problem(
                    line,
                    "invalid escape sequence in a string; write \\\\ for a literal backslash",
                );
            }
        })
    }

    /// Parses the four hexadecimal digits after `\u`.
    fn unit(&mut self, line: usize) -> Result<u16, Problem> {
        let digits = self
            .rest
            .get(..4)
            .filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let Some(unit) = unit else {
            return problem(line, "\\u must be followed by four hexadecimal digits");
        };
        self.rest = &self.rest[4..];
        Ok(unit)
    }
}
