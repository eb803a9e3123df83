//! Evaluates the syntax tree: merges or replaces the values of each key, and looks up substitutions.
//!
//! A substitution finds the final value of a key in the whole file. Only in an assignment to that same key it finds the
//! value before this assignment. So the resolver remembers the assignments that it is evaluating, and a lookup that
//! meets one of them uses only those before it.

use std::collections::{BTreeMap, BTreeSet};

use super::parse::{Layer, Object, Piece, Raw, Substitution};
use super::{Found, Members, Problem, Value, problem};

/// The deepest recursion: nested objects, and substitutions that lead to others.
const DEPTH_MAX: usize = 100;
/// Maximum number of evaluated values. Every 64 bytes of text count as one more value.
const WORK_MAX: usize = 512 * 1024;
const TEXT_BYTES: usize = 64;

/// A value that is assigned to a key.
enum Given<'a> {
    Written(&'a Layer),
    /// Evaluated already, by a substitution.
    Known(Found),
}

/// The combined value of a key.
enum Shape<'a> {
    Nothing,
    Plain(Found),
    /// Objects that are merged, the oldest first.
    Object(usize, Vec<Part<'a>>),
}

enum Part<'a> {
    Written(&'a Object),
    Known(Members),
}

struct Resolver<'a> {
    root: &'a Object,
    variable: &'a dyn Fn(&str) -> Option<String>,
    /// The numbers of the assignments that are being evaluated.
    open: Vec<usize>,
    depth: usize,
    work: usize,
}

/// Evaluates a whole file.
pub(super) fn resolve(
    root: &Object,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Members, Problem> {
    let mut resolver = Resolver {
        root,
        variable,
        open: Vec::new(),
        depth: 0,
        work: 0,
    };
    resolver.members(1, &[Part::Written(root)])
}

impl<'a> Resolver<'a> {
    fn members(&mut self, line: usize, parts: &[Part<'a>]) -> Result<Members, Problem> {
        let mut keys: BTreeSet<String> = BTreeSet::new();
        for part in parts {
            match part {
                Part::Written(object) => keys.extend(object.keys().cloned()),
                Part::Known(members) => keys.extend(members.keys().cloned()),
            }
        }
        let mut members = BTreeMap::new();
        for key in keys {
            let given = self.under(line, parts, &key)?;
            if let Some(found) = self.evaluate(line, given)? {
                members.insert(key, found);
            }
        }
        Ok(members)
    }

    /// The value of a key with these assignments.
    fn evaluate(
        &mut self,
        line: usize,
        mut given: Vec<Given<'a>>,
    ) -> Result<Option<Found>, Problem> {
        self.spend(line, 1)?;
        if let (1, Some(Given::Known(_))) = (given.len(), given.first())
            && let Some(Given::Known(found)) = given.pop()
        {
            return Ok(Some(found));
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return problem(line, "objects or substitutions are nested too deeply");
        }
        let found = match self.shape(given)? {
            Shape::Nothing => None,
            Shape::Plain(found) => Some(found),
            Shape::Object(line, parts) => Some(Found {
                line,
                value: Value::Object(self.members(line, &parts)?),
            }),
        };
        self.depth -= 1;
        Ok(found)
    }

    /// Combines assignments from last to first, merging objects until a non-object value is reached.
    fn shape(&mut self, mut given: Vec<Given<'a>>) -> Result<Shape<'a>, Problem> {
        let is_open = |one: &Given<'_>| matches!(one, Given::Written(layer) if self.open.contains(&layer.number));
        let end = given.iter().position(is_open).unwrap_or(given.len());
        given.truncate(end);
        let mut begin = 0;
        let mut parts = Vec::new();
        while let Some(one) = given.pop() {
            let found = match one {
                Given::Written(layer) => match &layer.raw {
                    Raw::Object(object) => {
                        begin = layer.line;
                        parts.push(Part::Written(object));
                        continue;
                    }
                    Raw::Pieces(pieces) => {
                        self.open.push(layer.number);
                        let found = self.join(layer.line, pieces)?;
                        self.open.pop();
                        found
                    }
                },
                Given::Known(found) => Some(found),
            };
            match found {
                None => {}
                Some(Found {
                    line,
                    value: Value::Object(members),
                }) => {
                    begin = line;
                    parts.push(Part::Known(members));
                }
                Some(found) if parts.is_empty() => return Ok(Shape::Plain(found)),
                Some(_) => break,
            }
        }
        parts.reverse();
        Ok(if parts.is_empty() {
            Shape::Nothing
        } else {
            Shape::Object(begin, parts)
        })
    }

    /// Concatenates pieces into one value. None if they are only substitutions without a value.
    fn join(&mut self, line: usize, pieces: &'a [Piece]) -> Result<Option<Found>, Problem> {
        let mut found = Vec::new();
        let mut text = String::new();
        for piece in pieces {
            match piece {
                Piece::Text { text: t, is_quoted } => {
                    self.spend(line, t.len() / TEXT_BYTES)?;
                    text.push_str(t);
                    let value = if t == "null" && !is_quoted {
                        Value::Null
                    } else {
                        Value::Text(t.clone())
                    };
                    found.push(Found { line, value });
                }
                Piece::Blank(blank) => text.push_str(blank),
                Piece::Substitution(substitution) => {
                    let substituted = self.lookup(substitution)?;
                    match substituted.as_ref().map(|found| &found.value) {
                        Some(Value::Text(t)) => {
                            self.spend(line, t.len() / TEXT_BYTES)?;
                            text.push_str(t);
                        }
                        Some(Value::Null) => text.push_str("null"),
                        _ => {}
                    }
                    found.extend(substituted);
                }
                Piece::List(items) => {
                    let mut list = Vec::new();
                    for item in items {
                        let given = item.iter().map(Given::Written).collect();
                        list.extend(self.evaluate(line, given)?);
                    }
                    let value = Value::List(list);
                    found.push(Found { line, value });
                }
                Piece::Object(layers) => {
                    let given = layers.iter().map(Given::Written).collect();
                    found.extend(self.evaluate(line, given)?);
                }
            }
        }
        if pieces.len() < 2 || found.is_empty() {
            return Ok(found.pop());
        }
        let is = |predicate: fn(&Value) -> bool| found.iter().all(|one| predicate(&one.value));
        if is(|value| matches!(value, Value::List(_))) {
            let lists = found.into_iter().filter_map(|one| match one.value {
                Value::List(items) => Some(items),
                _ => None,
            });
            let value = Value::List(lists.flatten().collect());
            return Ok(Some(Found { line, value }));
        }
        if is(|value| matches!(value, Value::Object(_))) {
            return self.evaluate(line, found.into_iter().map(Given::Known).collect());
        }
        if is(|value| matches!(value, Value::Text(_) | Value::Null)) {
            let value = Value::Text(text);
            return Ok(Some(Found { line, value }));
        }
        problem(
            line,
            "cannot concatenate values of different types; check for a missing comma or line break",
        )
    }

    fn lookup(&mut self, substitution: &Substitution) -> Result<Option<Found>, Problem> {
        let Substitution {
            line,
            path,
            is_optional,
        } = substitution;
        let mut parts = vec![Part::Written(self.root)];
        let mut found = None;
        for (index, key) in path.iter().enumerate() {
            let given = self.under(*line, &parts, key)?;
            if index + 1 == path.len() {
                found = self.evaluate(*line, given)?;
                break;
            }
            match self.shape(given)? {
                Shape::Object(_, below) => parts = below,
                _ => break,
            }
        }
        if found.is_some() {
            return Ok(found);
        }
        let name = path.join(".");
        match (self.variable)(&name) {
            Some(text) => Ok(Some(Found {
                line: *line,
                value: Value::Text(text),
            })),
            None if *is_optional => Ok(None),
            None => problem(
                *line,
                format!(
                    "${{{name}}} is not defined in the file or the environment; write \
                     ${{?{name}}} to make it optional"
                ),
            ),
        }
    }

    /// All assignments to a key in objects that are merged.
    fn under(
        &mut self,
        line: usize,
        parts: &[Part<'a>],
        key: &str,
    ) -> Result<Vec<Given<'a>>, Problem> {
        let mut given = Vec::new();
        for part in parts {
            match part {
                Part::Written(object) => {
                    given.extend(object.get(key).into_iter().flatten().map(Given::Written));
                }
                Part::Known(members) => {
                    if let Some(found) = members.get(key) {
                        self.spend(line, size(found))?;
                        given.push(Given::Known(found.clone()));
                    }
                }
            }
        }
        Ok(given)
    }

    fn spend(&mut self, line: usize, work: usize) -> Result<(), Problem> {
        self.work += work;
        if self.work > WORK_MAX {
            return problem(
                line,
                "the file's substitutions expand beyond the size limit",
            );
        }
        Ok(())
    }
}

/// The number of values in a value, including itself.
fn size(found: &Found) -> usize {
    1 + match &found.value {
        Value::Null | Value::Text(_) => 0,
        Value::List(items) => items.iter().map(size).sum(),
        Value::Object(members) => members.values().map(size).sum(),
    }
}
