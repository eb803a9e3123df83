//! Parses metric math expressions.
//!
//! Source: "Metric math syntax and functions" in CloudWatch's user guide. Operator chains are flat, so [`DEPTH_MAX`] bounds recursion.

use thiserror::Error;

/// Maximum length of an expression, in characters.
const EXPRESSION_CHARS_MAX: usize = 2_048;
/// The nesting limit for parentheses, calls and signs.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Expression {
    Number(f64),
    /// A reference to another query.
    Id(String),
    Text(String),
    FillMode(FillMode),
    List(Vec<Expression>),
    Negative(Box<Expression>),
    /// Left-associative operators of equal precedence.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    Call(Function, Vec<Expression>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FillMode {
    Repeat,
    Linear,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    LessOrEqual,
    GreaterOrEqual,
    Less,
    Greater,
    Plus,
    Minus,
    Multiply,
    Divide,
    Power,
}

/// Operators from lowest to highest precedence. `<=` must be tried before `<`.
const PRECEDENCE: [&[(&str, Operator)]; 5] = [
    &[("OR", Operator::Or), ("||", Operator::Or)],
    &[("AND", Operator::And), ("&&", Operator::And)],
    &[
        ("==", Operator::Equal),
        ("!=", Operator::NotEqual),
        ("<=", Operator::LessOrEqual),
        (">=", Operator::GreaterOrEqual),
        ("<", Operator::Less),
        (">", Operator::Greater),
    ],
    &[("+", Operator::Plus), ("-", Operator::Minus)],
    &[("*", Operator::Multiply), ("/", Operator::Divide)],
];

/// Declares each function with its minimum and maximum number of arguments.
macro_rules! functions {
    ($($name:ident = $text:literal ($least:literal $most:literal),)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Function { $($name,)* }

        impl Function {
            fn from_name(name: &str) -> Option<(Self, usize, usize)> {
                match name { $($text => Some((Self::$name, $least, $most)),)* _ => None }
            }

            pub(super) const fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

functions! {
    Abs = "ABS" (1 1),
    Avg = "AVG" (1 1),
    Ceil = "CEIL" (1 1),
    DatapointCount = "DATAPOINT_COUNT" (1 1),
    Diff = "DIFF" (1 1),
    Fill = "FILL" (2 2),
    Floor = "FLOOR" (1 1),
    If = "IF" (2 3),
    Max = "MAX" (1 1),
    MetricCount = "METRIC_COUNT" (1 1),
    Metrics = "METRICS" (0 1),
    Min = "MIN" (1 1),
    Period = "PERIOD" (1 1),
    Rate = "RATE" (1 1),
    Sum = "SUM" (1 1),
    TimeSeries = "TIME_SERIES" (1 1),
}

/// Unsupported functions, each with a reason or an alternative.
const UNSUPPORTED: [(&str, &str); 5] = [
    (
        "SEARCH",
        "specify each metric in a separate query; use ListMetrics to find them",
    ),
    ("ANOMALY_DETECTION_BAND", "use a static threshold"),
    (
        "INSIGHT_RULE_METRIC",
        "Levada does not implement Contributor Insights",
    ),
    ("SERVICE_QUOTA", "specify the quota as a constant"),
    (
        "LAMBDA",
        "a function can publish metrics with PutMetricData",
    ),
];

/// An invalid expression.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message} (at character {at})")]
pub(super) struct SyntaxError {
    /// The position in characters, starting at 1.
    pub(super) at: usize,
    message: String,
}

impl Expression {
    pub(super) fn parse(text: &str) -> Result<Self, SyntaxError> {
        let mut parser = Parser {
            text,
            rest: text,
            depth: 0,
        };
        if text.chars().count() > EXPRESSION_CHARS_MAX {
            return Err(parser.error_at(
                text,
                format!("the expression exceeds {EXPRESSION_CHARS_MAX} characters"),
            ));
        }
        parser.skip_spaces();
        if parser.word().eq_ignore_ascii_case("SELECT") {
            let message = "Metrics Insights (SQL) queries are not supported: specify each metric in a separate query";
            return Err(parser.error(message));
        }
        let expression = parser.chain(0)?;
        if parser.rest.is_empty() {
            Ok(expression)
        } else {
            Err(parser.error("expected an operator or the end of the expression"))
        }
    }

    /// Collects the ids of the queries that this expression references.
    pub(super) fn ids<'a>(&'a self, ids: &mut Vec<&'a str>) {
        match self {
            Self::Id(id) => ids.push(id),
            Self::Negative(of) => of.ids(ids),
            Self::List(all) | Self::Call(_, all) => all.iter().for_each(|item| item.ids(ids)),
            Self::Chain(first, rest) => {
                first.ids(ids);
                rest.iter().for_each(|(_, item)| item.ids(ids));
            }
            Self::Number(_) | Self::Text(_) | Self::FillMode(_) => {}
        }
    }
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    depth: usize,
}

type Parsed = Result<Expression, SyntaxError>;

impl<'a> Parser<'a> {
    fn error(&self, message: impl Into<String>) -> SyntaxError {
        self.error_at(self.rest, message)
    }

    fn error_at(&self, rest: &str, message: impl Into<String>) -> SyntaxError {
        let before = &self.text[..self.text.len() - rest.len()];
        SyntaxError {
            at: before.chars().count() + 1,
            message: message.into(),
        }
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_start();
    }

    /// Peeks at the next identifier or keyword.
    fn word(&self) -> &'a str {
        let end = self
            .rest
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        &self.rest[..end.unwrap_or(self.rest.len())]
    }

    /// Consumes `token` and the whitespace after it, if it is next.
    fn take(&mut self, token: &str) -> bool {
        let is_word = token.starts_with(|c: char| c.is_ascii_alphabetic());
        if !self.rest.starts_with(token) || (is_word && self.word() != token) {
            return false;
        }
        self.rest = &self.rest[token.len()..];
        self.skip_spaces();
        true
    }

    fn expect(&mut self, token: &str) -> Result<(), SyntaxError> {
        if self.take(token) {
            Ok(())
        } else {
            Err(self.error(format!("expected {token}")))
        }
    }

    fn chain(&mut self, level: usize) -> Parsed {
        let Some(operators) = PRECEDENCE.get(level) else {
            return self.signed();
        };
        let first = self.chain(level + 1)?;
        let mut rest = Vec::new();
        while let Some((_, operator)) = operators.iter().find(|(token, _)| self.take(token)) {
            rest.push((*operator, self.chain(level + 1)?));
        }
        Ok(if rest.is_empty() {
            first
        } else {
            Expression::Chain(Box::new(first), rest)
        })
    }

    fn nested(&mut self, parse: impl FnOnce(&mut Self) -> Parsed) -> Parsed {
        if self.depth == DEPTH_MAX {
            return Err(self.error(format!(
                "the expression is nested deeper than {DEPTH_MAX} levels"
            )));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn signed(&mut self) -> Parsed {
        if self.take("-") {
            let of = self.nested(Self::signed)?;
            return Ok(Expression::Negative(Box::new(of)));
        }
        let base = self.operand()?;
        if !self.take("^") {
            return Ok(base);
        }
        let exponent = self.nested(Self::signed)?;
        Ok(Expression::Chain(
            Box::new(base),
            vec![(Operator::Power, exponent)],
        ))
    }

    fn operand(&mut self) -> Parsed {
        let first = self.rest.chars().next();
        match first {
            Some('(') => self.nested(|parser| {
                parser.take("(");
                let inner = parser.chain(0)?;
                parser.expect(")")?;
                Ok(inner)
            }),
            Some('[') => self.nested(|parser| {
                parser.take("[");
                parser.arguments("]").map(Expression::List)
            }),
            Some(quote @ ('"' | '\'')) => self.quoted(quote),
            Some(digit) if digit.is_ascii_digit() || digit == '.' => self.number(),
            Some(letter) if letter.is_ascii_lowercase() => {
                let id = self.word();
                self.take(id);
                Ok(Expression::Id(id.to_owned()))
            }
            Some(letter) if letter.is_ascii_uppercase() => self.named(),
            _ => Err(self.error("expected a number, an id or a function")),
        }
    }

    fn quoted(&mut self, quote: char) -> Parsed {
        let inner = &self.rest[1..];
        let Some(end) = inner.find(quote) else {
            return Err(self.error("unterminated string"));
        };
        self.rest = &inner[end + 1..];
        self.skip_spaces();
        Ok(Expression::Text(inner[..end].to_owned()))
    }

    fn number(&mut self) -> Parsed {
        let bytes = self.rest.as_bytes();
        let mut end = 0;
        while let Some(byte) = bytes.get(end) {
            let is_sign = matches!(byte, b'+' | b'-') && matches!(bytes[end - 1], b'e' | b'E');
            if !(byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E') || is_sign) {
                break;
            }
            end += 1;
        }
        let number = self.rest[..end]
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite());
        let number = number.ok_or_else(|| self.error("invalid number"))?;
        self.rest = &self.rest[end..];
        self.skip_spaces();
        Ok(Expression::Number(number))
    }

    /// Parses a function call or a fill mode.
    fn named(&mut self) -> Parsed {
        let (name, start) = (self.word(), self.rest);
        match name {
            "REPEAT" | "LINEAR" => {
                self.take(name);
                let word = if name == "REPEAT" {
                    FillMode::Repeat
                } else {
                    FillMode::Linear
                };
                return Ok(Expression::FillMode(word));
            }
            _ => {}
        }
        if let Some((_, instead)) = UNSUPPORTED.iter().find(|(known, _)| *known == name) {
            return Err(self.error(format!("{name} is not supported: {instead}")));
        }
        let Some((function, least, most)) = Function::from_name(name) else {
            return Err(self.error(format!("unknown function {name}")));
        };
        self.take(name);
        if !self.rest.starts_with('(') {
            return Err(self.error(format!("expected ( after {name}")));
        }
        self.nested(|parser| {
            parser.take("(");
            let arguments = parser.arguments(")")?;
            if (least..=most).contains(&arguments.len()) {
                return Ok(Expression::Call(function, arguments));
            }
            let expected = if least == most {
                format!("{least}")
            } else {
                format!("{least} or {most}")
            };
            let message = format!("{name} takes {expected} arguments, not {}", arguments.len());
            Err(parser.error_at(start, message))
        })
    }

    /// Parses comma-separated expressions and the closing token.
    fn arguments(&mut self, end: &str) -> Result<Vec<Expression>, SyntaxError> {
        let mut arguments = Vec::new();
        if self.take(end) {
            return Ok(arguments);
        }
        loop {
            arguments.push(self.chain(0)?);
            if self.take(end) {
                return Ok(arguments);
            }
            if !self.take(",") {
                return Err(self.error(format!("expected , or {end}")));
            }
        }
    }
}
