//! Starts a task for each shard of a route when it is due, and follows changes of the route and of its stream.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{RouteError, ShardEnd, Stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::checkpoint::Progress as _;
use super::expiry::ExpiredShards;
use super::handler::ShardHandler;
use super::schedule::{Schedule, Wait};
use super::shard_task::{Active, ERROR_DELAY, RouteState, ShardTask};
use crate::supervisor::resume_panic;
use crate::worker::ConfigSource;

/// The maximum number of a route's tasks that concurrently load their checkpoint or wait for memory.
const STARTING_TASKS_MAX: usize = 4;
/// The interval at which idle shards drop their cached checkpoints.
const DEACTIVATE_INTERVAL: Duration = Duration::from_secs(60);

/// A finished task, and when its shard needs the next one.
type Ended<C, P> = (ShardTask<C, P>, Option<Wait>);

/// A shard that needs a task.
struct Due {
    stream: Arc<Stream>,
    index: usize,
    end: ShardEnd,
}

/// What the driver does next.
enum Step {
    /// Update the schedule from this row.
    Plan(Option<Arc<Stream>>),
    Start(Due),
    /// Wait for a change, or until this time.
    Wait(Option<Instant>),
}

/// The row that the schedule is based on.
struct Plan {
    stream: Option<Arc<Stream>>,
    /// Set if the update of the closed shards must be repeated.
    retry_at: Option<Instant>,
}

pub(super) struct Driver<S: ConfigSource, H: ShardHandler<S>> {
    route: Arc<RouteState<S, H>>,
    tasks: JoinSet<Ended<S::Config, H::Progress>>,
    schedule: Schedule<Box<Active<H::Progress>>>,
    expired: ExpiredShards,
    plan: Option<Plan>,
    denied_until: Option<Instant>,
    deactivate_at: Instant,
}

impl<S, H> Driver<S, H>
where
    S: ConfigSource<Config: Clone + 'static> + Send + 'static,
    H: ShardHandler<S>,
{
    pub(super) fn new(route: RouteState<S, H>) -> Self {
        Self {
            route: Arc::new(route),
            tasks: JoinSet::new(),
            schedule: Schedule::new(),
            expired: ExpiredShards::default(),
            plan: None,
            denied_until: None,
            deactivate_at: Instant::now() + DEACTIVATE_INTERVAL,
        }
    }

    pub(super) async fn run(&mut self) {
        let route = Arc::clone(&self.route);
        let mut watch = route.host.broker().streams().watch(route.reader.stream);
        let admission = Arc::new(Semaphore::new(STARTING_TASKS_MAX));
        while let Some(config) = route.configs.current() {
            let mut changed = std::pin::pin!(route.configs.changed(&config));
            (self.plan, self.denied_until) = (None, None);
            self.schedule.reset();
            loop {
                let step = watch.read(|view| self.next_step(view.stream.as_ref(), &view.ends));
                let (due, wake_at) = match step {
                    Step::Plan(stream) => {
                        let must_retry = self.update_schedule(&config, stream.as_deref()).await;
                        let retry_at = must_retry.then(|| Instant::now() + ERROR_DELAY);
                        self.plan = Some(Plan { stream, retry_at });
                        continue;
                    }
                    Step::Start(due) => (Some(due), self.wake_at(None)),
                    Step::Wait(until) => (None, self.wake_at(until)),
                };
                let admitted =
                    async { Some((due?, Arc::clone(&admission).acquire_owned().await.ok()?)) };
                tokio::select! {
                    biased;
                    () = &mut changed => break,
                    Some(ended) = self.tasks.join_next() => match resume_panic(ended) {
                        Some(ended) => self.finish_task(&config, ended),
                        None => return,
                    },
                    Some((due, admission)) = admitted => self.start_task(&config, due, admission),
                    () = watch.changed() => {}
                    () = sleep_until(wake_at) => {}
                }
            }
        }
        while let Some(ended) = self.tasks.join_next().await {
            resume_panic(ended);
        }
    }

    fn next_step(&mut self, stream: Option<&Arc<Stream>>, ends: &[ShardEnd]) -> Step {
        let now = Instant::now();
        let is_planned = self.plan.as_ref().is_some_and(|plan| {
            plan.stream.as_ref().map(Arc::as_ptr) == stream.map(Arc::as_ptr)
                && plan.retry_at.is_none_or(|at| now < at)
        });
        if !is_planned {
            return Step::Plan(stream.cloned());
        }
        if now >= self.deactivate_at {
            self.deactivate_at = now + DEACTIVATE_INTERVAL;
            self.schedule.deactivate(ends);
        }
        if self.denied_until > Some(now) {
            return Step::Wait(self.denied_until);
        }
        let Some(stream) = stream.filter(|_| !self.route.host.broker().shutdown().has_started())
        else {
            return Step::Wait(None);
        };
        match self.schedule.next_due(stream, ends) {
            Ok(index) => Step::Start(Due {
                stream: Arc::clone(stream),
                index,
                end: ends[index],
            }),
            Err(until) => Step::Wait(until),
        }
    }

    fn wake_at(&self, until: Option<Instant>) -> Instant {
        let retry_at = self.plan.as_ref().and_then(|plan| plan.retry_at);
        let times = until.into_iter().chain(retry_at);
        times.fold(self.deactivate_at, Instant::min)
    }

    fn start_task(&mut self, config: &S::Config, due: Due, admission: OwnedSemaphorePermit) {
        // The task checks again after its read. This check prevents a denied route from reading each of its shards.
        if !self.route.handler.may_read(config) {
            self.denied_until = Some(Instant::now() + ERROR_DELAY);
            return;
        }
        let route = Arc::clone(&self.route);
        let mut task = ShardTask {
            config: config.clone(),
            active: self.schedule.start(due.index),
            stream: due.stream,
            index: due.index,
            end: due.end,
            admission: Some(admission),
        };
        self.tasks.spawn(async move {
            let wait = route.run_task(&mut task).await;
            (task, wait)
        });
    }

    fn finish_task(&mut self, config: &S::Config, (task, mut wait): Ended<S::Config, H::Progress>) {
        // The result for an earlier configuration may be obsolete.
        if task.config != *config {
            wait = Some(Wait::delay(Duration::ZERO));
        }
        if wait.is_none() {
            self.plan = None;
        }
        let number = task.stream.row.shards[task.index].number;
        self.schedule.end(number, wait, task.active);
    }

    /// Applies a row, and counts the unread records of expired shards. Returns whether it must be repeated.
    async fn update_schedule(&mut self, config: &S::Config, stream: Option<&Stream>) -> bool {
        let route = &*self.route;
        let Some(stream) = stream else {
            route.handler.report(config, RouteError::NoSuchStream);
            return false;
        };
        self.schedule.update(stream, |shard| {
            let mut progress = route.handler.start(config, shard)?.progress;
            progress.enter_epoch(shard);
            Some(Wait::record(progress.next()))
        });
        let count = |shard, end: u64| async move {
            let next = route.stored_position(config, shard).await?;
            let _ = route.count_expired(end.saturating_sub(next));
            Ok(())
        };
        let (running, finished) = (&self.schedule.running, &self.schedule.finished);
        let (broker, id) = (route.host.broker(), &route.reader.id);
        let result = self
            .expired
            .update(broker, id, stream, running, finished, count);
        // A removed shard is counted after its last task.
        result.await.is_err() || running.iter().any(|number| stream.shard(*number).is_none())
    }
}
