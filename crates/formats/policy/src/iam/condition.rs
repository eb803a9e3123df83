//! Conditions: `"StringEquals": {"aws:SourceAccount": "123456789012"}`.
//!
//! Source: "IAM JSON policy elements: Condition operators", "Single-valued vs. multivalued context keys".

use super::datetime::parse_epoch_ms;
use super::keys::is_unsupported;
use super::pattern::{Pattern, Syntax};
use super::request::Context;
use crate::cidr::Cidr;
use crate::json::Json;

/// A condition on one key.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    /// The operator as written in the policy.
    operator: String,
    /// The key as written in the policy.
    written_key: String,
    /// The key in lower case.
    key: String,
    set_operator: SetOperator,
    if_exists: bool,
    /// Whether the operator has `Not`.
    negated: bool,
    /// The values to compare with. One must match or, with `Not`, none.
    operands: Operands,
}

/// How a key with several values is compared: the prefix of an operator.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SetOperator {
    /// No prefix: one value must meet the condition, or with `Not` all.
    Single,
    All,
    Any,
}

#[derive(Clone, Debug, PartialEq)]
enum Operands {
    Text(Vec<Pattern>),
    TextIgnoringCase(Vec<Pattern>),
    Arn(Vec<Pattern>),
    Number(Order, Vec<f64>),
    DateMs(Order, Vec<i64>),
    Bool(Vec<bool>),
    Address(Vec<Cidr>),
    /// `Null`: whether the key must be missing.
    Absent(bool),
    /// No value at all: the list is empty.
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Order {
    fn holds<T: PartialOrd>(self, this: &T, that: &T) -> bool {
        match self {
            Self::Equal => this == that,
            Self::Less => this < that,
            Self::LessOrEqual => this <= that,
            Self::Greater => this > that,
            Self::GreaterOrEqual => this >= that,
        }
    }
}

/// An operator's name, without its prefix (`ForAllValues:`) and suffix (`IfExists`).
struct Operator {
    kind: Kind,
    negated: bool,
}

#[derive(Clone, Copy)]
enum Kind {
    Equals,
    IgnoringCase,
    Like,
    Arn,
    Number(Order),
    Date(Order),
    Bool,
    Address,
    Null,
}

impl Operator {
    /// Case does not matter in the names.
    fn named(name: &str) -> Option<Self> {
        let (kind, negated) = match name.to_ascii_lowercase().as_str() {
            // Binary values are compared in base64, which has one encoding per value.
            "stringequals" | "binaryequals" => (Kind::Equals, false),
            "stringnotequals" => (Kind::Equals, true),
            "stringequalsignorecase" => (Kind::IgnoringCase, false),
            "stringnotequalsignorecase" => (Kind::IgnoringCase, true),
            "stringlike" => (Kind::Like, false),
            "stringnotlike" => (Kind::Like, true),
            // AWS documents these two operators as equivalent.
            "arnequals" | "arnlike" => (Kind::Arn, false),
            "arnnotequals" | "arnnotlike" => (Kind::Arn, true),
            "numericequals" => (Kind::Number(Order::Equal), false),
            "numericnotequals" => (Kind::Number(Order::Equal), true),
            "numericlessthan" => (Kind::Number(Order::Less), false),
            "numericlessthanequals" => (Kind::Number(Order::LessOrEqual), false),
            "numericgreaterthan" => (Kind::Number(Order::Greater), false),
            "numericgreaterthanequals" => (Kind::Number(Order::GreaterOrEqual), false),
            "dateequals" => (Kind::Date(Order::Equal), false),
            "datenotequals" => (Kind::Date(Order::Equal), true),
            "datelessthan" => (Kind::Date(Order::Less), false),
            "datelessthanequals" => (Kind::Date(Order::LessOrEqual), false),
            "dategreaterthan" => (Kind::Date(Order::Greater), false),
            "dategreaterthanequals" => (Kind::Date(Order::GreaterOrEqual), false),
            "bool" => (Kind::Bool, false),
            "ipaddress" => (Kind::Address, false),
            "notipaddress" => (Kind::Address, true),
            "null" => (Kind::Null, false),
            _ => return None,
        };
        Some(Self { kind, negated })
    }
}

impl Condition {
    /// Parses the values that one operator has for one key.
    pub(super) fn parse(
        written: &str,
        key: &str,
        values: &Json,
        variables: bool,
    ) -> Result<Self, String> {
        let (set_operator, rest) = match written.split_once(':') {
            None => (SetOperator::Single, written),
            Some(("ForAllValues", rest)) => (SetOperator::All, rest),
            Some(("ForAnyValue", rest)) => (SetOperator::Any, rest),
            Some((other, _)) => {
                return Err(format!("unknown condition operator prefix \"{other}\""));
            }
        };
        let (name, if_exists) = match rest.strip_suffix("IfExists") {
            Some(name) => (name, true),
            None => (rest, false),
        };
        let unknown = || format!("unknown condition operator \"{written}\"");
        let operator = Operator::named(name).ok_or_else(unknown)?;
        if matches!(operator.kind, Kind::Null) && (if_exists || set_operator != SetOperator::Single)
        {
            return Err(unknown());
        }
        let texts = texts(values).ok_or_else(|| {
            format!("the value of {written} for {key} must be a string or an array of strings")
        })?;
        let operands = parse_operands(operator.kind, &texts, variables)
            .map_err(|reason| format!("{written} on {key}: {reason}"))?;
        Ok(Self {
            operator: written.to_owned(),
            written_key: key.to_owned(),
            key: key.to_lowercase(),
            set_operator,
            if_exists,
            negated: operator.negated,
            operands,
        })
    }

    pub(super) fn operator(&self) -> &str {
        &self.operator
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    pub(super) fn patterns(&self) -> &[Pattern] {
        match &self.operands {
            Operands::Text(patterns)
            | Operands::TextIgnoringCase(patterns)
            | Operands::Arn(patterns) => patterns,
            _ => &[],
        }
    }

    /// Whether the condition holds only if the key has one of a few values. An ARN may have wildcards after its account,
    /// and a user ID after its role.
    pub(super) fn requires_fixed_value(&self) -> bool {
        let fixed_parts = if self.key == "aws:userid" { 1 } else { 5 };
        let is_fixed = |pattern: &Pattern| {
            pattern.prefix_before_wildcard().is_none_or(|prefix| {
                let mut parts = prefix.split(':');
                parts
                    .nth(fixed_parts - 1)
                    .is_some_and(|owner| !owner.is_empty())
                    && parts.next().is_some()
            })
        };
        let has_fixed_values = match &self.operands {
            Operands::Address(ranges) => !ranges.iter().any(|range| range.is_broad()),
            _ => !self.patterns().is_empty() && self.patterns().iter().all(is_fixed),
        };
        has_fixed_values
            && !self.negated
            && !self.if_exists
            && self.set_operator != SetOperator::All
    }

    /// The keys that the condition depends on: its own, and those of variables.
    pub(super) fn context_keys(&self) -> impl Iterator<Item = &str> {
        let variables = self.patterns().iter().flat_map(Pattern::variables);
        std::iter::once(self.written_key.as_str()).chain(variables)
    }

    /// Whether the condition holds for a request. `denies` is the statement's effect. A negated condition with an
    /// unknown variable holds only in a Deny statement, and so does one on an [unsupported](is_unsupported) key. A
    /// condition with an empty value list never holds in an Allow statement, because an empty list must not grant
    /// access.
    pub(super) fn holds(&self, action: &str, context: &Context, denies: bool) -> bool {
        if self.operands == Operands::Nothing && !denies {
            return false;
        }
        let values = context.get(&self.key);
        if values.is_none() && is_unsupported(&context.declared, &self.key, action) {
            return denies;
        }
        if let Operands::Absent(absent) = &self.operands {
            // "The key is absent or its value is null".
            return values.is_none_or(<[String]>::is_empty) == *absent;
        }
        let Some(values) = values.filter(|values| !values.is_empty()) else {
            return match self.set_operator {
                SetOperator::Single => self.negated || self.if_exists,
                SetOperator::All => true,
                SetOperator::Any => self.if_exists,
            };
        };
        if self.negated && !self.is_filled(context) {
            return denies;
        }
        let mut each = values
            .iter()
            .map(|value| self.matches_operand(value, context) != self.negated);
        match (self.set_operator, self.negated) {
            (SetOperator::All, _) | (SetOperator::Single, true) => each.all(|holds| holds),
            (SetOperator::Any, _) | (SetOperator::Single, false) => each.any(|holds| holds),
        }
    }

    fn is_filled(&self, context: &Context) -> bool {
        match &self.operands {
            Operands::Text(patterns)
            | Operands::TextIgnoringCase(patterns)
            | Operands::Arn(patterns) => patterns.iter().all(|one| one.is_filled(context)),
            _ => true,
        }
    }

    fn matches_operand(&self, value: &str, context: &Context) -> bool {
        match &self.operands {
            Operands::Text(patterns) => patterns.iter().any(|one| one.matches(value, context)),
            Operands::TextIgnoringCase(patterns) => patterns
                .iter()
                .any(|one| one.matches_ignoring_case(value, context)),
            Operands::Arn(patterns) => patterns.iter().any(|one| one.matches_arn(value, context)),
            Operands::Number(order, numbers) => number(value)
                .is_some_and(|this| numbers.iter().any(|that| order.holds(&this, that))),
            Operands::DateMs(order, moments) => parse_epoch_ms(value)
                .is_some_and(|this| moments.iter().any(|that| order.holds(&this, that))),
            Operands::Bool(bools) => parse_bool(value).is_some_and(|this| bools.contains(&this)),
            Operands::Address(ranges) => ranges.iter().any(|range| range.contains(value)),
            Operands::Absent(_) | Operands::Nothing => false,
        }
    }
}

fn parse_operands(kind: Kind, texts: &[&str], variables: bool) -> Result<Operands, String> {
    let patterns = |wildcards| {
        let syntax = Syntax {
            wildcards,
            variables,
        };
        let parsed = texts.iter().map(|text| Pattern::parse(text, syntax));
        parsed.collect::<Result<Vec<_>, _>>()
    };
    let no = |what: &str, text: &str| format!("\"{text}\" is not a valid {what}");
    if texts.is_empty() {
        return Ok(Operands::Nothing);
    }
    Ok(match kind {
        Kind::Equals => Operands::Text(patterns(false)?),
        Kind::IgnoringCase => Operands::TextIgnoringCase(patterns(false)?),
        Kind::Like => Operands::Text(patterns(true)?),
        Kind::Arn => Operands::Arn(patterns(true)?),
        Kind::Number(order) => Operands::Number(
            order,
            each(texts, |text| number(text).ok_or_else(|| no("number", text)))?,
        ),
        Kind::Date(order) => Operands::DateMs(
            order,
            each(texts, |text| {
                parse_epoch_ms(text).ok_or_else(|| no("date", text))
            })?,
        ),
        Kind::Bool => Operands::Bool(each(texts, |text| {
            parse_bool(text).ok_or_else(|| no("boolean", text))
        })?),
        Kind::Address => Operands::Address(each(texts, Cidr::parse_or_address)?),
        Kind::Null => match each(texts, |text| {
            parse_bool(text).ok_or_else(|| no("boolean", text))
        })?[..]
        {
            [absent] => Operands::Absent(absent),
            _ => return Err("only one value is allowed".to_owned()),
        },
    })
}

fn each<T>(texts: &[&str], parse: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    texts.iter().map(|text| parse(text)).collect()
}

/// The values as texts; numbers and booleans may be written without quotes.
fn texts(values: &Json) -> Option<Vec<&str>> {
    let text = |json| match json {
        &Json::Text(ref text) | &Json::Number(ref text) => Some(text.as_str()),
        Json::Bool(true) => Some("true"),
        Json::Bool(false) => Some("false"),
        _ => None,
    };
    match values {
        Json::List(list) => list.iter().map(text).collect(),
        one => Some(vec![text(one)?]),
    }
}

/// A finite number.
fn number(text: &str) -> Option<f64> {
    let written = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || matches!(byte, b'+' | b'-' | b'.' | b'e' | b'E'));
    let number: f64 = text.parse().ok().filter(|_| written)?;
    number.is_finite().then_some(number)
}

fn parse_bool(text: &str) -> Option<bool> {
    if text.eq_ignore_ascii_case("true") {
        Some(true)
    } else if text.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}
