//! Bytes that came and were not looked at yet, without copying them together.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

/// What came of a body, from where the splitter is.
#[derive(Debug, Default)]
pub(super) struct Input(VecDeque<Bytes>);

impl Input {
    pub(super) fn push(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.0.push_back(bytes);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Copies the first bytes into `front`, as many as there are, and says how many.
    pub(super) fn peek(&self, front: &mut [u8]) -> usize {
        let mut filled = 0;
        for part in &self.0 {
            let count = part.len().min(front.len() - filled);
            front[filled..filled + count].copy_from_slice(&part[..count]);
            filled += count;
            if filled == front.len() {
                break;
            }
        }
        filled
    }

    /// The next bytes that lie together, `bytes_max` at most.
    pub(super) fn take(&mut self, bytes_max: u64) -> Option<Bytes> {
        let part = self.0.front_mut()?;
        if part.len() as u64 > bytes_max {
            return Some(part.split_to(bytes_max as usize));
        }
        self.0.pop_front()
    }

    /// Leaves out `count` bytes that were looked at.
    pub(super) fn skip(&mut self, mut count: usize) {
        while count > 0
            && let Some(part) = self.0.front_mut()
        {
            let here = part.len().min(count);
            part.advance(here);
            count -= here;
            if part.is_empty() {
                self.0.pop_front();
            }
        }
    }
}
