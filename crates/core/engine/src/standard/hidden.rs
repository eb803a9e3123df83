//! Lists the in-flight and delayed messages of a standard queue, by position.

use std::collections::BTreeMap;

use super::StandardQueue;
use crate::view::MessageView;

impl StandardQueue {
    pub(crate) fn in_flight(&self, from: u64) -> impl Iterator<Item = MessageView> {
        self.claims
            .range(from..)
            .map(|(position, claim)| MessageView {
                position: *position,
                receive_count: claim.history.receive_count,
                first_received_at: claim.history.first_received_at,
                visible_at: Some(claim.visible_at),
                blocked_messages: 0,
            })
    }

    /// The first `max` delayed messages at or after position `from`. Scans all delayed messages, because they are
    /// indexed by due time.
    pub(crate) fn delayed(&self, from: u64, max: usize) -> Vec<MessageView> {
        let (mut lowest, mut end) = (BTreeMap::new(), u64::MAX);
        for (due, range) in self.delayed.iter() {
            for position in (range.first.max(from)..range.end.min(end)).take(max) {
                lowest.insert(position, due);
                if lowest.len() > max
                    && let Some((last, _)) = lowest.pop_last()
                {
                    end = last;
                }
            }
        }
        lowest
            .into_iter()
            .map(|(position, due)| MessageView {
                position,
                visible_at: Some(due),
                ..MessageView::default()
            })
            .collect()
    }
}
