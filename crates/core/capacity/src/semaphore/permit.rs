//! A share of a semaphore, and data that is attached to one.

use std::ops::{Deref, DerefMut};

use super::{FairSemaphore, Holder};

/// A share of a [`FairSemaphore`]. Dropping it releases the share.
#[derive(Debug)]
#[must_use = "the share is released when the permit is dropped"]
pub struct Permit {
    pub(super) semaphore: FairSemaphore,
    pub(super) holder: Holder,
    pub(super) bytes: usize,
}

impl Permit {
    /// The size of the share.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sets the size to what is really held. It never waits: growth delays later requests instead.
    pub fn resize(&mut self, bytes: usize) {
        let old = std::mem::replace(&mut self.bytes, bytes);
        self.semaphore.replace(self.holder, old, bytes);
    }

    /// The holder that the permit is charged to.
    pub const fn holder(&self) -> Holder {
        self.holder
    }

    /// Accounts for further data that already exists. It never waits.
    pub fn charge(&self, bytes: usize) -> Self {
        self.semaphore.charge(self.holder, bytes)
    }

    /// Moves up to `bytes` into a new permit.
    pub fn split(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.semaphore.permit(self.holder, bytes)
    }

    /// Takes over another permit of the same holder and semaphore.
    pub fn merge(&mut self, mut other: Self) {
        debug_assert!(self.holder == other.holder && self.semaphore.class == other.semaphore.class);
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Waits until a request of the same account has to wait. A worker that holds records only for a later retry releases them then.
    pub fn contended(&self) -> impl Future<Output = ()> + Send + use<> {
        let is_waiting = self.semaphore.watch_waiting(self.holder);
        async move {
            if let Some(mut is_waiting) = is_waiting
                && is_waiting.wait_for(|is_waiting| *is_waiting).await.is_ok()
            {
                return;
            }
            std::future::pending().await
        }
    }

    /// Attaches the permit to the data that it accounts for.
    pub const fn hold<T>(self, value: T) -> Buffer<T> {
        Buffer {
            value,
            permit: self,
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Data with the permit for its memory.
pub struct Buffer<T> {
    value: T,
    permit: Permit,
}

impl<T> Buffer<T> {
    /// The permit.
    pub const fn permit(&self) -> &Permit {
        &self.permit
    }

    /// The data and its permit, to borrow both.
    pub const fn parts_mut(&mut self) -> (&mut T, &Permit) {
        (&mut self.value, &self.permit)
    }

    /// Converts the data, and retains the permit.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Buffer<U> {
        self.permit.hold(convert(self.value))
    }
}

impl<T> Deref for Buffer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Buffer<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}
