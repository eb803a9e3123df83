//! The worker loop: load the configuration, read, deliver, and back off after an error.

use std::time::Duration;

use levada_broker::Shutdown;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::retry::RetryPolicy;

/// Provides a worker's configuration.
pub trait ConfigSource: Sync {
    /// One version of the configuration.
    type Config: PartialEq + Send + Sync;

    /// The current version, or `None` if the worker must stop.
    fn current(&self) -> Option<Self::Config>;

    /// Waits until `config` is no longer current.
    fn changed(&self, config: &Self::Config) -> impl Future<Output = ()> + Send;

    /// Sleeps, but wakes on an update, which may have corrected the cause of a failure.
    fn pause(&self, config: &Self::Config, delay: Duration) -> impl Future<Output = ()> + Send {
        async move {
            let _ = timeout(delay, self.changed(config)).await;
        }
    }
}

impl<T: Clone + PartialEq + Send + Sync> ConfigSource for watch::Receiver<Option<T>> {
    type Config = T;

    fn current(&self) -> Option<T> {
        self.has_changed().ok()?;
        self.borrow().clone()
    }

    async fn changed(&self, config: &T) {
        // If the sender was dropped, `current` stops the worker.
        let _ = self
            .clone()
            .wait_for(|current| current.as_ref() != Some(config))
            .await;
    }
}

/// The steps that differ between services. `C` is the configuration.
pub trait Worker<C>: Send {
    /// Records, or a signal that a queue has some.
    type Batch: Send;
    /// Why a step failed.
    type Error: Send;
    /// The delays after consecutive errors.
    const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(1));

    /// Waits for capacity and for records. An update cancels it or discards its result, so it must remove none.
    fn read(&mut self, config: &C)
    -> impl Future<Output = Result<Self::Batch, Self::Error>> + Send;

    /// Sends and commits a batch, or spawns tasks that do. An update does not cancel it.
    fn deliver(
        &mut self,
        config: &C,
        batch: Self::Batch,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Reports an error to the operator. Returns it instead if the worker must exit.
    fn report(
        &mut self,
        config: &C,
        error: Self::Error,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Waits for a reason to retry before the backoff ends, other than an update.
    fn woken(&mut self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

/// Runs a worker until it has no configuration. Each delivery starts with the configuration that is current then.
/// Once the node is stopping, it starts no delivery, and waits for the configuration to be removed.
///
/// # Errors
/// The error that [`Worker::report`] returned.
pub async fn run<S, W>(shutdown: &Shutdown, source: &S, worker: &mut W) -> Result<(), W::Error>
where
    S: ConfigSource,
    W: Worker<S::Config>,
{
    let mut failures = 0_u32;
    while let Some(config) = source.current() {
        let read = tokio::select! {
            biased;
            () = source.changed(&config) => continue,
            read = worker.read(&config) => read,
        };
        // The notification of an update can arrive later than a record that was written after it.
        if source.current().as_ref() != Some(&config) {
            continue;
        }
        let delivery = shutdown.track_delivery();
        if shutdown.has_started() {
            drop(delivery);
            source.changed(&config).await;
            continue;
        }
        let result = match read {
            Ok(batch) => worker.deliver(&config, batch).await,
            Err(error) => Err(error),
        };
        drop(delivery);
        let Err(error) = result else {
            failures = 0;
            continue;
        };
        worker.report(&config, error).await?;
        failures = failures.saturating_add(1);
        tokio::select! {
            () = source.pause(&config, W::RETRY.delay(failures)) => {}
            () = worker.woken() => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    /// Updates its own configuration: in a read that hangs, in a read that succeeds, and after a failed delivery.
    struct Updater(watch::Sender<Option<u32>>, Vec<u32>);

    impl Worker<u32> for Updater {
        type Batch = ();
        type Error = ();
        const RETRY: RetryPolicy = RetryPolicy::new(HOUR, HOUR);

        async fn read(&mut self, &version: &u32) -> Result<(), ()> {
            if version < 3 {
                self.0.send_replace(Some(version + 1));
            }
            if version == 1 {
                std::future::pending::<()>().await;
            }
            Ok(())
        }

        async fn deliver(&mut self, &version: &u32, (): ()) -> Result<(), ()> {
            self.1.push(version);
            Err(())
        }

        async fn report(&mut self, &version: &u32, (): ()) -> Result<(), ()> {
            self.0.send_replace((version == 3).then_some(4));
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_update_interrupts_reads_and_backoff() {
        let (sender, source) = watch::channel(Some(1));
        let mut worker = Updater(sender, Vec::new());
        assert_eq!(
            timeout(HOUR / 2, run(&Shutdown::default(), &source, &mut worker)).await,
            Ok(Ok(()))
        );
        assert_eq!(worker.1, [3, 4]);
    }
}
