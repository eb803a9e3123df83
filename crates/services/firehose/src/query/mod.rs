//! The jq queries that extract partition keys, such as `{customer: .id, year: .at | strftime("%Y")}`.
//!
//! Queries and records are untrusted, and jaq has no resource limits. [`instrument`] therefore rewrites a query so that every step
//! is charged to a per-record [`budget`], and [`builtins`] replaces the functions whose cost is not linear.

mod budget;
mod builtins;
mod instrument;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::str::from_utf8;
use std::thread;

use jaq_core::load::parse::{Def, Term};
use jaq_core::load::{Arena, File, Loader, parse};
use jaq_core::{Compiler, Ctx, Filter, Vars};
use jaq_json::Val;

use self::budget::Budget;
use self::builtins::{Evaluation, Metered, parse_json};
use crate::record::Record;
use crate::store::KEY_BYTES_MAX;

/// Maximum number of words and punctuation characters in a query. Each can add a level of nesting.
const TOKENS_MAX: usize = 512;
/// jaq parses, compiles and evaluates recursively. This stack holds the deepest query, even in a debug build.
const STACK_BYTES: usize = 64 << 20;

pub(crate) type PartitionKeys = BTreeMap<String, String>;

/// A validated query.
#[derive(Clone)]
pub(crate) struct Query {
    code: String,
    /// The keys of the result, if the query is an object with literal keys.
    names: Option<Vec<String>>,
}

pub(crate) struct Compiled {
    filter: Filter<Metered>,
    names: Option<Vec<String>>,
}

impl Query {
    pub(crate) fn parse(code: &str) -> Result<Self, String> {
        let mut query = Self {
            code: code.to_owned(),
            names: None,
        };
        query.names = query
            .with_compiled(|compiled| compiled.names.clone())
            .map_err(|reason| format!("Invalid MetadataExtractionQuery: {reason}."))?;
        Ok(query)
    }

    pub(crate) fn may_return(&self, name: &String) -> bool {
        self.names.as_ref().is_none_or(|names| names.contains(name))
    }

    /// Compiles the query and runs `job`, on a thread with a large enough stack. It blocks until then.
    pub(crate) fn with_compiled<T: Send>(
        &self,
        job: impl FnOnce(&Compiled) -> T + Send,
    ) -> Result<T, String> {
        thread::scope(|scope| {
            thread::Builder::new()
                .stack_size(STACK_BYTES)
                .spawn_scoped(scope, || Ok(job(&Compiled::new(&self.code)?)))
                .map_err(|error| format!("failed to start a thread: {error}"))?
                .join()
                .map_err(|_| "the jq engine failed")?
        })
    }
}

impl Compiled {
    fn new(code: &str) -> Result<Self, String> {
        if code
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .count()
            > TOKENS_MAX
        {
            return Err(format!(
                "the query has more than {TOKENS_MAX} spaces and punctuation characters"
            ));
        }
        let syntax_error = "expected a jq query such as {customer: .customer_id}";
        let arena = Arena::default();
        let mut body = parse(code, |parser| parser.term()).ok_or(syntax_error)?;
        let names = match &body {
            Term::Obj(members) => members
                .iter()
                .map(|(key, _)| instrument::string_literal(key))
                .collect(),
            _ => None,
        };
        instrument::rewrite(&mut body)?;
        let mut definitions: Vec<Def<&str>> = builtins::definitions();
        // jaq's loader accepts a syntax tree only as a definition, so wrap the query in one.
        definitions.push(Def {
            name: "_query",
            args: Vec::new(),
            body,
        });
        let modules = Loader::new(definitions).load(
            &arena,
            File {
                code: "_query",
                path: (),
            },
        );
        #[expect(clippy::disallowed_methods, reason = "the query is instrumented")]
        let filter = Compiler::default()
            .with_funs(builtins::natives())
            .compile(modules.map_err(|_| syntax_error)?)
            .map_err(|_| "the query uses an undefined variable, or calls a function with the wrong number of arguments")?;
        Ok(Self { filter, names })
    }

    pub(crate) fn run(&self, record: &Record) -> Result<PartitionKeys, String> {
        let input = parse_json(&record.data)?;
        // A bug in jaq must fail one record, not block its delivery stream.
        let output = catch_unwind(AssertUnwindSafe(|| self.first_output(input, record.at_ms)));
        let Val::Obj(members) = output.map_err(|_| "The query failed on this record")?? else {
            return Err("The query did not return an object".to_owned());
        };
        let mut keys = PartitionKeys::new();
        for (name, value) in members.iter() {
            let Val::TStr(name) = name else { continue };
            let name = String::from_utf8_lossy(name).into_owned();
            let value = match value {
                Val::TStr(text) => {
                    let text = from_utf8(text)
                        .map_err(|_| format!("partitionKeys values must be UTF-8: {name}"))?;
                    // Truncating saves memory. One character over the limit remains, so the value still fails the key
                    // length check.
                    text.chars().take(KEY_BYTES_MAX + 1).collect()
                }
                Val::Num(_) | Val::Bool(_) => value.to_string(),
                _ => String::new(),
            };
            // Reject an empty value only if the keys are literal: a computed object may have extra members that the
            // prefix does not use.
            if value.is_empty() && self.names.is_some() {
                return Err(format!(
                    "partitionKeys values must not be null or empty: {name}"
                ));
            }
            keys.insert(name, value);
        }
        Ok(keys)
    }

    fn first_output(&self, input: Val, now_ms: u64) -> Result<Val, String> {
        let budget = Budget::for_input(&input);
        let evaluation = Evaluation {
            lut: &self.filter.lut,
            budget: &budget,
            now_ms,
        };
        let context = Ctx::<Metered>::new(evaluation, Vars::new([]));
        let output = self.filter.id.run((context, input)).next();
        output
            .unwrap_or(Ok(Val::Null))
            .map_err(|exception| match exception.get_err() {
                Ok(error) => error.to_string(),
                Err(_) => "The query exceeded its work limit on this record".to_owned(),
            })
    }
}
