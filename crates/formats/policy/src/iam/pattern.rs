//! Texts with wildcards and variables: actions, resources, and what conditions compare with.
//!
//! `*` matches any characters or none; `?` matches any one. `${key}` is the key's value in the request, or the default
//! that follows a comma in quotes, as in `${key, 'default'}`; `${*}`, `${?}` and `${$}` are the characters themselves.
//! Variables exist from version 2012-10-17 on. Wildcards in a variable's value have no meaning. Source: "IAM policy
//! elements: Variables and tags".

use std::borrow::Cow;

use super::request::Context;

/// A pattern with optional wildcards and variables.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pattern {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq)]
enum Piece {
    Token(Token),
    Variable {
        /// The variable's key in lower case.
        key: String,
        default: Option<String>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Token {
    /// A character of the pattern.
    Written(char),
    /// A character of a variable's value, or one that is written as in `${*}`.
    Plain(char),
    Any,
    One,
}

/// Which special characters a pattern can have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Syntax {
    pub(super) wildcards: bool,
    pub(super) variables: bool,
}

impl Pattern {
    /// Parses a pattern.
    pub(super) fn parse(text: &str, syntax: Syntax) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some(found) = rest.chars().next() {
            if syntax.variables
                && let Some(inside) = rest.strip_prefix("${")
            {
                let Some((variable, after)) = inside.split_once('}') else {
                    return Err(format!(
                        "a policy variable in \"{text}\" has no closing brace"
                    ));
                };
                pieces.push(piece(variable, text)?);
                rest = after;
                continue;
            }
            rest = &rest[found.len_utf8()..];
            pieces.push(Piece::Token(match found {
                '*' if syntax.wildcards => Token::Any,
                '?' if syntax.wildcards => Token::One,
                _ => Token::Written(found),
            }));
        }
        Ok(Self { pieces })
    }

    /// Substitutes the variables. Returns `None` if the request lacks one.
    fn filled(&self, context: &Context) -> Option<Vec<Token>> {
        let mut tokens = Vec::with_capacity(self.pieces.len());
        for piece in &self.pieces {
            match piece {
                Piece::Token(token) => tokens.push(*token),
                Piece::Variable { key, default } => {
                    let value = context.single(key).or(default.as_deref())?;
                    tokens.extend(value.chars().map(Token::Plain));
                }
            }
        }
        Some(tokens)
    }

    /// The text before the first wildcard or variable; `None` if it has neither.
    pub(super) fn prefix_before_wildcard(&self) -> Option<String> {
        let mut prefix = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Token(Token::Written(character) | Token::Plain(character)) => {
                    prefix.push(*character)
                }
                _ => return Some(prefix),
            }
        }
        None
    }

    /// An upper bound of its length with the variables filled in.
    pub(super) fn filled_len(&self, context: &Context) -> usize {
        let lengths = self.pieces.iter().map(|piece| match piece {
            Piece::Token(_) => 0,
            Piece::Variable { key, default } => context
                .single(key)
                .or(default.as_deref())
                .map_or(0, str::len),
        });
        lengths.fold(self.pieces.len() + 1, usize::saturating_add)
    }

    /// The keys of its variables, in lower case: what it matches depends on them.
    pub(super) fn variables(&self) -> impl Iterator<Item = &str> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Variable { key, .. } => Some(key.as_str()),
            Piece::Token(_) => None,
        })
    }

    /// Whether the request has a value for each variable.
    pub(super) fn is_filled(&self, context: &Context) -> bool {
        self.filled(context).is_some()
    }

    pub(super) fn matches(&self, text: &str, context: &Context) -> bool {
        self.filled(context).is_some_and(|tokens| {
            glob(&tokens, &compared(&tokens, text), |this, that| this == that)
        })
    }

    pub(super) fn matches_ignoring_case(&self, text: &str, context: &Context) -> bool {
        self.filled(context)
            .is_some_and(|tokens| glob(&tokens, &compared(&tokens, text), same_letter))
    }

    /// Matches an ARN part by part, of which it has six: a wildcard does not match the colon between two parts.
    pub(super) fn matches_arn(&self, text: &str, context: &Context) -> bool {
        self.filled(context).is_some_and(|tokens| {
            let patterns = arn_parts(&tokens);
            let text = compared(&tokens, text);
            let parts: Vec<&str> = text.splitn(ARN_PARTS, ':').collect();
            patterns.len() == ARN_PARTS && parts_match(&patterns, &parts)
        })
    }

    /// Matches the ARN of a resource: `?` and `*` do not match colons, except that a `*` at the end of a part does.
    /// Colons in a variable's value match nothing. Source: "IAM JSON policy elements: Resource".
    pub(super) fn matches_resource(&self, text: &str, context: &Context) -> bool {
        self.filled(context)
            .is_some_and(|tokens| resource_matches(&tokens, &compared(&tokens, text)))
    }
}

/// The text to compare with a pattern. If the pattern begins with `arn:aws:`, an ARN of another partition, such as
/// `aws-cn`, is compared as one of `aws`.
///
/// Many policies are written with `aws` for every region. They can mean no other resource: regions of other partitions
/// do not exist in `aws`. A remote endpoint does have the same regions, so its resources require their own ARNs.
fn compared<'t>(tokens: &[Token], text: &'t str) -> Cow<'t, str> {
    const PLAIN: &str = "arn:aws:";
    let of_another = text
        .strip_prefix("arn:aws-")
        .filter(|rest| !rest.starts_with("remote-"));
    let Some((_, rest)) = of_another.and_then(|rest| rest.split_once(':')) else {
        return text.into();
    };
    let beginning = tokens.iter().copied().take(PLAIN.len());
    if beginning.eq(PLAIN.chars().map(Token::Written)) {
        format!("{PLAIN}{rest}").into()
    } else {
        text.into()
    }
}

/// Parts of an ARN; the last may have colons.
const ARN_PARTS: usize = 6;

fn arn_parts(tokens: &[Token]) -> Vec<&[Token]> {
    tokens
        .splitn(ARN_PARTS, |token| *token == Token::Written(':'))
        .collect()
}

fn parts_match(patterns: &[&[Token]], parts: &[&str]) -> bool {
    patterns.len() == parts.len()
        && patterns
            .iter()
            .zip(parts)
            .all(|(pattern, part)| glob(pattern, part, |this, that| this == that))
}

/// Tracks every pattern position that is reachable at each character of the text. The cost is the product of the two
/// lengths.
fn resource_matches(tokens: &[Token], text: &str) -> bool {
    let mut reached = vec![false; tokens.len() + 1];
    reached[0] = true;
    skip_stars(tokens, &mut reached);
    for found in text.chars() {
        let mut next = vec![false; reached.len()];
        for (index, token) in tokens.iter().enumerate() {
            if !reached[index] {
                continue;
            }
            match token {
                Token::Any => {
                    let behind = tokens.get(index + 1);
                    let ends_a_part = matches!(behind, None | Some(Token::Written(':')));
                    next[index] |= found != ':' || ends_a_part;
                }
                Token::One => next[index + 1] |= found != ':',
                Token::Written(this) => next[index + 1] |= *this == found,
                Token::Plain(this) => next[index + 1] |= *this == found && found != ':',
            }
        }
        skip_stars(tokens, &mut next);
        reached = next;
    }
    reached.last() == Some(&true)
}

/// Lets each `*` that is reached match nothing.
fn skip_stars(tokens: &[Token], reached: &mut [bool]) {
    for (index, token) in tokens.iter().enumerate() {
        if *token == Token::Any && reached[index] {
            reached[index + 1] = true;
        }
    }
}

fn same_letter(this: char, that: char) -> bool {
    this == that || this.to_lowercase().eq(that.to_lowercase())
}

fn piece(variable: &str, text: &str) -> Result<Piece, String> {
    let mut characters = variable.chars();
    if let (Some(found @ ('*' | '?' | '$')), None) = (characters.next(), characters.next()) {
        return Ok(Piece::Token(Token::Plain(found)));
    }
    let (key, default) = match variable.split_once(',') {
        None => (variable, None),
        Some((key, default)) => {
            let quoted = default
                .trim()
                .strip_prefix('\'')
                .and_then(|rest| rest.strip_suffix('\''));
            let Some(default) = quoted else {
                return Err(format!(
                    "the default value of a policy variable in \"{text}\" must be in single quotes"
                ));
            };
            (key, Some(default.to_owned()))
        }
    };
    let key = key.trim().to_lowercase();
    if key.is_empty() {
        return Err(format!("a policy variable in \"{text}\" has no name"));
    }
    Ok(Piece::Variable { key, default })
}

/// Whether a pattern matches the whole text. It backtracks only to the last `*`, so the cost is at most the product of
/// the two lengths.
fn glob(pattern: &[Token], text: &str, same: impl Fn(char, char) -> bool) -> bool {
    let mut tokens = pattern;
    let mut rest = text.chars();
    // The tokens after the last star, and the text position from which that star can consume one more character.
    let mut star: Option<(&[Token], std::str::Chars<'_>)> = None;
    loop {
        let after = rest.as_str().chars().next();
        let fits = match (tokens.first(), after) {
            (Some(Token::Any), _) => {
                tokens = &tokens[1..];
                star = Some((tokens, rest.clone()));
                continue;
            }
            (None, None) => return true,
            (Some(Token::One), Some(_)) => true,
            (Some(Token::Written(this) | Token::Plain(this)), Some(that)) => same(*this, that),
            _ => false,
        };
        if fits {
            tokens = &tokens[1..];
            rest.next();
            continue;
        }
        let Some((behind, from)) = &mut star else {
            return false;
        };
        if from.next().is_none() {
            return false;
        }
        tokens = behind;
        rest = from.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: Syntax = Syntax {
        wildcards: true,
        variables: true,
    };

    fn pattern(text: &str) -> Pattern {
        Pattern::parse(text, BOTH).unwrap_or(Pattern { pieces: Vec::new() })
    }

    #[test]
    fn star_and_question_mark_match_as_wildcards() {
        let cases = [
            ("", "", true),
            ("*", "", true),
            ("a*", "abc", true),
            ("a*c", "abcbc", true),
            ("a*c", "abcb", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("?", "é", true),
            ("**a**", "xa", true),
            ("a", "A", false),
            ("", "x", false),
        ];
        for (text, value, expected) in cases {
            assert_eq!(
                pattern(text).matches(value, &Context::new()),
                expected,
                "{text} {value}"
            );
        }
        assert!(pattern("sQs:Send*").matches_ignoring_case("SQS:sendMessage", &Context::new()));
        let costly = "a*".repeat(200);
        let text = "a".repeat(10_000);
        assert!(pattern(&costly).matches(&text, &Context::new()));
        assert!(!pattern(&(costly + "b")).matches(&text, &Context::new()));
    }

    #[test]
    fn variables_are_substituted_from_context() {
        let mut context = Context::new();
        context.insert("aws:UserName", "ann*");
        context.insert("many", "1");
        context.insert("many", "2");
        let cases = [
            ("home/${aws:username}", "home/ann*", true),
            ("home/${aws:username}", "home/anna", false),
            ("${unknown}", "", false),
            ("${unknown, 'team'}/x", "team/x", true),
            ("${many}", "1", false),
            ("${*}${?}${$}", "*?$", true),
            ("${*}", "x", false),
            ("$x{y}", "$x{y}", true),
        ];
        for (text, value, expected) in cases {
            assert_eq!(
                pattern(text).matches(value, &context),
                expected,
                "{text} {value}"
            );
        }
        for wrong in ["${", "${aws:username", "${}", "${a, b}", "${,'x'}"] {
            assert!(Pattern::parse(wrong, BOTH).is_err(), "{wrong}");
        }
        let plain = Syntax {
            wildcards: false,
            variables: false,
        };
        let literal =
            Pattern::parse("${a}*", plain).map(|pattern| pattern.matches("${a}*", &context));
        assert_eq!(literal, Ok(true));
    }

    #[test]
    fn aws_partition_in_pattern_matches_other_partitions() {
        let arn = "arn:aws-cn:sns:cn-north-1:123456789012:orders";
        for (text, expected) in [
            ("arn:aws-cn:sns:cn-north-1:123456789012:orders", true),
            ("arn:aws:sns:cn-north-1:123456789012:orders", true),
            ("arn:aws:sns:cn-*:*:ord*", true),
            ("arn:*:sns:cn-north-1:123456789012:orders", true),
            ("arn:aws-us-gov:sns:cn-north-1:123456789012:orders", false),
            ("arn:aws:sqs:cn-north-1:123456789012:orders", false),
        ] {
            let (pattern, context) = (pattern(text), Context::new());
            assert_eq!(pattern.matches(arn, &context), expected, "{text}");
            assert_eq!(pattern.matches_arn(arn, &context), expected, "{text}");
            assert_eq!(pattern.matches_resource(arn, &context), expected, "{text}");
        }
        let of_china = pattern("arn:aws-cn:sns:cn-north-1:123456789012:orders");
        assert!(!of_china.matches(
            "arn:aws:sns:cn-north-1:123456789012:orders",
            &Context::new()
        ));
    }

    #[test]
    fn arns_are_matched_field_by_field() {
        let arn = "arn:aws:sqs:eu-west-1:123456789012:orders";
        let cases = [
            ("arn:aws:sqs:eu-west-1:123456789012:orders", true, true),
            ("arn:aws:sqs:*:*:orders", true, true),
            ("arn:*:orders", false, true),
            ("arn:aws:sqs:*:orders", false, true),
            ("arn:aws:sqs:e*:orders", false, true),
            ("arn:aws:sqs:e*2:orders", false, false),
            ("arn:aws:sqs:eu-west-1?123456789012:orders", false, false),
            ("arn:aws:sqs:e*1:*2:*", true, true),
            ("arn:aws:sqs:*", false, true),
            ("*", false, true),
            ("arn:aws:sqs:eu-west-1:123456789012:o?ders", true, true),
            ("arn:aws:sqs:eu-west-1:123456789012:", false, false),
            ("arn:aws:sns:*", false, false),
        ];
        for (text, as_arn, as_resource) in cases {
            let pattern = pattern(text);
            assert_eq!(pattern.matches_arn(arn, &Context::new()), as_arn, "{text}");
            assert_eq!(
                pattern.matches_resource(arn, &Context::new()),
                as_resource,
                "{text}"
            );
        }
        let costly = "a*".repeat(5_000);
        assert!(!pattern(&(costly + "b")).matches_resource(&"a".repeat(200), &Context::new()));
        // Colons in a variable's value do not separate parts.
        let mut context = Context::new();
        context.insert("q", "123456789012:orders");
        assert!(!pattern("arn:aws:sqs:eu-west-1:${q}").matches_resource(arn, &context));
        assert!(pattern("arn:aws:sqs:*:*:a:b").matches_arn("arn:aws:sqs:r:1:a:b", &context));
    }
}
