//! A partition's state as ordered rows, and the changes between two such states.
//!
//! The engine produces them, and the checkpoint store divides them into pages without interpreting them.

use std::ops::Range;

use bytes::Bytes;

/// A key and its value.
pub type Row = (Bytes, Bytes);

/// Turns an earlier set of rows into a later one. Earlier rows outside the retained ranges are deleted.
///
/// The changes also apply to any state between the two, because the retained rows were the same throughout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    rows: Vec<Row>,
    retained: Vec<Range<Bytes>>,
}

impl Changes {
    /// Sorts the arguments. Keys must be unique, and the ranges must overlap neither each other nor the rows.
    pub fn new(mut rows: Vec<Row>, mut retained: Vec<Range<Bytes>>) -> Self {
        // The stable sort is faster here, because the input consists of long sorted runs.
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        retained.retain(|range| !range.is_empty());
        retained.sort_by(|a, b| a.start.cmp(&b.start));
        let changes = Self { rows, retained };
        debug_assert!(changes.rows.is_sorted_by(|a, b| a.0 < b.0));
        debug_assert!(changes.retained.is_sorted_by(|a, b| a.end <= b.start));
        debug_assert!(!changes.rows.iter().any(|(key, _)| changes.retains(key)));
        changes
    }

    /// The rows that are new or may have changed, in key order.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// The first retained range that ends after `key`.
    fn range_after(&self, key: &[u8]) -> Option<&Range<Bytes>> {
        let index = self.retained.partition_point(|range| *range.end <= *key);
        self.retained.get(index)
    }

    /// Whether an earlier row with this key is retained.
    pub fn retains(&self, key: &[u8]) -> bool {
        self.range_after(key)
            .is_some_and(|range| *range.start <= *key)
    }

    /// Whether all keys from `start` to just before `end` are retained.
    pub fn retains_all(&self, start: &[u8], end: &[u8]) -> bool {
        self.range_after(start)
            .is_some_and(|range| *range.start <= *start && *end <= *range.end)
    }

    /// Whether any key from `start` to just before `end` is retained. Without `end`, the range has no upper bound.
    pub fn retains_any(&self, start: &[u8], end: Option<&[u8]>) -> bool {
        self.range_after(start)
            .is_some_and(|range| end.is_none_or(|end| *range.start < *end))
    }

    /// Applies the changes to the earlier rows. The result is in key order.
    pub fn apply(&self, earlier: &[Row]) -> Vec<Row> {
        let retained = earlier.iter().filter(|(key, _)| self.retains(key));
        let mut rows: Vec<Row> = retained.chain(&self.rows).cloned().collect();
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        rows
    }

    /// Combines these changes with those that followed them.
    #[must_use]
    pub fn then(&self, later: &Self) -> Self {
        let mut retained = Vec::new();
        let (mut ours, mut theirs) = (&self.retained[..], &later.retained[..]);
        while let ([a, other_ours @ ..], [b, other_theirs @ ..]) = (ours, theirs) {
            let (start, end) = ((&a.start).max(&b.start), (&a.end).min(&b.end));
            if start < end {
                retained.push(start.clone()..end.clone());
            }
            if a.end <= b.end {
                ours = other_ours;
            } else {
                theirs = other_theirs;
            }
        }
        Self {
            rows: later.apply(&self.rows),
            retained,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn rows(keys: &[&'static str], value: &'static str) -> Vec<Row> {
        keys.iter().map(|k| (key(k), key(value))).collect()
    }

    #[test]
    fn combined_changes_apply_to_the_first_and_the_intermediate_state() {
        let first = rows(&["a", "b", "c", "d", "e"], "0");
        let one = Changes::new(
            rows(&["c"], "1"),
            vec![key("d")..key("z"), key("")..key("b")],
        );
        let two = Changes::new(
            rows(&["e", "b"], "2"),
            vec![key("")..key("b"), key("c")..key("d")],
        );
        let second = one.apply(&first);
        let third = [
            rows(&["a"], "0"),
            rows(&["b"], "2"),
            rows(&["c"], "1"),
            rows(&["e"], "2"),
        ]
        .concat();
        assert_eq!(two.apply(&second), third);
        assert_eq!(one.then(&two).apply(&first), third);
        assert_eq!(one.then(&two).apply(&second), third);
    }

    #[test]
    fn retained_ranges_exclude_their_end() {
        let changes = Changes::new(Vec::new(), vec![key("b")..key("d")]);
        assert!(changes.retains(b"b") && !changes.retains(b"a") && !changes.retains(b"d"));
        assert!(changes.retains_all(b"b", b"d") && !changes.retains_all(b"b", b"e"));
        assert!(changes.retains_any(b"a", None) && changes.retains_any(b"c", Some(b"z")));
        assert!(!changes.retains_any(b"a", Some(b"b")) && !changes.retains_any(b"d", None));
    }
}
