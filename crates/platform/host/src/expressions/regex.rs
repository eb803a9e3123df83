//! Regular expressions whose compilation and matching are charged to a [`Budget`].
//!
//! A search cannot be interrupted, and its worst case is thousands of times its usual cost. This module therefore steps through
//! the lazy DFA of `regex-automata` itself, and charges for the transitions that really have to be computed.

use std::sync::{Mutex, PoisonError};

use levada_policy::work::Budget;
use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{NFA, WhichCaptures};
use regex_syntax::ast::parse::Parser;
use regex_syntax::hir::translate::TranslatorBuilder;
use thiserror::Error;

use super::regex_source::{class_cost, with_ascii_classes};

const SOURCE_BYTES_MAX: usize = 8 * 1024;
const COMPILED_BYTES_MAX: usize = 1024 * 1024;
/// The work for each byte of the source, of the compiled form, of a DFA state and of the searched text.
const SOURCE_BYTE_COST: usize = 512;
const COMPILED_BYTE_COST: usize = 8;
const STATE_BYTE_COST: usize = 16;
const TEXT_BYTE_COST: usize = 4;

/// Why a regular expression is rejected.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum RegexError {
    /// The source is too long.
    #[error("the regular expression exceeds the length limit of {SOURCE_BYTES_MAX} bytes")]
    TooLong,
    /// The compiled form is too large.
    #[error("the compiled regular expression exceeds the size limit of {COMPILED_BYTES_MAX} bytes")]
    TooLarge,
    /// The syntax is invalid or unsupported.
    #[error("invalid regular expression: {0}")]
    Syntax(String),
}

fn syntax(error: impl ToString) -> RegexError {
    RegexError::Syntax(error.to_string())
}

/// A user's regular expression.
#[derive(Debug)]
pub struct Regex {
    dfa: Box<DFA>,
    states: Box<Mutex<States>>,
}

/// The part of the DFA that has been computed.
#[derive(Debug)]
struct States {
    cache: Cache,
    /// The size of the largest state so far. A transition costs as much as the states that it connects.
    largest_bytes: usize,
}

impl States {
    /// Computes a transition. Returns `None` if the budget is exhausted.
    fn extend<T>(
        &mut self,
        budget: &Budget,
        step: impl FnOnce(&mut Cache) -> Option<T>,
    ) -> Option<T> {
        let before = self.cache.memory_usage();
        let state = step(&mut self.cache)?;
        self.largest_bytes = self
            .largest_bytes
            .max(self.cache.memory_usage().saturating_sub(before));
        budget
            .spend(self.largest_bytes * STATE_BYTE_COST)
            .then_some(state)
    }
}

impl Regex {
    /// Compiles an expression that can match anywhere in a text.
    ///
    /// # Errors
    /// It is invalid or exceeds a limit.
    pub fn new(source: &str, budget: &Budget) -> Result<Self, RegexError> {
        if source.len() > SOURCE_BYTES_MAX {
            return Err(RegexError::TooLong);
        }
        let spend = |work| budget.spend(work).then_some(()).ok_or(RegexError::TooLarge);
        let source = with_ascii_classes(source);
        spend(source.len() * SOURCE_BYTE_COST)?;
        let ast = Parser::new()
            .parse(&source)
            .map_err(|error| syntax(error.kind()))?;
        spend(class_cost(&ast))?;
        let mut translator = TranslatorBuilder::new().utf8(false).build();
        let hir = translator
            .translate(&source, &ast)
            .map_err(|error| syntax(error.kind()))?;
        let affordable =
            usize::try_from(budget.remaining()).unwrap_or(usize::MAX) / COMPILED_BYTE_COST;
        let config = NFA::config()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(affordable.min(COMPILED_BYTES_MAX)));
        let nfa = NFA::compiler().configure(config).build_from_hir(&hir).ok();
        spend(nfa.as_ref().map_or(COMPILED_BYTES_MAX, NFA::memory_usage) * COMPILED_BYTE_COST)?;
        let dfa = DFA::builder()
            .configure(DFA::config().skip_cache_capacity_check(true))
            .build_from_nfa(nfa.ok_or(RegexError::TooLarge)?)
            .map_err(syntax)?;
        let states = States {
            cache: dfa.create_cache(),
            largest_bytes: 0,
        };
        Ok(Self {
            dfa: Box::new(dfa),
            states: Box::new(Mutex::new(states)),
        })
    }

    /// Compiles an expression that must match a whole text.
    ///
    /// # Errors
    /// It is invalid or exceeds a limit.
    pub fn anchored(source: &str, budget: &Budget) -> Result<Self, RegexError> {
        Self::new(&format!("^(?:{source})$"), budget)
    }

    /// Whether the expression matches.
    pub fn is_match(&self, text: &str, budget: &Budget) -> bool {
        budget.spend(text.len() * TEXT_BYTE_COST) && self.search(text, budget) == Some(true)
    }

    /// Returns `None` if the budget is exhausted. The DFA is configured never to give up.
    fn search(&self, text: &str, budget: &Budget) -> Option<bool> {
        let (dfa, input) = (&self.dfa, Input::new(text));
        let states = &mut *self.states.lock().unwrap_or_else(PoisonError::into_inner);
        if states.largest_bytes == 0 {
            states.extend(budget, |cache| dfa.start_state_forward(cache, &input).ok())?;
        }
        let mut state = dfa.start_state_forward(&mut states.cache, &input).ok()?;
        for byte in text.bytes() {
            // Only match and dead states have tags.
            if state.is_tagged() {
                break;
            }
            state = match dfa.next_state_untagged(&states.cache, state, byte) {
                next if next.is_unknown() => {
                    states.extend(budget, |cache| dfa.next_state(cache, state, byte).ok())?
                }
                next => next,
            };
        }
        Some(
            state.is_match()
                || dfa
                    .next_eoi_state(&mut states.cache, state)
                    .ok()?
                    .is_match(),
        )
    }
}

#[cfg(test)]
mod tests {
    use levada_policy::work::{WORK_MAX, WorkLimitExceeded};
    use proptest::prelude::*;

    use super::*;

    fn matches(
        source: &str,
        text: &str,
        limit: u64,
    ) -> Result<Result<bool, RegexError>, WorkLimitExceeded> {
        Budget::run(limit, |budget| {
            Ok(Regex::new(source, budget)?.is_match(text, budget))
        })
    }

    #[test]
    fn costly_classes_are_rejected_before_they_are_expanded() {
        for class in [
            r"\p{Any}",
            r"[\x00-\x{10FFFF}]",
            r"[a\S]",
            r"[a\W]",
            "[a[:^alpha:]]",
        ] {
            let source = format!("(?i){}", class.repeat(100));
            assert_eq!(
                matches(&source, "", WORK_MAX),
                Err(WorkLimitExceeded),
                "{class}"
            );
        }
        assert_eq!(
            matches(r"(?i)^\pL+ \w{1,255}\W\b\d$", "É b-1", WORK_MAX),
            Ok(Ok(true))
        );
    }

    #[test]
    fn a_small_budget_is_not_reported_as_the_size_limit() {
        assert_eq!(matches("a{9999}", "", 10_000), Err(WorkLimitExceeded));
        assert_eq!(matches("a{9999}", "", WORK_MAX), Ok(Ok(false)));
        assert_eq!(
            matches("a{999}{999}", "", WORK_MAX),
            Ok(Err(RegexError::TooLarge))
        );
    }

    #[test]
    fn search_is_costly_only_if_it_creates_many_states() {
        let text: String = (0..10_000).map(|n| format!("{n:b}")).collect();
        assert_eq!(matches("[01]{30}2", &text, 2_000_000), Ok(Ok(false)));
        assert_eq!(
            matches("1[01]{30}2", &text, 2_000_000),
            Err(WorkLimitExceeded)
        );
    }

    proptest! {
        #[test]
        fn results_agree_with_the_regex_crate(
            source in r"(\^?([aé.]|\[\^a\]|\(a\|éb\))[*+?]?\$?\|?){0,4}",
            texts in prop::collection::vec("[abé\n]{0,6}", 8),
        ) {
            let budget = Budget::unlimited();
            let own = Regex::new(&source, &budget).unwrap();
            let reference = regex::Regex::new(&source).unwrap();
            for text in texts {
                prop_assert_eq!(own.is_match(&text, &budget), reference.is_match(&text));
            }
        }
    }
}
