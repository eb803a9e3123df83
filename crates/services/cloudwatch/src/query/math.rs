//! Evaluates metric math expressions, without I/O.
//!
//! Source: "Metric math syntax and functions" in CloudWatch's user guide. A point that is missing from one operand counts as 0.
//! Results that are not finite are dropped.

use std::collections::BTreeMap;
use std::sync::Arc;

use thiserror::Error;

use super::expression::{Expression, FillMode, Function, Operator};
use crate::limits::MINUTE_MS;

/// Points that one request may process. Each takes at most 16 bytes.
const PROCESSED_POINTS_MAX: usize = 5_000_000;
/// Points that `FILL` and `TIME_SERIES` may generate for one series. CloudWatch's 455 days have 655,200 minutes.
const GRID_POINTS_MAX: u64 = 1_000_000;
/// The cost of referencing a series, in points.
const REFERENCE_WORK: usize = 32;
/// Maximum time series in one list.
const LIST_LEN_MAX: usize = 500;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct TimeSeries {
    pub(super) label: Arc<str>,
    pub(super) step_ms: u64,
    /// Epoch milliseconds and values, oldest first.
    pub(super) points: Arc<Vec<(u64, f64)>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Number(f64),
    Series(TimeSeries),
    List(Vec<TimeSeries>),
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub(super) struct MathError(pub(super) String);

type Result<T> = std::result::Result<T, MathError>;

fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(MathError(message.into()))
}

/// The evaluation context of one request.
#[derive(Debug, Default)]
pub(super) struct Scope {
    /// Results by query id.
    pub(super) values: BTreeMap<String, Value>,
    /// Ids of the queries that read a metric, in request order.
    pub(super) metrics: Vec<String>,
    /// The half-open range in which `FILL` and `TIME_SERIES` generate points.
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
    /// The period of series that do not derive from a metric.
    pub(super) step_ms: u64,
    /// Points processed so far.
    pub(super) work: usize,
}

impl Scope {
    pub(super) fn value(&mut self, expression: &Expression) -> Result<Value> {
        match expression {
            Expression::Number(number) => Ok(Value::Number(*number)),
            Expression::Id(id) => match self.values.get(id).cloned() {
                Some(value) => {
                    let count = if let Value::List(list) = &value {
                        list.len()
                    } else {
                        1
                    };
                    self.charge_work(count * REFERENCE_WORK)?;
                    Ok(value)
                }
                None => fail(format!("unknown query {id}")),
            },
            Expression::Text(text) => fail(format!(
                "expected a number or a time series, found \"{text}\""
            )),
            Expression::FillMode(_) => fail("REPEAT and LINEAR are valid only in FILL"),
            Expression::List(all) => {
                let mut list = Vec::new();
                for item in all {
                    match self.value(item)? {
                        Value::Series(series) => list.push(series),
                        Value::List(more) => list.extend(more),
                        Value::Number(_) => return fail("a list can contain only time series"),
                    }
                    if list.len() > LIST_LEN_MAX {
                        return fail(format!(
                            "a list can contain at most {LIST_LEN_MAX} time series"
                        ));
                    }
                }
                Ok(Value::List(list))
            }
            Expression::Negative(operand) => {
                let operand = self.value(operand)?;
                self.map_values(operand, |value| -value)
            }
            Expression::Chain(first, rest) => {
                let mut value = self.value(first)?;
                for (operator, next) in rest {
                    let next = self.value(next)?;
                    value = self.combine(*operator, value, next)?;
                }
                Ok(value)
            }
            Expression::Call(function, arguments) => self.call(*function, arguments),
        }
    }

    /// Charges work against the request's budget before it is done.
    pub(super) fn charge_work(&mut self, points: usize) -> Result<()> {
        self.work += points + 1;
        if self.work > PROCESSED_POINTS_MAX {
            return fail(format!(
                "the request's expressions process more than {PROCESSED_POINTS_MAX} data points in total; use fewer series, a longer period or a shorter time range"
            ));
        }
        Ok(())
    }

    fn map_values(&mut self, value: Value, change: impl Fn(f64) -> f64) -> Result<Value> {
        if let Value::Number(number) = value {
            return Ok(Value::Number(change(number)));
        }
        self.map_series(value, |series| {
            let points = series
                .points
                .iter()
                .map(|(at, value)| (*at, change(*value)));
            finite(points)
        })
    }

    fn map_series(
        &mut self,
        value: Value,
        change: impl Fn(&TimeSeries) -> Vec<(u64, f64)>,
    ) -> Result<Value> {
        let mut changed = |series: TimeSeries| {
            self.charge_work(series.points.len())?;
            let points = Arc::new(change(&series));
            Ok(TimeSeries { points, ..series })
        };
        match value {
            Value::Number(_) => fail("expected a time series, found a number"),
            Value::Series(series) => changed(series).map(Value::Series),
            Value::List(list) => list
                .into_iter()
                .map(changed)
                .collect::<Result<_>>()
                .map(Value::List),
        }
    }

    fn combine(&mut self, operator: Operator, left: Value, right: Value) -> Result<Value> {
        let apply = |a, b| apply(operator, a, b);
        match (left, right) {
            (left, Value::Number(b)) => self.map_values(left, |a| apply(a, b)),
            (Value::Number(a), right) => self.map_values(right, |b| apply(a, b)),
            (Value::Series(a), Value::Series(b)) => self.join(&a, &b, operator).map(Value::Series),
            (Value::List(all), Value::Series(b)) => {
                let joined = all.iter().map(|a| self.join(a, &b, operator));
                joined.collect::<Result<_>>().map(Value::List)
            }
            (Value::Series(a), Value::List(all)) => {
                let joined = all.iter().map(|b| {
                    let joined = self.join(&a, b, operator)?;
                    Ok(TimeSeries {
                        label: b.label.clone(),
                        ..joined
                    })
                });
                joined.collect::<Result<_>>().map(Value::List)
            }
            (Value::List(left), Value::List(right)) if left.len() == right.len() => {
                let pairs = left.iter().zip(&right);
                pairs
                    .map(|(a, b)| self.join(a, b, operator))
                    .collect::<Result<_>>()
                    .map(Value::List)
            }
            (Value::List(left), Value::List(right)) => fail(format!(
                "lists of {} and {} time series cannot be combined",
                left.len(),
                right.len()
            )),
        }
    }

    fn join(&mut self, a: &TimeSeries, b: &TimeSeries, operator: Operator) -> Result<TimeSeries> {
        self.charge_work(a.points.len() + b.points.len())?;
        let joined = OuterJoin::new(a, b)
            .map(|(at, a, b)| (at, apply(operator, a.unwrap_or(0.0), b.unwrap_or(0.0))));
        Ok(TimeSeries {
            label: a.label.clone(),
            step_ms: a.step_ms.max(b.step_ms),
            points: Arc::new(finite(joined)),
        })
    }

    fn call(&mut self, function: Function, arguments: &[Expression]) -> Result<Value> {
        if function == Function::Metrics {
            return self.metrics(arguments.first());
        }
        let Some((first, rest)) = arguments.split_first() else {
            return fail(format!("{} takes an argument", function.name()));
        };
        let value = self.value(first)?;
        match function {
            Function::Abs => self.map_values(value, f64::abs),
            Function::Ceil => self.map_values(value, f64::ceil),
            Function::Floor => self.map_values(value, f64::floor),
            Function::Diff => {
                self.map_series(value, |series| map_differences(series, |change, _| change))
            }
            Function::Rate => self.map_series(value, |series| {
                map_differences(series, |change, secs| change / secs)
            }),
            Function::Sum
            | Function::Avg
            | Function::Min
            | Function::Max
            | Function::DatapointCount => self.aggregate(function, value),
            Function::MetricCount => match value {
                #[expect(clippy::cast_precision_loss, reason = "there are a few hundred")]
                Value::List(list) => Ok(Value::Number(list.len() as f64)),
                _ => fail("METRIC_COUNT takes a list of time series"),
            },
            Function::Period => match (first, value) {
                #[expect(clippy::cast_precision_loss, reason = "a period is a year at most")]
                (Expression::Id(id), Value::Series(series)) if self.metrics.contains(id) => {
                    Ok(Value::Number(series.step_ms as f64 / 1_000.0))
                }
                _ => fail("PERIOD takes the id of a metric"),
            },
            Function::TimeSeries => match value {
                Value::Number(number) => {
                    let points = finite(self.grid(self.step_ms)?.map(|at| (at, number)));
                    Ok(Value::Series(TimeSeries {
                        label: Arc::default(),
                        step_ms: self.step_ms,
                        points: Arc::new(points),
                    }))
                }
                _ => fail("TIME_SERIES takes a number"),
            },
            Function::Fill => self.fill(value, rest.first()),
            Function::If => {
                let yes = rest.first().map(|yes| self.value(yes)).transpose()?;
                let no = rest.get(1).map(|no| self.value(no)).transpose()?;
                self.choose(value, yes, no)
            }
            // Unreachable: `METRICS` is handled at the start of this function.
            Function::Metrics => self.metrics(None),
        }
    }

    fn metrics(&mut self, part: Option<&Expression>) -> Result<Value> {
        let part = match part {
            None => "",
            Some(Expression::Text(text)) => text,
            Some(_) => {
                return fail(
                    "METRICS takes one optional argument: a quoted string to match in query IDs",
                );
            }
        };
        let ids = self.metrics.iter().filter(|id| id.contains(part));
        let list = ids.filter_map(|id| match self.values.get(id) {
            Some(Value::Series(series)) => Some(series.clone()),
            _ => None,
        });
        let list: Vec<TimeSeries> = list.collect();
        self.charge_work(self.metrics.len() + list.len() * REFERENCE_WORK)?;
        Ok(Value::List(list))
    }

    /// Reduces a series to a number, or a list to a series.
    fn aggregate(&mut self, function: Function, value: Value) -> Result<Value> {
        let list = match value {
            Value::Number(_) => {
                return fail(format!(
                    "{} takes time series, not a number",
                    function.name()
                ));
            }
            Value::Series(series) => {
                self.charge_work(series.points.len())?;
                let values = series.points.iter().map(|(_, value)| *value);
                let total = values.fold(initial(function), |total, value| {
                    accumulate(function, total, value)
                });
                return Ok(Value::Number(finish(function, total, series.points.len())));
            }
            Value::List(list) => list,
        };
        self.charge_work(list.iter().map(|series| series.points.len()).sum())?;
        let mut by_time: BTreeMap<u64, f64> = BTreeMap::new();
        for (at, value) in list.iter().flat_map(|series| series.points.iter()) {
            let total = by_time.entry(*at).or_insert(initial(function));
            *total = accumulate(function, *total, *value);
        }
        let points = by_time
            .into_iter()
            .map(|(at, total)| (at, finish(function, total, list.len())));
        Ok(Value::Series(TimeSeries {
            label: Arc::default(),
            step_ms: list
                .iter()
                .map(|series| series.step_ms)
                .max()
                .unwrap_or(self.step_ms),
            points: Arc::new(finite(points)),
        }))
    }

    /// The start of every period in the range.
    fn grid(&mut self, step_ms: u64) -> Result<impl Iterator<Item = u64> + use<>> {
        let step_ms = step_ms.max(1_000);
        let first = self.from_ms - self.from_ms % step_ms.min(MINUTE_MS);
        let count = self.to_ms.saturating_sub(first).div_ceil(step_ms);
        if count > GRID_POINTS_MAX {
            return fail(format!(
                "the expression generates {count} points, and the limit is {GRID_POINTS_MAX}; use a longer period or a shorter time range"
            ));
        }
        self.charge_work(usize::try_from(count).unwrap_or(usize::MAX / 2))?;
        Ok((0..count).map(move |n| first + n * step_ms))
    }

    fn fill(&mut self, value: Value, filler: Option<&Expression>) -> Result<Value> {
        let filler = match filler {
            Some(Expression::FillMode(FillMode::Repeat)) => Filler::Repeat,
            Some(Expression::FillMode(FillMode::Linear)) => Filler::Linear,
            Some(other) => match self.value(other)? {
                Value::Number(number) => Filler::Number(number),
                Value::Series(series) => Filler::Series(series),
                Value::List(_) => {
                    return fail(
                        "FILL takes one time series, a number, REPEAT or LINEAR as its second argument",
                    );
                }
            },
            None => return fail("FILL requires a second argument"),
        };
        let filled = |scope: &mut Self, series: TimeSeries| {
            scope.charge_work(series.points.len())?;
            let mut times: Vec<u64> = scope.grid(series.step_ms)?.collect();
            times.extend(series.points.iter().map(|(at, _)| *at));
            times.sort_unstable();
            times.dedup();
            let points = Arc::new(finite(filler.fill(&series.points, &times)));
            Ok(TimeSeries { points, ..series })
        };
        match value {
            Value::Number(_) => fail("FILL takes a time series, not a number"),
            Value::Series(series) => filled(self, series).map(Value::Series),
            Value::List(list) => {
                let all = list.into_iter().map(|series| filled(self, series));
                all.collect::<Result<_>>().map(Value::List)
            }
        }
    }

    /// `IF`: where the condition has no point, the result has none.
    fn choose(&mut self, condition: Value, yes: Option<Value>, no: Option<Value>) -> Result<Value> {
        let Some(yes) = yes else {
            return fail("IF requires a second argument");
        };
        let condition = match condition {
            Value::Number(number) => {
                let nothing = Value::Series(TimeSeries {
                    step_ms: self.step_ms,
                    ..TimeSeries::default()
                });
                return Ok(if number == 0.0 {
                    no.unwrap_or(nothing)
                } else {
                    yes
                });
            }
            Value::Series(series) => series,
            Value::List(_) => {
                return fail("IF takes one time series or a number as its condition");
            }
        };
        let (yes, no) = match (Branch::new(yes), no.map(Branch::new).transpose()) {
            (Ok(yes), Ok(no)) => (yes, no),
            _ => return fail("IF takes one time series or a number for each case"),
        };
        self.charge_work(condition.points.len() * 2)?;
        let points = condition.points.iter().filter_map(|(at, condition)| {
            let value = if *condition == 0.0 {
                no.as_ref()?.at(*at)?
            } else {
                yes.at(*at).unwrap_or(0.0)
            };
            Some((*at, value))
        });
        let points = Arc::new(finite(points));
        Ok(Value::Series(TimeSeries {
            points,
            ..condition
        }))
    }
}

enum Branch {
    Number(f64),
    Series(TimeSeries),
}

impl Branch {
    fn new(value: Value) -> std::result::Result<Self, ()> {
        match value {
            Value::Number(number) => Ok(Self::Number(number)),
            Value::Series(series) => Ok(Self::Series(series)),
            Value::List(_) => Err(()),
        }
    }

    fn at(&self, at: u64) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Series(series) => value_at(&series.points, at),
        }
    }
}

fn value_at(points: &[(u64, f64)], at: u64) -> Option<f64> {
    let index = points.binary_search_by_key(&at, |(at, _)| *at).ok()?;
    Some(points[index].1)
}

/// How `FILL` replaces a missing point.
enum Filler {
    Number(f64),
    Series(TimeSeries),
    Repeat,
    Linear,
}

impl Filler {
    fn fill<'a>(
        &'a self,
        points: &'a [(u64, f64)],
        times: &'a [u64],
    ) -> impl Iterator<Item = (u64, f64)> + 'a {
        times.iter().filter_map(move |at| {
            let next = match points.binary_search_by_key(at, |(at, _)| *at) {
                Ok(index) => return Some(points[index]),
                Err(next) => next,
            };
            let before = || points[..next].last();
            let value = match self {
                Self::Number(number) => *number,
                Self::Series(series) => value_at(&series.points, *at)?,
                Self::Repeat => before()?.1,
                #[expect(clippy::cast_precision_loss, reason = "times have 42 bits")]
                Self::Linear => {
                    let ((from, a), (to, b)) = (before()?, points.get(next)?);
                    a + (b - a) * (at - from) as f64 / (to - from) as f64
                }
            };
            Some((*at, value))
        })
    }
}

fn finite(points: impl Iterator<Item = (u64, f64)>) -> Vec<(u64, f64)> {
    let mut points: Vec<_> = points.filter(|(_, value)| value.is_finite()).collect();
    points.shrink_to_fit();
    points
}

/// Maps each pair of consecutive points. `change` receives their difference and the seconds between them.
fn map_differences(series: &TimeSeries, change: impl Fn(f64, f64) -> f64) -> Vec<(u64, f64)> {
    #[expect(clippy::cast_precision_loss, reason = "times have 42 bits")]
    let pairs = series.points.windows(2).map(|pair| {
        let secs = (pair[1].0 - pair[0].0) as f64 / 1_000.0;
        (pair[1].0, change(pair[1].1 - pair[0].1, secs))
    });
    finite(pairs)
}

/// An aggregate's total before its first value.
const fn initial(function: Function) -> f64 {
    match function {
        Function::Min | Function::Max => f64::NAN,
        _ => 0.0,
    }
}

fn accumulate(function: Function, total: f64, value: f64) -> f64 {
    match function {
        Function::Min => total.min(value),
        Function::Max => total.max(value),
        Function::DatapointCount => total + 1.0,
        _ => total + value,
    }
}

/// An aggregate's result. `count` is how many values there could be: those that are missing count as 0 in an average.
#[expect(clippy::cast_precision_loss, reason = "there are some thousands")]
fn finish(function: Function, total: f64, count: usize) -> f64 {
    match function {
        Function::Avg => total / count as f64,
        _ => total,
    }
}

fn apply(operator: Operator, a: f64, b: f64) -> f64 {
    let truth = |condition: bool| f64::from(u8::from(condition));
    match operator {
        Operator::Or => truth(a != 0.0 || b != 0.0),
        Operator::And => truth(a != 0.0 && b != 0.0),
        Operator::Equal => truth(a == b),
        Operator::NotEqual => truth(a != b),
        Operator::LessOrEqual => truth(a <= b),
        Operator::GreaterOrEqual => truth(a >= b),
        Operator::Less => truth(a < b),
        Operator::Greater => truth(a > b),
        Operator::Plus => a + b,
        Operator::Minus => a - b,
        Operator::Multiply => a * b,
        Operator::Divide => a / b,
        Operator::Power => a.powf(b),
    }
}

/// A full outer join of two series on their timestamps.
struct OuterJoin<'a> {
    a: &'a [(u64, f64)],
    b: &'a [(u64, f64)],
}

impl<'a> OuterJoin<'a> {
    fn new(a: &'a TimeSeries, b: &'a TimeSeries) -> Self {
        Self {
            a: &a.points,
            b: &b.points,
        }
    }
}

impl Iterator for OuterJoin<'_> {
    type Item = (u64, Option<f64>, Option<f64>);

    fn next(&mut self) -> Option<Self::Item> {
        let (a, b) = (self.a.first(), self.b.first());
        let at = a.into_iter().chain(b).map(|(at, _)| *at).min()?;
        let take = |points: &mut &[(u64, f64)]| {
            let (first, rest) = points.split_first()?;
            (first.0 == at).then(|| {
                *points = rest;
                first.1
            })
        };
        let a = take(&mut self.a);
        let b = take(&mut self.b);
        Some((at, a, b))
    }
}
