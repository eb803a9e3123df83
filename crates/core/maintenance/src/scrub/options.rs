//! The settings of the scrubbers.

use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);

/// When one scrubber runs, and how fast.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubSchedule {
    /// The time between the starts of two scrub passes. If it is zero, a pass starts only on request.
    pub interval: Duration,
    /// The maximum read rate.
    pub mib_per_sec: u32,
}

impl ScrubSchedule {
    /// The default schedule for a node's disk. Its rate allows reading 4.6 TiB per interval.
    pub const DISK: Self = Self {
        interval: DAY.saturating_mul(7),
        mib_per_sec: 8,
    };
    /// The default schedule for the cluster's tiered objects. Its rate allows reading 9.9 TiB per interval.
    pub const TIERED: Self = Self {
        interval: DAY.saturating_mul(30),
        mib_per_sec: 4,
    };

    pub(super) fn bytes_per_sec(self) -> u64 {
        u64::from(self.mib_per_sec) << 20
    }
}

/// The settings of a node's scrubbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubOptions {
    /// The schedule for local blocks, linked files and checkpoints.
    pub disk: ScrubSchedule,
    /// The schedule for tiered objects; with `None`, they are never verified.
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
