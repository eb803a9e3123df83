//! A minimal SQL tokenizer with byte offsets, sufficient to find table names.

/// The kind of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A keyword or a name.
    Word,
    /// A name in backticks.
    Quoted,
    /// A string or a number.
    Literal,
    /// One character of another kind.
    Symbol,
}

/// A token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Token<'a> {
    pub(crate) kind: Kind,
    /// As it is written.
    pub(crate) text: &'a str,
    /// Its first byte in the text.
    pub(crate) at: usize,
}

impl Token<'_> {
    /// Whether it is this keyword.
    pub(crate) fn is(&self, word: &str) -> bool {
        self.kind == Kind::Word && self.text.eq_ignore_ascii_case(word)
    }

    /// Whether it is this character.
    pub(crate) fn is_symbol(&self, symbol: char) -> bool {
        self.kind == Kind::Symbol && self.text.starts_with(symbol)
    }

    /// The value of a string literal.
    pub(crate) fn string(&self) -> Option<String> {
        Some(
            self.text
                .strip_prefix('\'')?
                .strip_suffix('\'')?
                .replace("''", "'"),
        )
    }

    /// The offset after the token.
    pub(crate) const fn end(&self) -> usize {
        self.at + self.text.len()
    }
}

/// Splits a text into tokens, skipping whitespace and comments.
pub(crate) fn tokens(sql: &str) -> Vec<Token<'_>> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(first) = sql[at..].chars().next() {
        let rest = &sql[at..];
        let up_to = |end: Option<usize>| end.unwrap_or(rest.len());
        let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
        let (length, kind) = match first {
            _ if first.is_whitespace() => (first.len_utf8(), None),
            _ if rest.starts_with("--") => (up_to(rest.find('\n')), None),
            _ if rest.starts_with("/*") => (up_to(rest[2..].find("*/").map(|end| end + 4)), None),
            '\'' => (quoted(rest, first), Some(Kind::Literal)),
            '`' => (quoted(rest, first), Some(Kind::Quoted)),
            _ if first.is_ascii_digit() => {
                let end = rest.find(|c: char| !c.is_ascii_alphanumeric());
                (up_to(end), Some(Kind::Literal))
            }
            _ if is_word(first) => (up_to(rest.find(|c| !is_word(c))), Some(Kind::Word)),
            _ => (first.len_utf8(), Some(Kind::Symbol)),
        };
        if let Some(kind) = kind {
            let text = &rest[..length];
            found.push(Token { kind, text, at });
        }
        at += length;
    }
    found
}

/// The length of a quoted text. A doubled quote does not end it.
fn quoted(text: &str, quote: char) -> usize {
    let mut at = 1;
    while let Some(end) = text[at..].find(quote) {
        at += end + 1;
        if !text[at..].starts_with(quote) {
            return at;
        }
        at += 1;
    }
    text.len()
}

/// Quotes an identifier.
pub(crate) fn quote(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes a string literal.
pub(crate) fn text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Unquotes an identifier.
pub(crate) fn unquote(name: &str) -> String {
    let inner = name.strip_prefix('`').unwrap_or(name);
    inner.strip_suffix('`').unwrap_or(inner).replace("``", "`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whitespace_and_comments_are_skipped() {
        let sql = "SELECT a.b, 'it''s; --' /* x */ FROM `a``b` -- end\n WHERE é > 1.5";
        let texts: Vec<&str> = tokens(sql).iter().map(|token| token.text).collect();
        let expected = "SELECT|a|.|b|,|'it''s; --'|FROM|`a``b`|WHERE|é|>|1|.|5";
        assert_eq!(texts.join("|"), expected);
        assert_eq!(unquote("`a``b`"), "a`b");
    }

    #[test]
    fn unclosed_token_ends_with_input() {
        for open in ["'a", "`a", "/* a", "'", "`", "'a''"] {
            assert!(tokens(open).len() <= 1, "{open}");
        }
    }
}
