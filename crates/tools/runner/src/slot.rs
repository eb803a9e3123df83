//! A slot, which runs one child at a time and has its own channel to the nodes.
//!
//! A slot polls for an event only while its child can take one. Each result is sent with the next poll, and retried
//! until a node responds. If the child has ended or the slot stops, the result is submitted without a poll.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_types::Backoff;
use levada_wire::lambda::LATEST;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::child::{Child, Ending, Invoked, exit_error};
use crate::function::Function;
use crate::limits::{
    EMPTY_WAIT_MIN, LEAVE_MAX, RECONFIGURE_MAX, RESTART_DELAY_MAX, RESTART_DELAY_MIN,
    RETRY_DELAY_MAX, RETRY_DELAY_MIN,
};
use crate::node::channel::NodeChannel;
use crate::node::is_fatal;
use crate::node::requests::{Done, Event};
use crate::output::LineSource;

/// Why a slot failed.
pub(crate) enum Failed {
    /// No child of the supervisor has ever started.
    Start(Ending),
    /// The nodes rejected a request.
    Call(levada_client::Error),
}

/// A slot.
pub(crate) struct Slot {
    pub(crate) number: usize,
    pub(crate) function: Arc<Function>,
    pub(crate) channel: NodeChannel,
    /// True once the supervisor stops.
    pub(crate) stop: watch::Receiver<bool>,
    /// Whether any child of the supervisor has started yet.
    pub(crate) has_started: Arc<AtomicBool>,
}

/// A child that has ended.
struct Ended {
    ending: Ending,
    /// The event that the child did not receive.
    unseen: Option<Event>,
    /// Whether it ever gave a result.
    has_returned_result: bool,
}

impl Slot {
    /// Runs until the supervisor stops.
    pub(crate) async fn run(mut self) -> Result<(), Failed> {
        let mut backoff = Backoff::new(RESTART_DELAY_MIN, RESTART_DELAY_MAX);
        // An event that the previous child did not receive.
        let mut event: Option<Event> = None;
        // The settings of the last child that was stopped for an update.
        let mut previous = None;
        while !*self.stop.borrow() {
            let ending = match self.start(event.as_ref()).await {
                Ok(None) => break,
                Ok(Some(mut child)) => {
                    let started_with = Arc::clone(&self.function);
                    previous = None;
                    let Some(ended) = self.work(&mut child, event.take()).await? else {
                        child.end().await;
                        return Ok(());
                    };
                    event = ended.unseen;
                    let ending = ended.ending;
                    if matches!(ending, Ending::Reconfigured) {
                        previous = Some(started_with);
                        child.end().await;
                    }
                    // Restart without delay if the child returned a result, timed out or was reconfigured.
                    if ended.has_returned_result
                        || matches!(ending, Ending::Timeout | Ending::Reconfigured)
                    {
                        backoff.reset();
                        self.write_line(&format!("{ending}; restarting"));
                        continue;
                    }
                    ending
                }
                Err(ending)
                    if !self.has_started.load(Ordering::Relaxed) && !ending.is_from_outside() =>
                {
                    return Err(Failed::Start(ending));
                }
                Err(ending) => ending,
            };
            if let Some(event) = event.take() {
                self.leave(Some(unseen(&event, &ending))).await;
            }
            let wait = backoff.next_jittered(rand::random());
            let secs = wait.as_secs_f64();
            self.write_line(&format!("{ending}; restarting in {secs:.1} s"));
            tokio::select! {
                () = sleep(wait) => {}
                () = stopped(&mut self.stop) => break,
            }
            // A child that cannot start gets no events, so it would neither serve other versions nor learn of the update that repairs it.
            if let Some(previous) = previous.take() {
                self.function = previous;
            } else if !self.function.digest.is_empty() {
                let served = self.channel.served.version.as_ref();
                let version = served
                    .and_then(|name| name.to_str().ok())
                    .unwrap_or(LATEST)
                    .to_owned();
                if let Err(ending) = self.reconfigure(&version).await {
                    self.write_line(&ending.to_string());
                }
            }
        }
        if event.is_some() {
            self.leave(None).await;
        }
        Ok(())
    }

    /// Starts a child and waits until it requests an event. Returns `None` if the supervisor stops.
    async fn start(&mut self, event: Option<&Event>) -> Result<Option<Child>, Ending> {
        let mut child = Child::start(Arc::clone(&self.function), self.number).await?;
        let ready = async {
            match event {
                Some(event) => timeout_at(event.deadline, child.ready())
                    .await
                    .unwrap_or(Err(Ending::Timeout)),
                None => child.ready().await,
            }
        };
        let is_ready = tokio::select! {
            ready = ready => ready.map(|()| true)?,
            () = stopped(&mut self.stop) => false,
        };
        if is_ready {
            self.has_started.store(true, Ordering::Relaxed);
            return Ok(Some(child));
        }
        child.end().await;
        Ok(None)
    }

    /// Fetches a version's settings for the next child. Returns whether they differ from the current ones.
    async fn reconfigure(&mut self, version: &str) -> Result<bool, Ending> {
        let fetching = self.channel.line.config_of(&self.channel.served, version);
        let known = timeout(RECONFIGURE_MAX, fetching)
            .await
            .map_err(|_| Ending::Unconfigured("no node responded".to_owned()))?
            .map_err(|error| Ending::Unconfigured(error.to_string()))?;
        let has_changed = known.digest != self.function.digest;
        if has_changed {
            self.function = Arc::new(Function::clone(&self.function).configured(known));
        }
        Ok(has_changed)
    }

    /// Runs an event, unless the child must first be restarted with other settings.
    async fn invoke(&mut self, child: &mut Child, mut event: Event) -> Invoked {
        // Taken, so that an event causes at most one restart.
        let tag = std::mem::take(&mut event.config_tag);
        if let Some((version, digest)) = tag.split_once(':')
            && digest != self.function.digest
        {
            event.deadline += RECONFIGURE_MAX;
            match self.reconfigure(version).await {
                Ok(false) => {}
                Ok(true) => return Invoked::NotDelivered(event, Ending::Reconfigured),
                Err(ending) => return Invoked::Done(unseen(&event, &ending), None),
            }
        }
        event.deadline = event.deadline.min(Instant::now() + event.timeout);
        child.invoke(event).await
    }

    /// Delivers events to a child one at a time. Returns `None` if the supervisor stops.
    async fn work(
        &mut self,
        child: &mut Child,
        mut event: Option<Event>,
    ) -> Result<Option<Ended>, Failed> {
        let (mut done, mut has_returned_result) = (None, false);
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let mut wait = Duration::ZERO;
        loop {
            if let Some(event) = event.take() {
                let (ending, unseen) = match self.invoke(child, event).await {
                    Invoked::Done(result, None) => {
                        has_returned_result = true;
                        done = Some(result);
                        (None, None)
                    }
                    Invoked::Done(result, Some(ending)) => {
                        self.leave(Some(result)).await;
                        (Some(ending), None)
                    }
                    Invoked::NotDelivered(event, ending) => (Some(ending), Some(event)),
                };
                if let Some(ending) = ending {
                    return Ok(Some(Ended {
                        ending,
                        unseen,
                        has_returned_result,
                    }));
                }
            }
            let done = done.take();
            let requested_at = Instant::now();
            let polling = async {
                if !wait.is_zero() {
                    sleep(wait).await;
                }
                self.channel.next(done.as_ref()).await
            };
            let found = tokio::select! {
                found = polling => found,
                ending = child.ended() => {
                    self.leave(done).await;
                    return Ok(Some(Ended { ending, unseen: None, has_returned_result }));
                }
                () = stopped(&mut self.stop) => {
                    self.leave(done).await;
                    return Ok(None);
                }
            };
            wait = Duration::ZERO;
            match found {
                Ok(found) => {
                    event = found;
                    // A node that is shutting down returns empty polls immediately.
                    if event.is_some() || requested_at.elapsed() > EMPTY_WAIT_MIN {
                        backoff.reset();
                    } else {
                        wait = backoff.next_jittered(rand::random());
                    }
                }
                Err(error) if is_fatal(&error) => return Err(Failed::Call(error)),
                // The node may have rejected this particular result, and may accept the next one.
                Err(error) => {
                    self.function.output.print_failure(&error.to_string());
                    wait = backoff.next_jittered(rand::random());
                }
            }
        }
    }

    /// Submits a result, if any, without requesting an event. The result may already be in flight.
    async fn leave(&mut self, done: Option<Done>) {
        let left = timeout(LEAVE_MAX, self.channel.leave(done.as_ref())).await;
        let why = match left {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no node responded in time".to_owned(),
        };
        if done.is_some() {
            self.write_line(&format!(
                "failed to report an invocation's result, so its event may be delivered again: \
                 {why}"
            ));
        }
    }

    fn write_line(&self, line: &str) {
        let voice = LineSource::Slot(self.number);
        self.function.output.line(voice, line.as_bytes());
    }
}

/// The result of an event that no child could take.
fn unseen(event: &Event, ending: &Ending) -> Done {
    Done {
        id: event.id.clone(),
        is_error: true,
        body: exit_error(event.id.to_str().unwrap_or_default(), ending),
        log: ending.to_string().into_bytes(),
    }
}

/// Returns once the supervisor stops.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that the supervisor was dropped.
    let _ = stop.wait_for(|is_stopping| *is_stopping).await;
}
