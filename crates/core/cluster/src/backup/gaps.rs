//! Tracks a backup's gaps: the objects in tiered storage that it could not read.

use levada_replica::proto::Block;
use serde::Deserialize;

use super::payloads::gap_reason;

/// Maximum number of unreadable objects that get their own warning. An object store outage can affect millions.
const GAP_REASONS_MAX: usize = 5;

/// Counts the tiered objects of one partition that a backup could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Gaps {
    /// The number of tiered objects that could not be read.
    pub count: u64,
    #[serde(skip)]
    reasons: Vec<String>,
    /// The log ID and first position of the last unreadable object, so that an object with several pieces counts once.
    #[serde(skip)]
    last_unreadable_object: Option<(u64, u64)>,
}

impl Gaps {
    pub(super) fn record(&mut self, block: &Block) {
        let object = block.name.map(|name| (name.queue, name.first));
        if let Some(reason) = gap_reason(block)
            && std::mem::replace(&mut self.last_unreadable_object, object) != object
        {
            self.count += 1;
            self.reasons.push(reason);
            self.reasons.truncate(GAP_REASONS_MAX);
        }
    }

    /// The warnings about these gaps, for the operator.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let others = self.count - self.reasons.len() as u64;
        let others =
            (others > 0).then(|| format!("{others} more tiered objects in the same partition"));
        self.reasons
            .iter()
            .cloned()
            .chain(others)
            .map(|gap| format!("warning: the backup has a gap; it lacks {gap}"))
    }
}
