//! Preserves the applied state at the indexes that backups have chosen.

use std::io;
use std::sync::{Arc, MutexGuard, OnceLock, Weak};

use super::{AppliedState, State};
use crate::backup::{CutPoint, FrozenState};

impl State {
    fn index(&self) -> u64 {
        self.last.map_or(0, |id| id.index)
    }

    fn cut_points_at_last_index(&self) -> impl Iterator<Item = Arc<CutPoint>> {
        self.cut_points
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|point| point.index == self.index())
    }
}

impl AppliedState {
    /// Registers a cut point at `index`, or at the last applied index if that is higher.
    pub(crate) fn add_cut_point(&self, index: u64) -> Arc<CutPoint> {
        let mut state = self.lock();
        let point = Arc::new(CutPoint {
            index: index.max(state.index()),
            frozen: OnceLock::new(),
        });
        state.cut_points.retain(|point| point.strong_count() > 0);
        state.cut_points.push(Arc::downgrade(&point));
        point
    }

    /// Captures the current state if a cut point refers to it. Blocks the thread.
    pub(crate) fn freeze_cut_points(&self) {
        let mut state = self.lock();
        let (index, due) = (
            state.index(),
            state.cut_points_at_last_index().collect::<Vec<_>>(),
        );
        state
            .cut_points
            .retain(|point| point.upgrade().is_some_and(|point| point.index > index));
        if due.is_empty() {
            return;
        }
        let frozen = Arc::new(FrozenState {
            applied_index: index,
            objects: state.partition.tiered_objects().collect(),
            state: self.capture(&mut state),
        });
        for point in due {
            point.frozen.get_or_init(|| frozen.clone());
        }
    }

    /// Locks the state in order to apply an entry. First captures the state if a cut point refers to the current
    /// index.
    pub(super) async fn lock_for_apply(self: &Arc<Self>) -> io::Result<MutexGuard<'_, State>> {
        loop {
            {
                let state = self.lock();
                if state.cut_points_at_last_index().next().is_none() {
                    return Ok(state);
                }
            }
            let applied = self.clone();
            self.host
                .blocking
                .run(move || applied.freeze_cut_points())
                .await?;
        }
    }
}
