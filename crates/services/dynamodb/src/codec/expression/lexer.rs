//! Splits an expression into tokens.

/// A token and its offset in the expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Token<'a> {
    pub(super) kind: Kind,
    pub(super) text: &'a str,
    at: usize,
}

/// The type of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A name, a keyword or a function.
    Word,
    /// A `#name` placeholder.
    Name,
    /// A `:value` placeholder.
    Value,
    /// A list index.
    Number,
    /// An operator or punctuation.
    Sign,
    /// The end of the expression.
    End,
}

/// Returns the tokens, ending with [`Kind::End`], or the offset and text of an invalid token.
pub(super) fn tokenize(text: &str) -> Result<Vec<Token<'_>>, (usize, &str)> {
    let mut tokens = Vec::new();
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        if first.is_whitespace() {
            at += first.len_utf8();
            continue;
        }
        let (kind, length) = match first {
            '#' | ':' => {
                let kind = if first == '#' {
                    Kind::Name
                } else {
                    Kind::Value
                };
                (kind, 1 + matching_prefix_len(&text[at + 1..], is_word_char))
            }
            c if c.is_ascii_digit() => (
                Kind::Number,
                matching_prefix_len(&text[at..], |c| c.is_ascii_digit()),
            ),
            c if is_word_char(c) => (Kind::Word, matching_prefix_len(&text[at..], is_word_char)),
            '<' if text[at..].starts_with("<>") || text[at..].starts_with("<=") => (Kind::Sign, 2),
            '>' if text[at..].starts_with(">=") => (Kind::Sign, 2),
            '(' | ')' | '[' | ']' | ',' | '.' | '=' | '<' | '>' | '+' | '-' => (Kind::Sign, 1),
            other => return Err((at, &text[at..at + other.len_utf8()])),
        };
        let token = Token {
            kind,
            text: &text[at..at + length],
            at,
        };
        if matches!(kind, Kind::Name | Kind::Value) && length == 1 {
            return Err((at, token.text));
        }
        tokens.push(token);
        at += length;
    }
    tokens.push(Token {
        kind: Kind::End,
        text: "<EOF>",
        at,
    });
    Ok(tokens)
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn matching_prefix_len(text: &str, is_in: impl Fn(char) -> bool) -> usize {
    text.find(|c| !is_in(c)).unwrap_or(text.len())
}

impl Token<'_> {
    /// Whether the token is this keyword, ignoring case.
    pub(super) fn is_keyword(&self, keyword: &str) -> bool {
        self.kind == Kind::Word && self.text.eq_ignore_ascii_case(keyword)
    }

    /// Whether the token is this operator or punctuation.
    pub(super) fn is_sign(&self, sign: &str) -> bool {
        self.kind == Kind::Sign && self.text == sign
    }
}

/// The text around a token, as AWS quotes it in syntax errors.
pub(super) fn context_around<'a>(text: &'a str, tokens: &[Token<'_>], index: usize) -> &'a str {
    let from = tokens.get(index.saturating_sub(1)).map_or(0, |t| t.at);
    let to = tokens
        .get(index + 1)
        .or(tokens.last())
        .map_or(text.len(), |t| {
            if t.kind == Kind::End {
                text.len()
            } else {
                t.at + t.text.len()
            }
        });
    text.get(from..to).unwrap_or(text).trim_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expression_is_split_into_tokens() {
        let tokens = tokenize("#a.b[10]<>:v AND size(c)>=:w").unwrap();
        let texts: Vec<&str> = tokens.iter().map(|t| t.text).collect();
        assert_eq!(
            texts,
            [
                "#a", ".", "b", "[", "10", "]", "<>", ":v", "AND", "size", "(", "c", ")", ">=",
                ":w", "<EOF>"
            ]
        );
        assert!(tokens[8].is_keyword("and"));
        assert_eq!(
            context_around("a = = :v", &tokenize("a = = :v").unwrap(), 2),
            "= = :v"
        );
        for bad in ["a ! b", "# = :a", "a = :", "é"] {
            assert!(tokenize(bad).is_err(), "{bad}");
        }
    }
}
