//! Removes a specific ready message from a FIFO queue, even from the middle of its group.

use super::FifoQueue;

impl FifoQueue {
    /// Removes a ready message, whose record stays live. Returns `false` if the group has no such message.
    pub(crate) fn remove_ready(&mut self, group: &str, position: u64) -> bool {
        if position >= self.delay.visible_below() || !self.groups.remove_waiting(group, position) {
            return false;
        }
        self.delay.remove_waiting(position);
        self.returned.remove(&position);
        true
    }
}
