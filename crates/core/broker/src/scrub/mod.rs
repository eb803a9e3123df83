//! The scrubbers, which reread stored data in the background and repair it (ADR 85).
//!
//! Every node scrubs its own disk (`disk`), and the catalog's leader scrubs the tiered objects (`tiering::scrub`). Both run
//! the loop in `worker`, whose state (`progress`) survives a restart.

mod disk;
mod progress;
mod status;
mod worker;

use std::sync::atomic::AtomicBool;
use std::time::Duration;

pub use disk::scrub_disk;
pub(crate) use progress::Item;
pub(crate) use status::add_duties;
pub(crate) use worker::{Shared, Target, run};

const DAY: Duration = Duration::from_secs(86_400);

/// When one scrubber runs, and how fast.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubSchedule {
    /// The time between the starts of two passes. Zero starts passes only on request.
    pub interval: Duration,
    /// The limit of its read rate.
    pub mib_per_sec: u32,
}

impl ScrubSchedule {
    /// The default for a node's disk, which covers 4.6 TiB in an interval.
    pub const DISK: Self = Self {
        interval: DAY.saturating_mul(7),
        mib_per_sec: 8,
    };
    /// The default for the cluster's tiered objects, which covers 9.9 TiB in an interval.
    pub const TIERED: Self = Self {
        interval: DAY.saturating_mul(30),
        mib_per_sec: 4,
    };

    fn bytes_per_sec(self) -> u64 {
        u64::from(self.mib_per_sec) << 20
    }
}

/// The settings of a node's scrubbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubOptions {
    /// For blocks, linked files and checkpoints.
    pub disk: ScrubSchedule,
    /// For tiered objects; `None` never verifies them.
    pub tiered: Option<ScrubSchedule>,
}

impl Default for ScrubOptions {
    fn default() -> Self {
        Self {
            disk: ScrubSchedule::DISK,
            tiered: Some(ScrubSchedule::TIERED),
        }
    }
}

/// The state of a node's scrubbers.
#[derive(Default)]
pub(crate) struct State {
    disk: Shared,
    pub(crate) tiered: Shared,
    /// Whether the node verifies tiered objects while it leads the catalog.
    pub(crate) is_tiered_enabled: AtomicBool,
}
