//! Materializes a query's changelog into its current rows.

use std::collections::{HashMap, VecDeque};

use levada_flink::{Change, Row};
use serde_json::Value;

use crate::limits::ROWS_MAX;

/// The current rows, each at a stable position.
#[derive(Debug, Default)]
pub(super) struct Rows {
    rows: VecDeque<Option<Vec<Value>>>,
    /// The positions of rows by their values, counted from the first row ever received.
    positions: HashMap<String, Vec<u64>>,
    /// The number of rows evicted from the front.
    dropped: u64,
    /// The position of the row that the next update replaces.
    open: Option<u64>,
}

impl Rows {
    /// Applies a change.
    pub(super) fn apply(&mut self, row: Row) {
        let key = Value::from(row.fields.clone()).to_string();
        match row.change {
            Change::UpdateBefore | Change::Delete => {
                let position = self.positions.get_mut(&key).and_then(Vec::pop);
                if self.positions.get(&key).is_some_and(Vec::is_empty) {
                    self.positions.remove(&key);
                }
                if let Some(position) = position {
                    self.put(position, None);
                }
                self.open = position.filter(|_| row.change == Change::UpdateBefore);
            }
            Change::Insert | Change::UpdateAfter => {
                let position = self
                    .open
                    .take()
                    .filter(|position| *position >= self.dropped);
                let position = position.unwrap_or_else(|| {
                    self.rows.push_back(None);
                    self.dropped + self.rows.len() as u64 - 1
                });
                self.put(position, Some(row.fields));
                self.positions.entry(key).or_default().push(position);
                self.shorten();
            }
        }
    }

    fn put(&mut self, position: u64, row: Option<Vec<Value>>) {
        let at = position
            .checked_sub(self.dropped)
            .and_then(|at| usize::try_from(at).ok());
        if let Some(known) = at.and_then(|at| self.rows.get_mut(at)) {
            *known = row;
        }
    }

    fn shorten(&mut self) {
        while self.rows.len() > ROWS_MAX || self.rows.front().is_some_and(Option::is_none) {
            let evicted = self.rows.pop_front().flatten();
            if let Some(fields) = evicted {
                let key = Value::from(fields).to_string();
                if let Some(positions) = self.positions.get_mut(&key) {
                    positions.retain(|position| *position != self.dropped);
                    if positions.is_empty() {
                        self.positions.remove(&key);
                    }
                }
            }
            self.dropped += 1;
        }
    }

    /// The rows, in the order in which they first came.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Vec<Value>> {
        self.rows.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::row;
    use super::*;

    fn shown(rows: &Rows) -> Value {
        rows.iter().map(|row| Value::from(row.clone())).collect()
    }

    #[test]
    fn updated_row_retains_its_position() {
        let mut rows = Rows::default();
        for (change, fields) in [
            (Change::Insert, json!(["a", 1])),
            (Change::Insert, json!(["b", 1])),
            (Change::UpdateBefore, json!(["a", 1])),
            (Change::UpdateAfter, json!(["a", 2])),
        ] {
            rows.apply(row(change, fields));
        }
        assert_eq!(shown(&rows), json!([["a", 2], ["b", 1]]));
        rows.apply(row(Change::Delete, json!(["a", 2])));
        rows.apply(row(Change::Delete, json!(["unknown", 2])));
        rows.apply(row(Change::Insert, json!(["c", 1])));
        assert_eq!(shown(&rows), json!([["b", 1], ["c", 1]]));
    }

    #[test]
    fn oldest_rows_are_evicted_when_full() {
        let mut rows = Rows::default();
        for n in 0..ROWS_MAX + 3 {
            rows.apply(row(Change::Insert, json!([n])));
        }
        assert_eq!(
            (rows.iter().count(), rows.positions.len()),
            (ROWS_MAX, ROWS_MAX)
        );
        rows.apply(row(Change::UpdateBefore, json!([3])));
        rows.apply(row(Change::UpdateAfter, json!(["new"])));
        assert_eq!(rows.iter().next(), Some(&vec![json!("new")]));
    }
}
