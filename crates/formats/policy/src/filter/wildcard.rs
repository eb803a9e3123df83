//! Patterns in which `*` stands for any characters or none.
//!
//! `\*` and `\\` are literal characters. Source: "Wildcard matching" in the SNS and EventBridge guides. The syntax
//! comes from EventBridge.

/// The work of starting the search for a piece.
const PIECE_COST: usize = 16;

/// A pattern, cut at its wildcards.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Wildcard {
    /// The literal text between wildcards. There is at least one piece.
    pieces: Box<[Box<str>]>,
}

impl Wildcard {
    /// Parses a pattern. Errors are worded as in AWS's rules library, whose positions count the quote before the
    /// pattern.
    pub(super) fn parse(pattern: &str) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut piece = String::new();
        let mut rest = pattern.char_indices().peekable();
        while let Some((index, found)) = rest.next() {
            match found {
                '*' => {
                    if rest.next_if(|(_, next)| *next == '*').is_some() {
                        return Err(format!(
                            "Consecutive wildcard characters at pos {}",
                            index + 1
                        ));
                    }
                    pieces.push(std::mem::take(&mut piece).into());
                }
                '\\' => match rest.next_if(|(_, next)| matches!(next, '*' | '\\')) {
                    Some((_, escaped)) => piece.push(escaped),
                    None => return Err(format!("Invalid escape character at pos {}", index + 1)),
                },
                _ => piece.push(found),
            }
        }
        pieces.push(piece.into());
        Ok(Self {
            pieces: pieces.into(),
        })
    }

    /// How many wildcards it has.
    pub(super) fn stars(&self) -> usize {
        self.pieces.len() - 1
    }

    /// The text before the first wildcard, with which every match begins.
    pub(super) fn literal_prefix(&self) -> &str {
        self.pieces.first().map_or("", |piece| piece)
    }

    /// The work of [`Self::matches`].
    pub(super) fn cost(&self, text: &str) -> usize {
        PIECE_COST * self.pieces.len() + text.len()
    }

    /// Whether it matches the whole text. It costs about the length of the text for each piece.
    pub(super) fn matches(&self, text: &str) -> bool {
        let [first, middle @ .., last] = &*self.pieces else {
            return text == self.literal_prefix();
        };
        let Some(mut rest) = text
            .strip_prefix(&**first)
            .and_then(|rest| rest.strip_suffix(&**last))
        else {
            return false;
        };
        // Matching each piece at its first occurrence leaves the most text for the later pieces.
        for piece in middle {
            let Some(index) = rest.find(&**piece) else {
                return false;
            };
            rest = &rest[index + piece.len()..];
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn star_matches_any_substring() {
        let cases = [
            ("*ball", "football", true),
            ("*ball", "ball", true),
            ("*ball", "balls", false),
            ("order-*", "order-", true),
            ("order-*", "orders", false),
            ("a*b*a", "aba", true),
            ("a*b*a", "aa", false),
            ("a*a", "a", false),
            ("*/src/*.js", "x/src/y/z.js", true),
            ("*/src/*.js", "src/y.js", false),
            ("*", "", true),
            ("", "", true),
            ("", "x", false),
            ("plain", "plain", true),
            (r"a\*b", "a*b", true),
            (r"a\*b", "axb", false),
            (r"a\\*", r"a\x", true),
            ("é*é", "éxé", true),
        ];
        for (pattern, text, expected) in cases {
            let matches = Wildcard::parse(pattern).map(|wildcard| wildcard.matches(text));
            assert_eq!(matches, Ok(expected), "{pattern} {text}");
        }
    }

    #[test]
    fn invalid_wildcard_patterns_are_rejected() {
        let error_of = |pattern| Wildcard::parse(pattern).err();
        assert_eq!(
            error_of("a**"),
            Some("Consecutive wildcard characters at pos 2".to_owned())
        );
        assert_eq!(
            error_of(r"\a"),
            Some("Invalid escape character at pos 1".to_owned())
        );
        assert_eq!(
            error_of("x\\"),
            Some("Invalid escape character at pos 2".to_owned())
        );
        assert_eq!(
            error_of(r"\***"),
            Some("Consecutive wildcard characters at pos 3".to_owned())
        );
    }
}
