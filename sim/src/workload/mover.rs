//! Periodically starts a move task that redrives dead letters to their source queue.

use std::sync::Arc;
use std::time::Duration;

use levada_engine::proto::StartMoveTask;
use levada_types::ResourceId;

use super::Shared;
use crate::random::Random;
use crate::trace::event;

/// The delay between two tasks, in milliseconds.
const DELAY_MS_MIN: u64 = 4_000;
const DELAY_MS_MAX: u64 = 12_000;

/// Runs until the producers stop.
pub(super) async fn run(shared: Arc<Shared>, source: ResourceId, mut random: Random) {
    loop {
        let pause = random.within(DELAY_MS_MIN..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        if !shared.is_sending() {
            return;
        }
        let machine = random.index(shared.access.machines());
        let task = StartMoveTask {
            source: source.0,
            rate_max: u32::try_from(random.within(0..=50)).unwrap_or(0),
            ..StartMoveTask::default()
        };
        let started = shared
            .access
            .call(machine, move |broker| async move {
                broker.queues().start_move_task(task).await
            })
            .await;
        event!(shared.trace, "a move task: {started:?}");
    }
}
