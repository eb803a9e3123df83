//! A queue of received chunks that are not parsed yet. The chunks are never concatenated.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

/// The unconsumed bytes of a body.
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

    /// Copies as many leading bytes as are available into `front`, and returns the count.
    pub(super) fn peek(&self, front: &mut [u8]) -> usize {
        let mut filled = 0;
        for chunk in &self.0 {
            let count = chunk.len().min(front.len() - filled);
            front[filled..filled + count].copy_from_slice(&chunk[..count]);
            filled += count;
            if filled == front.len() {
                break;
            }
        }
        filled
    }

    /// Consumes up to `bytes_max` contiguous bytes.
    pub(super) fn take(&mut self, bytes_max: u64) -> Option<Bytes> {
        let chunk = self.0.front_mut()?;
        if chunk.len() as u64 > bytes_max {
            return Some(chunk.split_to(bytes_max as usize));
        }
        self.0.pop_front()
    }

    /// Discards `count` bytes.
    pub(super) fn skip(&mut self, mut count: usize) {
        while count > 0
            && let Some(chunk) = self.0.front_mut()
        {
            let here = chunk.len().min(count);
            chunk.advance(here);
            count -= here;
            if chunk.is_empty() {
                self.0.pop_front();
            }
        }
    }
}
