//! Splits and merges shards and updates the shard count, one change at a time, as the Kinesis API allows.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, Resharding, Stream, decode_hash_key};
use levada_engine::proto::{ShardRow, StreamStatus};

use super::find;
use crate::random::Random;
use crate::trace::event;
use crate::workload::Shared;

/// The delay between two changes, in milliseconds.
const DELAY_MS_MIN: u64 = 500;
const DELAY_MS_MAX: u64 = 6_000;
/// The maximum number of open shards. More would only be idle.
const OPEN_MAX: usize = 6;
/// A shard's hash range is divided into this many steps, and split at one of them.
const SPLIT_STEPS: u128 = 1_000;

/// The random choices for a change, drawn before the stream is described.
#[derive(Clone, Copy)]
struct Draw {
    kind: u64,
    which: u64,
    cut: u64,
}

#[derive(Debug)]
enum Step {
    Reshard(Resharding),
    Count(u32),
}

/// Runs until the send phase ends.
pub(super) async fn run(shared: Arc<Shared>, mut random: Random) {
    loop {
        let pause = random.within(DELAY_MS_MIN..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        if !shared.is_sending() {
            return;
        }
        let machine = random.index(shared.access.machines());
        let draw = Draw {
            kind: random.within(0..=3),
            which: random.within(0..=u64::MAX),
            cut: random.within(1..=998),
        };
        let change =
            shared.access.call(
                machine,
                move |broker| async move { change(&broker, draw).await },
            );
        let changed = change.await.flatten();
        event!(shared.trace, "shards are changed: {changed:?}");
    }
}

/// Requests a change. Returns it, and whether it was started.
async fn change(broker: &Broker, draw: Draw) -> Option<(Step, bool)> {
    let stream = find(broker).await?;
    if stream.row.status() != StreamStatus::Active {
        return None;
    }
    let step = choose(&stream, draw)?;
    let started = match &step {
        Step::Reshard(step) => broker.streams().reshard(&stream, step.clone()).await,
        Step::Count(count) => broker.streams().update_shard_count(&stream, *count).await,
    };
    Some((step, matches!(started, Ok(Ok(_)))))
}

fn choose(stream: &Stream, draw: Draw) -> Option<Step> {
    let open: Vec<&ShardRow> = stream.open_shards().collect();
    let pick = |count: usize| usize::try_from(draw.which).unwrap_or(0) % count.max(1);
    match draw.kind {
        0 => {
            let count = 1 + pick(OPEN_MAX);
            let fits = count <= 2 * open.len() && 2 * count >= open.len();
            fits.then_some(Step::Count(count as u32))
        }
        1 if open.len() > 1 => {
            let low = pick(open.len() - 1);
            // Either shard may be named first.
            let (a, b) = if draw.cut.is_multiple_of(2) {
                (low, low + 1)
            } else {
                (low + 1, low)
            };
            let merge = Resharding::Merge(open[a].number, open[b].number);
            Some(Step::Reshard(merge))
        }
        _ if open.len() < OPEN_MAX => {
            let shard = open[pick(open.len())];
            let (first, last) = (
                decode_hash_key(&shard.first_hash),
                decode_hash_key(&shard.last_hash),
            );
            let step = (last - first) / SPLIT_STEPS;
            let at = first + step * u128::from(draw.cut);
            (step > 1).then_some(Step::Reshard(Resharding::Split(shard.number, at)))
        }
        _ => None,
    }
}
