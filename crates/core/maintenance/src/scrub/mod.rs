//! The scrubbers, which reread stored data in the background and repair it (ADR 85).
//!
//! Every node scrubs its own disk (`disk`), and the catalog's leader scrubs the tiered objects (in the broker's
//! `tiering::scrub`). Both run the loop in `worker`, whose state (`progress`) survives a restart.

mod blocks;
mod checkpoints;
mod disk;
mod handle;
mod options;
mod progress;
mod status;
mod worker;

pub(crate) use disk::scrub_disk;
pub(crate) use handle::ScrubberHandle;
pub use levada_storage::blocks::BlockId;
pub use options::{ScrubOptions, ScrubSchedule};
pub use progress::{ScrubItem, Verdict};
pub use worker::ScrubTarget;
