//! The memory that routes hold on a node, as part of its pool.
//!
//! To avoid deadlocks, a task waits for the fields of [`RouteMemory`] only in the order of their declaration, and never for
//! one of which it holds a permit.

use levada_capacity::{FairSemaphore, MemoryPool, Work};

/// The memory of all routes on a node.
pub struct RouteMemory {
    /// For records that were read from a source.
    pub input: FairSemaphore,
    /// For the responses of enrichments.
    pub responses: FairSemaphore,
    /// For the output of templates and transformations.
    pub output: FairSemaphore,
}

impl RouteMemory {
    pub(crate) fn new(pool: &MemoryPool) -> Self {
        Self {
            input: pool.work(Work::RouteInput).clone(),
            responses: pool.work(Work::RouteResponses).clone(),
            output: pool.work(Work::RouteOutput).clone(),
        }
    }

    /// Each semaphore with its name in metrics.
    pub const fn budgets(&self) -> [(&'static str, &FairSemaphore); 3] {
        [
            ("input", &self.input),
            ("responses", &self.responses),
            ("output", &self.output),
        ]
    }
}
