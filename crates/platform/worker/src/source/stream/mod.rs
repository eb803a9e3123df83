//! Passes the records of a stream to a handler, with a checkpoint for each shard. Child shards wait for their parents.
//!
//! A shard has a task and memory only during a turn, which processes one batch. A batch that waits for its window or for a retry
//! is read again.

pub(crate) mod checkpoint;
pub(crate) mod cursor;
mod expiry;
pub(crate) mod handler;
pub(crate) mod records;
mod schedule;
mod turn;

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, RouteError, Stream};
use levada_host::Host;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use self::checkpoint::{Progress, Start};
use self::expiry::ExpiredShards;
use self::handler::{ShardHandler, StreamReader};
use self::schedule::{Schedule, Wait};
use self::turn::{Active, ERROR_DELAY, ROUTE_BYTES_MAX, Route, Turn};
use crate::worker::ConfigSource;

/// Turns of a route that load their checkpoint or wait for memory at one time.
const STARTING_TURNS_MAX: usize = 4;
/// The interval at which idle shards drop their cached checkpoints.
const DEACTIVATE_INTERVAL: Duration = Duration::from_secs(60);

/// Runs while `configs` has a configuration, and then waits for the batches in flight.
pub async fn drain_stream<S, H>(host: &Arc<Host>, reader: StreamReader, configs: S, handler: H)
where
    S: ConfigSource<Config: Clone + 'static> + Send + 'static,
    H: ShardHandler<S>,
{
    let (shutdown, mut watch) = (
        host.broker().shutdown(),
        host.broker().watch_stream(reader.stream),
    );
    let route = Arc::new(Route {
        host: Arc::clone(host),
        reader,
        configs,
        handler,
        memory: Semaphore::new(ROUTE_BYTES_MAX as usize),
    });
    let (mut turns, admission) = (JoinSet::new(), Arc::new(Semaphore::new(STARTING_TURNS_MAX)));
    let (mut schedule, mut expired) = (Schedule::new(), ExpiredShards::default());
    let mut deactivate_at = Instant::now() + DEACTIVATE_INTERVAL;
    while let Some(config) = route.configs.current() {
        let mut changed = std::pin::pin!(route.configs.changed(&config));
        // The row that the schedule is based on, and when to repeat a failed update of the closed shards.
        let (mut planned, mut replan_at): (Option<Option<Arc<Stream>>>, _) = (None, None);
        let mut denied_until = None;
        schedule.reset();
        loop {
            let now = Instant::now();
            let due = watch.read(|view| {
                let is_planned = planned.as_ref().is_some_and(|planned| {
                    planned.as_ref().map(Arc::as_ptr) == view.stream.as_ref().map(Arc::as_ptr)
                });
                if !is_planned || replan_at.is_some_and(|at| at <= now) {
                    return Err(view.stream.clone());
                }
                if now >= deactivate_at {
                    deactivate_at = now + DEACTIVATE_INTERVAL;
                    schedule.deactivate(&view.ends);
                }
                let stream = view.stream.as_ref().filter(|_| !shutdown.has_begun());
                Ok(stream.map_or(Err(None), |stream| {
                    let index = schedule.next_due(stream, &view.ends)?;
                    Ok((Arc::clone(stream), index, view.ends[index]))
                }))
            });
            let (due, wake_at) = match due {
                Ok(_) if denied_until > Some(now) => (None, denied_until),
                Ok(Ok(due)) => (Some(due), None),
                Ok(Err(wake_at)) => (None, wake_at),
                Err(stream) => {
                    let result =
                        route.plan(&config, stream.as_deref(), &mut schedule, &mut expired);
                    replan_at = result.await.then(|| Instant::now() + ERROR_DELAY);
                    planned = Some(stream);
                    continue;
                }
            };
            let wake_at = wake_at
                .into_iter()
                .chain(replan_at)
                .fold(deactivate_at, Instant::min);
            tokio::select! {
                biased;
                () = &mut changed => break,
                Some(ended) = turns.join_next() => {
                    let Some((turn, wait)) = resume_panic::<(Turn<S::Config, H::Progress>, Option<Wait>)>(ended) else {
                        return;
                    };
                    // The result for an earlier configuration may be obsolete.
                    let wait = if turn.config == config { wait } else { Some(Wait::delay(Duration::ZERO)) };
                    planned.take_if(|_| wait.is_none());
                    schedule.end(turn.stream.row.shards[turn.index].number, wait, turn.active);
                }
                admission = Arc::clone(&admission).acquire_owned(), if due.is_some() => {
                    let Some((stream, index, end)) = due else { continue };
                    if !route.handler.may_read(&config) {
                        denied_until = Some(Instant::now() + ERROR_DELAY);
                        continue;
                    }
                    let (route, active) = (Arc::clone(&route), schedule.begin(index));
                    let mut turn = Turn { config: config.clone(), stream, index, end, active, admission: admission.ok() };
                    turns.spawn(async move {
                        let wait = route.take_turn(&mut turn).await;
                        (turn, wait)
                    });
                }
                () = watch.changed() => {}
                () = sleep_until(wake_at) => {}
            }
        }
    }
    while let Some(ended) = turns.join_next().await {
        resume_panic(ended);
    }
}

/// The number of unsettled records in a stream.
///
/// # Errors
/// The stream or its checkpoints are unavailable.
pub async fn stream_backlog<P: Progress>(
    broker: &Broker,
    stream: u64,
    start: impl Fn(u32) -> Start<P>,
) -> Result<u64, RouteError> {
    let (stream, mut total) = (broker.numbered_stream(stream), 0);
    for shard in stream.ok_or(RouteError::NoSuchStream)?.shards() {
        let ends = broker.shard_ends(shard, None).await?;
        let next = start(shard.number)
            .load(broker, shard)
            .await?
            .progress
            .next();
        total += ends.next.saturating_sub(next.max(ends.horizon));
    }
    Ok(total)
}

/// Passes a turn's panic to the supervisor, which restarts the route. `None` if the runtime is shutting down.
fn resume_panic<T>(result: Result<T, JoinError>) -> Option<T> {
    match result.map_err(JoinError::try_into_panic) {
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        result => result.ok(),
    }
}

impl<S: ConfigSource, H: ShardHandler<S>> Route<S, H> {
    /// Updates the schedule, and counts the unread records of expired shards. Returns whether it must be repeated.
    async fn plan(
        &self,
        config: &S::Config,
        stream: Option<&Stream>,
        schedule: &mut Schedule<Box<Active<H::Progress>>>,
        expired: &mut ExpiredShards,
    ) -> bool {
        let Some(stream) = stream else {
            self.handler.report(config, RouteError::NoSuchStream);
            return false;
        };
        schedule.update(stream, |shard| {
            let mut progress = self.handler.start(config, shard)?.progress;
            progress.enter_epoch(shard);
            Some(Wait::record(progress.next()))
        });
        let count = |shard, end: u64| async move {
            let _ =
                self.count_expired(end.saturating_sub(self.stored_position(config, shard).await?));
            Ok(())
        };
        let (running, finished) = (&schedule.running, &schedule.finished);
        let result = expired.update(
            self.host.broker(),
            &self.reader.id,
            stream,
            running,
            finished,
            count,
        );
        // A removed shard is counted after its last turn.
        result.await.is_err() || running.iter().any(|number| stream.shard(*number).is_none())
    }
}
