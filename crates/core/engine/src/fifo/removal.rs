//! Removes a specific ready message from a FIFO queue, even from the middle of its group.

use super::FifoQueue;

impl FifoQueue {
    /// Removes a ready message from the index, but not from the log. Returns `false` if it is not in the group.
    pub(crate) fn remove_ready(&mut self, group: &str, position: u64) -> bool {
        if position >= self.delay.delayed_from() || !self.groups.remove_waiting(group, position) {
            return false;
        }
        self.delay.remove_waiting(position);
        self.requeued.remove(&position);
        true
    }
}
