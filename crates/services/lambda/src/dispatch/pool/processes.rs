//! The processes that function hosts report. A host polls with a fixed number of workers, but starts processes on
//! demand.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// How long a reported process count is valid. A host repeats its report every 10 seconds.
const REPORT_TTL: Duration = Duration::from_secs(25);
const HOSTS_MAX: usize = 1_024;

/// The latest process count of each function host and its time, by connection ID.
#[derive(Debug, Default)]
pub(super) struct HostedProcesses(BTreeMap<u64, (u32, Instant)>);

impl HostedProcesses {
    pub(super) fn set(&mut self, connection: u64, count: u32) {
        self.0
            .retain(|other, (_, at)| *other != connection && at.elapsed() < REPORT_TTL);
        if count > 0 && self.0.len() < HOSTS_MAX {
            self.0.insert(connection, (count, Instant::now()));
        }
    }

    pub(super) fn total(&self) -> u64 {
        self.0
            .values()
            .filter(|(_, at)| at.elapsed() < REPORT_TTL)
            .map(|(count, _)| u64::from(*count))
            .sum()
    }
}
