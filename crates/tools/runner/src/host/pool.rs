//! The processes of all hosted functions. The most recently used one is reused first, so that surplus processes become idle and exit.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::deployment::Deployment;
use super::error::StartError;
use super::workspace::{TempDir, Workspace};
use crate::child::Child;
use crate::limits::{IDLE_CHECK_INTERVAL, INIT_MAX};
use crate::node::exchange::CountedProcess;

/// An initialized process. Dropping it kills the process.
pub(super) struct Instance {
    pub(super) child: Child,
    /// When its last invocation ended. `None` for a new process.
    pub(super) idle_since: Option<Instant>,
    pub(super) counted: Option<CountedProcess>,
    deployment: Arc<Deployment>,
    _home: TempDir,
    _permit: OwnedSemaphorePermit,
}

pub(super) struct Pool {
    /// Least recently used first.
    idle: Mutex<Vec<Instance>>,
    idle_timeout: Duration,
    released: Notify,
    capacity: Arc<Semaphore>,
    /// Numbers the processes in the output.
    started: AtomicUsize,
}

impl Pool {
    pub(super) fn new(processes_max: usize, idle_timeout: Duration) -> Self {
        Self {
            idle: Mutex::default(),
            idle_timeout,
            released: Notify::new(),
            capacity: Arc::new(Semaphore::new(processes_max)),
            started: AtomicUsize::new(0),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Instance>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes an idle process or starts one. Waits if the host is at its limit and all processes are busy.
    pub(super) async fn acquire(
        &self,
        deployment: Arc<Deployment>,
        workspace: &Workspace,
    ) -> Result<Instance, StartError> {
        if let Some(instance) = self.take_idle(&deployment) {
            return Ok(instance);
        }
        // Retains its place in the semaphore's queue across iterations.
        let mut permit = std::pin::pin!(Arc::clone(&self.capacity).acquire_owned());
        let permit = loop {
            let released = self.released.notified();
            if let Some(instance) = self.take_idle(&deployment) {
                return Ok(instance);
            }
            self.evict_if_full();
            tokio::select! {
                biased;
                permit = &mut permit => break permit.map_err(io::Error::other)?,
                () = released => {}
            }
        };
        Box::pin(self.start(deployment, workspace.temporary()?, permit)).await
    }

    pub(super) fn release(&self, mut instance: Instance) {
        instance.idle_since = Some(Instant::now());
        self.lock().push(instance);
        self.released.notify_one();
    }

    fn take_idle(&self, deployment: &Arc<Deployment>) -> Option<Instance> {
        let mut idle = self.lock();
        let index = idle
            .iter()
            .rposition(|instance| Arc::ptr_eq(&instance.deployment, deployment))?;
        Some(idle.remove(index))
    }

    fn evict_if_full(&self) {
        let mut idle = self.lock();
        if self.capacity.available_permits() == 0 && !idle.is_empty() {
            idle.remove(0);
        }
    }

    async fn start(
        &self,
        deployment: Arc<Deployment>,
        home: TempDir,
        permit: OwnedSemaphorePermit,
    ) -> Result<Instance, StartError> {
        let mut function = deployment.function.clone();
        function.home = Some(home.path.clone());
        let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
        let mut child = Child::start(Arc::new(function), number).await?;
        for notice in &deployment.notices {
            child.log().notice(&format!("NOTICE {notice}"));
        }
        let mut error = match timeout(INIT_MAX, child.ready()).await {
            Ok(Ok(())) => {
                return Ok(Instance {
                    child,
                    idle_since: None,
                    counted: None,
                    deployment,
                    _home: home,
                    _permit: permit,
                });
            }
            Ok(Err(ending)) => StartError::from(ending),
            Err(_) => StartError::new(
                "Sandbox.Timedout",
                format!(
                    "Initialization timed out after {} seconds",
                    INIT_MAX.as_secs()
                ),
            ),
        };
        let log = child.log();
        log.catch_up();
        log.write_line(&format!(
            "INIT_REPORT Phase: init\tStatus: error\tError Type: {}",
            error.kind
        ));
        error.log = Some(log.tail());
        // A failed `import` in an ES module has no special type.
        let is_import_error = error.kind.ends_with("ImportModuleError")
            || error.message.starts_with("Cannot find package");
        if is_import_error
            && ["'aws-sdk", "'@aws-sdk/"]
                .iter()
                .any(|name| error.message.contains(name))
        {
            error.message += "\nThe function host provides only the version 3 clients of Levada's services. Bundle any other AWS SDK package with the function.";
        }
        let causes = ["UserCodeSyntaxError", "UnsupportedClassVersionError"];
        if !deployment.notices.is_empty()
            && (is_import_error || causes.iter().any(|cause| error.kind.ends_with(cause)))
        {
            error.message += &format!("\n{}", deployment.notices.join("\n"));
            // The next invocation looks for the interpreter and the SDK again.
            deployment.retire();
        }
        Err(error)
    }

    /// Kills processes that are unused or outdated.
    pub(super) async fn stop_idle(&self) -> Infallible {
        loop {
            sleep(IDLE_CHECK_INTERVAL).await;
            self.lock().retain_mut(|instance| {
                instance.child.log().read();
                !instance.deployment.is_retired()
                    && instance
                        .idle_since
                        .is_some_and(|since| since.elapsed() < self.idle_timeout)
            });
        }
    }
}
