//! What a node can hold, and how accounts share it (ADR 94).
//!
//! | Module | Job |
//! |---|---|
//! | `pool` | divides the node's memory between replicated state, caches and work in progress |
//! | `admission` | decides which writes a nearly full node rejects |
//! | `machine` | reads the memory limit and the resident size from the operating system |
//! | `semaphore` | shares a capacity fairly between accounts |
//! | `write_window` | bounds the writes in flight |

mod admission;
mod machine;
mod pool;
mod semaphore;
mod write_window;

pub use admission::{Demand, Level, heaviest_accounts};
pub use machine::{available_memory, resident_probe};
pub use pool::{Cache, MEMORY_LIMIT_MIN, MemoryPool, ResidentProbe, StateGauge, StateUsage, Work};
pub use semaphore::{Buffer, FairSemaphore, Holder, Permit, SemaphoreUsage};
pub use write_window::{WriteWindow, run_write};
