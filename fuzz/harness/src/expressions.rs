//! Harnesses for users' expressions. Each input is an expression, then the text to evaluate it on.
#![expect(clippy::disallowed_methods, reason = "fuzzing runs without a node")]

use levada_host::expressions::Regex;
use levada_policy::filter::{FilterAttribute, FilterIndex, FilterPolicy, FilterScope};
use levada_policy::pattern::Pattern;
use levada_policy::work::{Budget, WORK_MAX};
use serde_json::Value;

/// Instrumented code is far slower. Any work that the budget misses still exceeds the fuzzer's time limit.
const WORK: u64 = WORK_MAX / 25;

/// A regular expression, a filter pattern of Logs, an event pattern or a filter policy.
pub fn patterns(data: &[u8]) -> bool {
    let input = String::from_utf8_lossy(data);
    let (text, value) = input.split_once('\0').unwrap_or((&input, ""));
    let event: Value = serde_json::from_str(value).unwrap_or_default();
    let accepts = |run: &dyn Fn(&Budget) -> bool| Budget::run(WORK, run) == Ok(true);
    // Almost any text is a regular expression and a list of terms, so only a match counts as acceptance.
    accepts(&|budget| {
        Regex::anchored(text, budget).is_ok_and(|regex| regex.is_match(value, budget))
    }) | accepts(&|budget| {
        levada_logs::Pattern::parse(text, budget)
            .is_ok_and(|pattern| pattern.matches(value, budget))
    }) | accepts(&|budget| levada_logs::has_embedded_metrics(text, budget))
        | accepts(&|budget| {
            Pattern::parse(text)
                .map(|pattern| {
                    (
                        pattern.matches(&event, budget),
                        pattern.mismatch(value, budget),
                    )
                })
                .is_ok()
        })
        | accepts(&|budget| filter(text, value, FilterScope::MessageAttributes, budget))
        | accepts(&|budget| filter(text, value, FilterScope::MessageBody, budget))
}

fn filter(policy: &str, value: &str, scope: FilterScope, budget: &Budget) -> bool {
    let Ok(policy) = FilterPolicy::parse(policy, scope) else {
        return false;
    };
    let attributes =
        [("a", "String"), ("b", "Number"), ("c", "String.Array")].map(|(name, data_type)| {
            FilterAttribute {
                name,
                data_type,
                value,
            }
        });
    let matches = policy.matches_message(&attributes, value, budget);
    let is_explained = policy.mismatch(&attributes, value, budget).is_some();
    assert!(
        budget.is_exhausted() || matches != is_explained,
        "the explanation disagrees with its policy"
    );
    let mut index = FilterIndex::new();
    index.insert(0, policy);
    let found = index.matching_message(&attributes, value, budget).len();
    assert!(
        budget.is_exhausted() || found == usize::from(matches),
        "the index disagrees with its policy"
    );
    index.remove(&0)
}

/// A schedule expression, an input path or an input template of a rule.
pub fn transformers(data: &[u8]) -> bool {
    let input = String::from_utf8_lossy(data);
    let (text, event) = input.split_once('\0').unwrap_or((&input, ""));
    levada_events::fuzz_rule_setting(text, event)
}

/// The input of `CreateSchedule`, or a pipe's input template and a message body.
pub fn schedules_and_pipes(data: &[u8]) -> bool {
    match String::from_utf8_lossy(data).split_once('\0') {
        Some((template, body)) => levada_pipes::fuzz_template(template, body),
        None => levada_scheduler::fuzz_schedule(data),
    }
}
