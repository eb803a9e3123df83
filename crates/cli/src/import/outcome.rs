//! Reports the outcome for each definition as text or JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::definitions::{StringMap, is_document, is_same};
use crate::cluster::align;
use crate::display::one_line;

/// Maximum characters of a value in the text output.
const VALUE_CHARS_MAX: usize = 100;

/// An attribute or a tag that does not have the desired value.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Difference {
    pub(super) what: String,
    pub(super) is: Option<String>,
    pub(super) desired: String,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Outcome {
    Created,
    /// Created, but its endpoint has yet to confirm.
    CreatedUnconfirmed,
    Same,
    /// The resource existed and was updated.
    Changed,
    /// The resource exists with other settings and was not updated.
    Differs,
    Rejected(String),
}

#[derive(Debug)]
pub(super) struct Row {
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) outcome: Outcome,
    pub(super) differences: Vec<Difference>,
}

/// Compares the actual values with the desired ones. Servers omit some attributes that have default values; for a
/// missing one, `is_default` decides whether the desired value is the default.
pub(super) fn differences(
    desired: &StringMap,
    there: &StringMap,
    is_default: impl Fn(&str, &str) -> bool,
) -> Vec<Difference> {
    let differing = desired
        .iter()
        .filter(|(name, value)| match there.get(*name) {
            Some(is) => !is_same(is, value),
            None => is_document(value) || !is_default(name, value),
        });
    let difference = |(name, value): (&String, &String)| Difference {
        what: name.clone(),
        is: there.get(name).cloned(),
        desired: value.clone(),
    };
    differing.map(difference).collect()
}

impl Row {
    fn describe(&self, is_dry_run: bool) -> String {
        let outcome = match (&self.outcome, is_dry_run) {
            (Outcome::Created, false) => "created",
            (Outcome::CreatedUnconfirmed, false) => "created, pending confirmation",
            (Outcome::Created, true) => "would be created",
            (Outcome::CreatedUnconfirmed, true) => "would be created, pending confirmation",
            (Outcome::Same, _) => "up to date",
            (Outcome::Changed, false) => "changed",
            (Outcome::Changed, true) => "would be changed",
            (Outcome::Differs, _) => "exists with different settings",
            (Outcome::Rejected(why), _) => {
                return format!("failed: {}", one_line(why, 4 * VALUE_CHARS_MAX));
            }
        };
        if self.differences.is_empty() {
            return outcome.to_owned();
        }
        let is_changed = self.outcome == Outcome::Changed;
        let shown = |Difference { what, is, desired }: &Difference| {
            let is = is.as_ref().map(|is| one_line(is, VALUE_CHARS_MAX));
            let desired = one_line(desired, VALUE_CHARS_MAX);
            match is {
                Some(is) if is_changed => format!("{what} from {is} to {desired}"),
                None if is_changed => format!("{what} to {desired}"),
                Some(is) => format!("{what} is {is} and should be {desired}"),
                None => format!("{what} is not set and should be {desired}"),
            }
        };
        let shown: Vec<String> = self.differences.iter().map(shown).collect();
        format!("{outcome}: {}", shown.join("; "))
    }

    fn document(&self) -> Value {
        let outcome = match &self.outcome {
            Outcome::Created | Outcome::CreatedUnconfirmed => "made",
            Outcome::Same => "same",
            Outcome::Changed => "changed",
            Outcome::Differs => "differs",
            Outcome::Rejected(_) => "refused",
        };
        let error = match &self.outcome {
            Outcome::Rejected(why) => Some(why),
            _ => None,
        };
        let differences = self.differences.iter().map(|difference| {
            json!({ "what": difference.what, "is": difference.is, "wanted": difference.desired })
        });
        json!({
            "kind": self.kind,
            "name": self.name,
            "outcome": outcome,
            "error": error,
            "differences": differences.collect::<Vec<_>>(),
        })
    }
}

/// The whole report as JSON.
pub(super) fn document(rows: &[Row], notes: &[String], is_dry_run: bool) -> String {
    let rows: Vec<Value> = rows.iter().map(Row::document).collect();
    let document = json!({ "dry_run": is_dry_run, "results": rows, "notes": notes });
    format!("{document:#}\n")
}

/// The whole report as text.
pub(super) fn format_report(rows: &[Row], notes: &[String], is_dry_run: bool) -> String {
    let mut out = String::new();
    let table: Vec<Vec<String>> = rows
        .iter()
        .map(|row| {
            let name = one_line(&row.name, 2 * VALUE_CHARS_MAX);
            vec![row.kind.to_owned(), name, row.describe(is_dry_run)]
        })
        .collect();
    align(&mut out, &table);
    for note in notes {
        // Writing to a String does not fail.
        let _ = writeln!(out, "note: {}", one_line(note, 4 * VALUE_CHARS_MAX));
    }
    let count =
        |predicate: fn(&Outcome) -> bool| rows.iter().filter(|row| predicate(&row.outcome)).count();
    let made = count(|outcome| matches!(outcome, Outcome::Created | Outcome::CreatedUnconfirmed));
    let changed = count(|outcome| *outcome == Outcome::Changed);
    let same = count(|outcome| *outcome == Outcome::Same);
    let differ = count(|outcome| *outcome == Outcome::Differs);
    let rejected = count(|outcome| matches!(outcome, Outcome::Rejected(_)));
    let _ = write!(out, "{made} created, {changed} changed, {same} up to date");
    if differ > 0 {
        let _ = write!(
            out,
            ", {differ} with different settings (use --update to change them)"
        );
    }
    if rejected > 0 {
        let _ = write!(out, ", {rejected} failed");
    }
    let _ = writeln!(
        out,
        "{}",
        if is_dry_run {
            "; this was a dry run"
        } else {
            ""
        }
    );
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_attribute_matches_default_value() {
        let texts = |of: &[(&str, &str)]| -> StringMap {
            of.iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect()
        };
        let desired = texts(&[("A", "1"), ("B", "{}"), ("C", "2"), ("D", "3")]);
        let there = texts(&[("C", "2"), ("D", "4")]);
        let found = differences(&desired, &there, |name, _| name == "A");
        let found: Vec<&str> = found
            .iter()
            .map(|difference| difference.what.as_str())
            .collect();
        assert_eq!(found, ["B", "D"]);
    }
}
