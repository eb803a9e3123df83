//! Rewrites a query so that it charges its budget, and rejects the constructs whose cost cannot be charged.
//!
//! Every value that a term produces is charged by its size, and so is every input of a function or an operator. Between two charges,
//! jaq then does only work that is about linear in what was charged. Names with a leading underscore are defined in `prelude.jq` or
//! `builtins.rs`; a query cannot call them.

use std::mem::take;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{self, BinaryOp, Pattern};
use jaq_core::ops::Math;
use jaq_core::path::{Part, Path};

type Term<'s> = parse::Term<&'s str>;

/// Functions that take constant time, apart from evaluating their arguments.
const CONSTANT_FUNCTIONS: &str = "empty false first isempty last limit not now null select true";
/// Functions that apply a filter to the parts of their input.
const FILTER_FUNCTIONS: &str =
    "all any del group_by gsub IN map map_values max_by min_by sort_by sub unique_by with_entries";
/// Functions whose arguments are values.
const VALUE_FUNCTIONS: &str = "@base64 @base64d @json @text @uri add arrays ascii_downcase ascii_upcase booleans capture ceil \
    contains endswith error exp explode fabs flatten floor from_entries fromdate fromdateiso8601 fromjson getpath gmtime has \
    implode in index indices inside iterables join keys keys_unsorted length localtime log log10 log2 ltrimstr match max min \
    mktime nulls numbers objects pow range reverse rindex round rtrimstr scalars scan sort split splits sqrt startswith \
    strflocaltime strftime strings strptime test to_entries todate todateiso8601 tojson tonumber tostring trim trunc type \
    unique utf8bytelength values";
/// Variables for evaluated arguments. A query cannot spell these names.
const ARGUMENT_VARIABLES: [&str; 3] = ["$!0", "$!1", "$!2"];

fn is_listed_function(functions: &str, name: &str) -> bool {
    functions.split(' ').any(|function| function == name)
}

fn call(name: &str) -> Term<'_> {
    Term::Call(name, Vec::new())
}

fn binary<'s>(left: Term<'s>, op: BinaryOp<&'s str>, right: Term<'s>) -> Term<'s> {
    Term::BinOp(Box::new(left), op, Box::new(right))
}

fn pipe<'s>(left: Term<'s>, right: Term<'s>) -> Term<'s> {
    binary(left, BinaryOp::Pipe(None), right)
}

/// `value as $name | body`
fn bind<'s>(value: Term<'s>, name: &'s str, body: Term<'s>) -> Term<'s> {
    binary(value, BinaryOp::Pipe(Some(Pattern::Var(name))), body)
}

fn charge_input(term: Term<'_>) -> Term<'_> {
    pipe(call("_charge"), term)
}

fn charge_output(term: Term<'_>) -> Term<'_> {
    pipe(term, call("_charge"))
}

fn argument(index: usize) -> Term<'static> {
    charge_output(Term::Var(ARGUMENT_VARIABLES[index]))
}

/// Evaluates `body` for each combination of the arguments' outputs, so that each combination is charged.
fn bind_arguments<'s>(arguments: Vec<Term<'s>>, body: Term<'s>) -> Term<'s> {
    let named = arguments.into_iter().zip(ARGUMENT_VARIABLES);
    named.fold(body, |body, (value, name)| bind(value, name, body))
}

fn arithmetic<'s>(left: Term<'s>, op: Math, right: Term<'s>) -> Term<'s> {
    let name = match op {
        Math::Add => "_plus",
        Math::Sub => "_minus",
        Math::Mul => "_multiply",
        Math::Div => "_divide",
        Math::Rem => "_modulo",
    };
    bind_arguments(
        vec![left, right],
        pipe(argument(0), Term::Call(name, vec![argument(1)])),
    )
}

pub(super) fn rewrite(term: &mut Term<'_>) -> Result<(), String> {
    match term {
        Term::Def(..) => return Err("def is not supported".to_owned()),
        Term::Label(..) | Term::Break(_) => return Err("label is not supported".to_owned()),
        // These operators only forward their operands' outputs, so they need no charge of their own.
        Term::BinOp(left, op @ (BinaryOp::Pipe(_) | BinaryOp::Comma | BinaryOp::Alt), right) => {
            if let BinaryOp::Pipe(Some(pattern)) = op {
                check_pattern(pattern)?;
            }
            return rewrite(left).and_then(|()| rewrite(right));
        }
        Term::BinOp(left, op, right) => *term = operator(take(left), op.clone(), take(right))?,
        Term::Call(name, arguments) => *term = function(name, take(arguments))?,
        Term::Path(base, path) => *term = path_expression(take(base), Path(take(&mut path.0)))?,
        Term::Id | Term::Recurse | Term::Var(_) | Term::Arr(None) => {}
        Term::Num(_) => *term = pipe(take(term), call("_normalize")),
        Term::Neg(inner) | Term::Arr(Some(inner)) => rewrite(inner)?,
        Term::Str(format, parts) => {
            let format = format.take().unwrap_or("@text");
            for part in parts {
                if let StrPart::Term(inner) = part {
                    *inner = pipe(take(inner), call(format));
                    rewrite(inner)?;
                }
            }
        }
        Term::Obj(members) => {
            for (key, value) in members {
                // `{$x}` takes its key from the variable's name.
                if value.is_some() || !matches!(key, Term::Var(_)) {
                    rewrite(key)?;
                }
                value.iter_mut().try_for_each(rewrite)?;
            }
        }
        Term::IfThenElse(branches, otherwise) => {
            for (condition, then) in branches {
                rewrite(condition)?;
                rewrite(then)?;
            }
            otherwise.as_deref_mut().map_or(Ok(()), rewrite)?;
        }
        Term::TryCatch(body, handler) => {
            let handler = handler.get_or_insert_with(|| Box::new(call("empty")));
            rewrite(body)?;
            rewrite(handler)?;
            // Charge the handler's input, because a caught error's message quotes the values that caused it and can be
            // large.
            **handler = charge_input(take(handler));
        }
        Term::Fold(_, source, pattern, steps) => {
            check_pattern(pattern)?;
            rewrite(source)?;
            steps.iter_mut().try_for_each(rewrite)?;
        }
    }
    *term = pipe(call("_step"), charge_output(take(term)));
    Ok(())
}

fn operator<'s>(
    mut left: Term<'s>,
    op: BinaryOp<&'s str>,
    mut right: Term<'s>,
) -> Result<Term<'s>, String> {
    use BinaryOp::{Assign, Update, UpdateAlt, UpdateMath};
    if matches!(op, Assign | Update | UpdateAlt | UpdateMath(_)) {
        check_target(&left)?;
    }
    rewrite(&mut left)?;
    rewrite(&mut right)?;
    let update = |target, filter| charge_input(binary(target, Update, filter));
    Ok(match op {
        BinaryOp::Math(op) => arithmetic(left, op, right),
        BinaryOp::Cmp(_) => bind_arguments(vec![left, right], binary(argument(0), op, argument(1))),
        Update => update(left, right),
        UpdateMath(op) => bind(
            right,
            ARGUMENT_VARIABLES[2],
            update(left, arithmetic(Term::Id, op, argument(2))),
        ),
        Assign | UpdateAlt => {
            bind_arguments(vec![right], charge_input(binary(left, op, argument(0))))
        }
        _ => binary(left, op, right),
    })
}

fn function<'s>(name: &'s str, mut arguments: Vec<Term<'s>>) -> Result<Term<'s>, String> {
    if name == "del" {
        arguments.iter().try_for_each(check_target)?;
    }
    arguments.iter_mut().try_for_each(rewrite)?;
    if is_listed_function(CONSTANT_FUNCTIONS, name) {
        Ok(Term::Call(name, arguments))
    } else if is_listed_function(FILTER_FUNCTIONS, name) {
        Ok(charge_input(Term::Call(name, arguments)))
    } else if is_listed_function(VALUE_FUNCTIONS, name)
        && arguments.len() <= ARGUMENT_VARIABLES.len()
    {
        let body = charge_input(Term::Call(
            name,
            (0..arguments.len()).map(argument).collect(),
        ));
        Ok(bind_arguments(arguments, pipe(body, call("_normalize"))))
    } else {
        Err(format!("the function {name} is not supported"))
    }
}

/// Instruments a path expression. Leading literal indexes take constant time and are free. The value that they select
/// is charged once for each remaining step.
fn path_expression<'s>(mut base: Term<'s>, mut path: Path<Term<'s>>) -> Result<Term<'s>, String> {
    let is_literal = |part: &Part<Term<'_>>| match part {
        Part::Index(index) => matches!(index, Term::Num(_)) || string_literal(index).is_some(),
        Part::Range(..) => false,
    };
    if !matches!(base, Term::Id | Term::Var(_)) {
        rewrite(&mut base)?;
    }
    let leading = path
        .0
        .iter()
        .take_while(|(part, _)| is_literal(part))
        .count();
    if leading == path.0.len() {
        return Ok(Term::Path(Box::new(base), path));
    }
    if leading > 0 {
        base = Term::Path(Box::new(base), Path(path.0.drain(..leading).collect()));
    }
    for (part, _) in &mut path.0 {
        base = charge_output(base);
        let (name, mut indexes) = match part {
            Part::Range(None, None) => continue,
            Part::Range(from, to) => (
                "_slice",
                [from, to]
                    .map(|end| end.take().unwrap_or(call("null")))
                    .into(),
            ),
            Part::Index(index) => ("_index", vec![take(index)]),
        };
        indexes.iter_mut().try_for_each(rewrite)?;
        *part = Part::Index(Term::Call(name, indexes));
    }
    Ok(Term::Path(Box::new(base), path))
}

/// Requires the target of an assignment to be literal paths. Each path can copy the input, so generated paths would
/// have an unbounded cost.
fn check_target(target: &Term<'_>) -> Result<(), String> {
    match target {
        Term::Id | Term::Call("select", _) => Ok(()),
        Term::Path(base, _) => check_target(base),
        Term::BinOp(left, BinaryOp::Comma | BinaryOp::Pipe(None), right) => {
            check_target(left).and_then(|()| check_target(right))
        }
        _ => Err("assignments and del support only paths and select".to_owned()),
    }
}

fn check_pattern(pattern: &Pattern<&str>) -> Result<(), String> {
    match pattern {
        Pattern::Var(_) => Ok(()),
        Pattern::Arr(items) => items.iter().try_for_each(check_pattern),
        Pattern::Obj(members) => members.iter().try_for_each(|(key, pattern)| {
            string_literal(key).ok_or("computed keys in patterns are not supported")?;
            check_pattern(pattern)
        }),
    }
}

/// The value of a string without interpolation.
pub(super) fn string_literal(term: &Term<'_>) -> Option<String> {
    let Term::Str(None, parts) = term else {
        return None;
    };
    let parts = parts.iter().map(|part| match part {
        StrPart::Str(text) => Some((*text).to_owned()),
        StrPart::Char(character) => Some(character.to_string()),
        StrPart::Term(_) => None,
    });
    parts.collect()
}
