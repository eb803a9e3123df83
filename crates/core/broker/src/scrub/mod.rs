//! The scrubbers, which reread stored data in the background and repair it (ADR 85).
//!
//! Every node scrubs its own disk (`disk`), and the catalog's leader scrubs the tiered objects (`tiering::scrub`). Both run
//! the loop in `worker`, whose state (`state::scrub::progress`) survives a restart.

mod disk;
mod options;
mod status;
mod worker;

pub use disk::scrub_disk;
pub use options::{ScrubOptions, ScrubSchedule};
pub(crate) use status::register_hooks;
pub(crate) use worker::{ScrubTarget, run};
