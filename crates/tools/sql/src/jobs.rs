//! `INSERT` jobs in a local Flink. Each has its own mini cluster in that process, and stops with a savepoint, which
//! flushes its output and lets it resume.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use levada_flink::{Address, Cluster, FlinkError, JobId, JobState, Problem};
use levada_types::boxed;
use tokio::time::{sleep, timeout};

use crate::error::{SqlError, plain};
use crate::limits::STOP_TIMEOUT;
use crate::print_status::{print_status, with_progress};

/// How often a job's state is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A job.
pub(crate) struct Job {
    cluster: Cluster,
    id: JobId,
    /// The job's 1-based number in the script.
    number: usize,
    /// The last reported failure.
    last_failure: String,
}

/// The file that stores the path of a job's savepoint.
fn savepoint_file(state: &Path, number: usize) -> PathBuf {
    state.join(format!("job-{number}"))
}

/// The savepoint from which a job resumes.
pub(crate) fn stored_savepoint(state: Option<&Path>, number: usize) -> Option<String> {
    let known = fs::read_to_string(savepoint_file(state?, number)).ok()?;
    Some(known.trim().to_owned()).filter(|known| !known.is_empty())
}

impl Job {
    /// Connects to the job whose cluster listens on this loopback port.
    pub(crate) fn new(port: u16, id: JobId, number: usize) -> Result<Self, SqlError> {
        let address =
            Address::parse(&format!("http://127.0.0.1:{port}")).map_err(std::io::Error::other)?;
        let cluster = Cluster::new(address)?;
        Ok(Self {
            cluster,
            id,
            number,
            last_failure: String::new(),
        })
    }

    /// Waits until the job ends, and reports its restarts.
    #[boxed(?Send)]
    pub(crate) async fn ended(&mut self) -> Result<(), SqlError> {
        loop {
            sleep(POLL_INTERVAL).await;
            match self.cluster.job(&self.id).await {
                Ok(Some(job)) if job.state == JobState::Running => continue,
                Ok(Some(job)) if matches!(job.state, JobState::Finished | JobState::Canceled) => {
                    return Ok(());
                }
                // The job's cluster shuts down with it.
                Ok(None) | Err(FlinkError::Unreachable { .. }) => {
                    return match self.last_failure.is_empty() {
                        true => Ok(()),
                        false => Err(SqlError::Flink(FlinkError::Rejected(Problem {
                            message: format!(
                                "the Flink job failed too many times: {}",
                                self.last_failure
                            ),
                            position: None,
                        }))),
                    };
                }
                Ok(Some(_)) => {}
                Err(error) => return Err(error.into()),
            }
            if let Ok(Some(problem)) = self.cluster.failure(&self.id).await {
                let words = plain(&problem);
                if words != self.last_failure {
                    print_status(&format!(
                        "the Flink job failed and is restarting from its last checkpoint: {words}"
                    ));
                    self.last_failure = words;
                }
            }
        }
    }

    /// Stops the job with a savepoint, and stores the savepoint's path in `state`.
    pub(crate) async fn stop(&self, state: Option<&Path>, scratch: &Path) {
        let directory = state.unwrap_or(scratch).join("savepoints");
        let Ok(directory) = std::path::absolute(directory) else {
            return;
        };
        let directory = format!("file://{}", directory.display());
        let stopping = timeout(
            STOP_TIMEOUT,
            self.cluster.stop_and_save(&self.id, Some(&directory)),
        );
        match (
            with_progress("flushing results and writing a savepoint", stopping).await,
            state,
        ) {
            (Ok(Ok(savepoint)), Some(state)) => {
                if let Err(error) = fs::write(savepoint_file(state, self.number), savepoint) {
                    print_status(&format!(
                        "failed to write {}: {error}; the next run cannot resume from this \
                         savepoint",
                        savepoint_file(state, self.number).display()
                    ));
                }
            }
            (Ok(Ok(_)), None) => {}
            (Ok(Err(error)), _) => print_status(&format!(
                "the Flink job stopped without a savepoint: {error}"
            )),
            (Err(_), _) => print_status(&format!(
                "the Flink job stopped without a savepoint: writing the savepoint timed out \
                 after {} s",
                STOP_TIMEOUT.as_secs()
            )),
        }
    }
}
