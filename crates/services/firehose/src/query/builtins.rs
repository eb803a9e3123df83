//! The native functions behind `prelude.jq`: budget accounting, jq 1.6 arithmetic, and JSON parsing and regular
//! expressions with bounded cost.

use std::str::from_utf8;

use jaq_core::data::HasLut;
use jaq_core::load::parse;
use jaq_core::load::parse::Def;
use jaq_core::native::{self, Fun};
use jaq_core::ops::Math;
use jaq_core::{DataT, Exn, Lut};
use jaq_json::{Error, Num, Rc, Val, ValX, read};
use jaq_std::ValT as _;
use regex_bites::bytes::{Match, Regex, RegexBuilder};
use serde::de::IgnoredAny;

use super::budget::{Budget, STEP_COST};
use crate::json;

/// Maximum number of consecutive digits in a number, because parsing and printing an integer take quadratic time.
const NUMBER_DIGITS_MAX: usize = 1_000;
/// Maximum size of a regular expression, both as text and compiled.
const REGEX_BYTES_MAX: usize = 64 << 10;
/// AWS's error message for a record that is not JSON.
const NOT_JSON_MESSAGE: &str = "Non JSON record provided";

/// The jaq data type that passes an [`Evaluation`] to native functions.
pub(super) struct Metered;

impl DataT for Metered {
    type V<'a> = Val;
    type Data<'a> = Evaluation<'a>;
}

#[derive(Clone, Copy)]
pub(super) struct Evaluation<'a> {
    pub(super) lut: &'a Lut<Metered>,
    pub(super) budget: &'a Budget,
    /// The record's arrival time, which jq's `now` returns. With the wall clock, a retry could choose a different
    /// partition.
    pub(super) now_ms: u64,
}

impl<'a> HasLut<'a, Metered> for Evaluation<'a> {
    fn lut(&self) -> &'a Lut<Metered> {
        self.lut
    }
}

pub(super) fn definitions() -> Vec<Def> {
    let prelude = parse(include_str!("prelude.jq"), |parser| parser.defs());
    let library = jaq_core::defs()
        .chain(jaq_std::defs())
        .chain(jaq_json::defs());
    library.chain(prelude.into_iter().flatten()).collect()
}

/// Declares a function of the evaluation, the input and one argument.
macro_rules! native {
    ($name:literal, $body:expr) => {
        native::run::<Metered>(($name, native::v(1), |(mut context, input)| {
            let body: fn(Evaluation<'_>, Val, Val) -> ValX<'static> = $body;
            let argument = context.pop_var();
            Box::new(std::iter::once(body(*context.data(), input, argument)))
        }))
    };
}

pub(super) fn natives() -> impl Iterator<Item = Fun<Metered>> {
    #[rustfmt::skip]
    let own = [
        native!("_charge_size", |cx, _, value| Ok(cx.budget.charge_value(&value)?.into())),
        native!("_charge_steps", |cx, _, count| charge_steps(cx.budget, &count)),
        native!("_charge_product", |cx, a, b| Ok(cx.budget.charge_product(&a, &b).map(|()| a)?)),
        native!("_plus", |cx, a, b| arithmetic(cx.budget, a, Math::Add, b)),
        native!("_minus", |cx, a, b| arithmetic(cx.budget, a, Math::Sub, b)),
        native!("_multiply", |cx, a, b| arithmetic(cx.budget, a, Math::Mul, b)),
        native!("_divide", |cx, a, b| arithmetic(cx.budget, a, Math::Div, b)),
        native!("_modulo", |cx, a, b| arithmetic(cx.budget, a, Math::Rem, b)),
        native!("_sum", |cx, _, items| sum(cx.budget, &items)),
        native!("_normalize", |_, _, value| Ok(normalize(value))),
        native!("_now", |cx, _, _| Ok(number(cx.now_ms as f64 / 1_000.0))),
        native!("_fromjson", |cx, _, json| from_json(cx.budget, text(&json)?)),
        native!("_tonumber", |_, _, value| to_number(value)),
        native!("_regex", |cx, input, regex| split_matches(cx.budget, text(&input)?, &regex)),
    ];
    jaq_core::funs()
        .chain(jaq_std::funs())
        .chain(jaq_json::funs())
        .chain(own)
}

fn error(message: impl ToString) -> Exn<'static, Val> {
    Error::str(message).into()
}

fn text(value: &Val) -> Result<&str, Exn<'static, Val>> {
    match value {
        Val::TStr(text) => from_utf8(text).map_err(error),
        _ => Err(error("expected a string")),
    }
}

fn elements(value: &Val) -> &[Val] {
    match value {
        Val::Arr(items) => items,
        _ => &[],
    }
}

fn charge_steps(budget: &Budget, count: &Val) -> ValX<'static> {
    budget.charge(STEP_COST.saturating_mul(count.as_f64().unwrap_or_default() as usize))?;
    Ok(Val::Null)
}

/// jq has only doubles, and prints whole ones without a fraction.
fn number(value: f64) -> Val {
    if value.fract() == 0.0 && value.abs() < 1e17 {
        Val::Num(Num::from_integral(value as i64))
    } else {
        value.into()
    }
}

/// Converts a decimal to the double that jq would use. Integers stay exact, so that large ids keep separate partitions.
fn normalize(value: Val) -> Val {
    match value {
        Val::Num(Num::Dec(_) | Num::Float(_)) => value.as_f64().map_or(value, number),
        other => other,
    }
}

fn normalize_all(value: &mut Val) {
    match value {
        Val::Arr(items) => Rc::make_mut(items).iter_mut().for_each(normalize_all),
        Val::Obj(members) => Rc::make_mut(members).values_mut().for_each(normalize_all),
        _ => *value = normalize(std::mem::take(value)),
    }
}

pub(super) fn parse_json(data: &[u8]) -> Result<Val, String> {
    let size = json::measure(data)?;
    // Validate as strict JSON first. jaq also accepts comments, which could hide nesting from the depth check.
    serde_json::from_slice::<IgnoredAny>(data).map_err(|_| NOT_JSON_MESSAGE)?;
    if size.digits > NUMBER_DIGITS_MAX {
        return Err(format!(
            "The record has a number of more than {NUMBER_DIGITS_MAX} digits"
        ));
    }
    let mut value = read::parse_single(data).map_err(|_| NOT_JSON_MESSAGE)?;
    normalize_all(&mut value);
    Ok(value)
}

fn from_json(budget: &Budget, text: &str) -> ValX<'static> {
    let size = json::measure(text.as_bytes()).map_err(error)?;
    budget.charge(size.values * 2 * STEP_COST)?;
    parse_json(text.as_bytes()).map_err(error)
}

fn to_number(value: Val) -> ValX<'static> {
    if matches!(value, Val::Num(_)) {
        return Ok(value);
    }
    let digits = text(&value)?.trim_ascii();
    match digits.parse() {
        Ok(float) if digits.len() <= NUMBER_DIGITS_MAX => {
            Ok(Num::from_str_radix(digits, 10).map_or(number(float), Val::Num))
        }
        _ => Err(error("cannot parse as number")),
    }
}

fn arithmetic(budget: &Budget, left: Val, op: Math, right: Val) -> ValX<'static> {
    if let (Some(left), Some(right)) = (left.as_f64(), right.as_f64()) {
        let result = match op {
            Math::Div if right == 0.0 => None,
            Math::Rem => (left as i64)
                .checked_rem(right as i64)
                .map(|rest| rest as f64),
            _ => Some(op.run(left, right)),
        };
        return result.map(number).ok_or_else(|| error("division by zero"));
    }
    match (&left, op, &right) {
        (Val::Arr(_), Math::Sub, Val::Arr(_)) => budget.charge_product(&left, &right)?,
        (Val::TStr(text), Math::Mul, count) | (count, Math::Mul, Val::TStr(text)) => {
            let count = count.as_f64().unwrap_or_default() as usize;
            budget.charge(text.len().saturating_mul(count))?;
        }
        (Val::TStr(text), Math::Div, Val::TStr(separator)) => {
            let may_split = |byte: &&u8| separator.first().is_none_or(|first| first == *byte);
            budget.charge(STEP_COST.saturating_mul(text.iter().filter(may_split).count()))?;
        }
        _ => {}
    }
    Ok(op.run(left, right)?)
}

/// Adds in place, so that concatenation takes linear time.
fn sum(budget: &Budget, items: &Val) -> ValX<'static> {
    let mut items = elements(items).iter().cloned();
    items.try_fold(Val::Null, |sum, item| {
        arithmetic(budget, sum, Math::Add, item)
    })
}

/// Returns a regular expression and an upper bound for its compiled size, which the engine does not report.
fn compile_regex(
    budget: &Budget,
    pattern: &str,
    flags: &str,
) -> Result<(Regex, usize), Exn<'static, Val>> {
    if pattern.len() > REGEX_BYTES_MAX || flags.contains(|flag| !"gnimslxp".contains(flag)) {
        return Err(error("the regex is too long or has an unknown flag"));
    }
    #[expect(clippy::disallowed_methods, reason = "charged to the query's budget")]
    let mut builder = RegexBuilder::new(pattern);
    builder
        .case_insensitive(flags.contains('i'))
        .multi_line(flags.contains(['m', 'p']))
        .dot_matches_new_line(flags.contains(['s', 'p']))
        .swap_greed(flags.contains('l'))
        .ignore_whitespace(flags.contains('x'));
    let mut size = 1 << 10;
    loop {
        budget.charge(size + pattern.len() * STEP_COST)?;
        match builder.size_limit(size).build() {
            Ok(regex) => return Ok((regex, size)),
            Err(_) if size < REGEX_BYTES_MAX => size *= 2,
            Err(reason) => return Err(error(format_args!("invalid regex: {reason}"))),
        }
    }
}

/// Splits `input` by `[pattern, flags]` into unmatched strings, with jq's match objects between them.
fn split_matches(budget: &Budget, input: &str, regex: &Val) -> ValX<'static> {
    let [pattern, flags] = elements(regex) else {
        return Err(error("expected a regex and its flags"));
    };
    let flags = text(flags)?;
    let (regex, size) = compile_regex(budget, text(pattern)?, flags)?;
    // A search may visit every state for every byte, and copies the groups' offsets each time.
    let groups = regex.captures_len();
    let search_cost = (size / STEP_COST * groups.div_ceil(8)).saturating_mul(input.len());
    budget.charge(search_cost.saturating_add(size * groups))?;

    let input = input.as_bytes();
    let string = |bytes: &[u8]| Val::utf8_str(bytes.to_vec());
    let chars = |bytes| Val::from(String::from_utf8_lossy(bytes).chars().count());
    let describe = |found: Option<Match<'_>>, extra: (&'static str, Val)| {
        let range = found.map(|found| found.range());
        let matched = range.clone().map(|range| &input[range]);
        let members = [
            (
                "offset",
                range.map_or(Val::from(-1_isize), |range| chars(&input[..range.start])),
            ),
            ("length", chars(matched.unwrap_or_default())),
            ("string", matched.map_or(Val::Null, string)),
            extra,
        ];
        Val::obj(
            members
                .into_iter()
                .map(|(key, value)| (Val::utf8_str(key), value))
                .collect(),
        )
    };
    let (is_global, skips_empty) = (flags.contains('g'), flags.contains('n'));
    let (mut pieces, mut end) = (Vec::new(), 0);
    for captures in regex.captures_iter(input) {
        if let Some(whole) = captures
            .get(0)
            .filter(|whole| !(skips_empty && whole.is_empty()))
        {
            let groups = captures.iter().zip(regex.capture_names()).skip(1);
            let groups = groups.map(|(group, name)| {
                describe(
                    group,
                    (
                        "name",
                        name.map_or(Val::Null, |name| string(name.as_bytes())),
                    ),
                )
            });
            let found = describe(Some(whole), ("captures", groups.collect()));
            budget.charge_value(&found)?;
            pieces.extend([string(&input[end..whole.start()]), found]);
            end = whole.end();
            if !is_global {
                break;
            }
        }
        budget.charge(search_cost)?;
    }
    pieces.push(string(&input[end..]));
    Ok(pieces.into_iter().collect())
}
