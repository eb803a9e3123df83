//! Moves the tails of logs from memory to blocks: when they are old, and when the node needs their memory.
//!
//! A log seals its tail by itself only once it fills a block. Sealing is a command, because all replicas must have the same
//! blocks. A leader proposes it for old tails, and any replica that is short of memory for large ones.

use std::cmp::Reverse;
use std::time::Duration;

use levada_engine::proto::{SealTails, command};
use levada_engine::{FORMAT_MEMORY, Tail};
use levada_replica::Group;
use levada_router::Router;
use tokio::time::{Instant, sleep};

/// The interval at which the total size of the tails is checked while it changes, and otherwise.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between searches for old tails, and the age at which they are sealed.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
const AGE_MAX_MS: u64 = 60_000;
/// Smaller tails are not sealed for their age. A slow producer would otherwise write a block for every few messages.
const OLD_TAIL_BYTES_MIN: u64 = 16 << 10;
/// Smaller tails are never sealed, because a block's entries in the indexes take a fifth of this.
const TAIL_BYTES_MIN: u64 = 2 << 10;
/// The bytes that one command seals, which then wait in memory to be written.
const COMMAND_BYTES: u64 = 4 << 20;
/// The delay after a search under pressure that found little to seal.
const IDLE_DELAY: Duration = Duration::from_secs(1);

/// Seals tails until the node stops.
pub(crate) async fn seal_tails(router: Router) {
    let (mut searched, mut previous_total, mut is_idle) = (Instant::now(), 0, true);
    loop {
        sleep(if is_idle {
            IDLE_CHECK_INTERVAL
        } else {
            CHECK_INTERVAL
        })
        .await;
        let mut groups = router.local_groups();
        groups.retain(|group| group.read(|partition| partition.format() >= FORMAT_MEMORY));
        let total: u64 = groups
            .iter()
            .map(|group| group.read(|partition| partition.size().tails))
            .sum();
        is_idle = std::mem::replace(&mut previous_total, total) == total;
        let bytes_max = router.memory().movable_state_limit();
        if total > bytes_max {
            if seal_largest(&router, &groups, total - bytes_max / 2).await < COMMAND_BYTES {
                sleep(IDLE_DELAY).await;
            }
        } else if searched.elapsed() >= SEARCH_INTERVAL {
            for group in groups.iter().filter(|group| group.is_leader()) {
                let (now, mut tails) = (
                    group.now(),
                    group.read(|partition| partition.tails(OLD_TAIL_BYTES_MIN)),
                );
                tails.retain(|tail| tail.since.plus_millis(AGE_MAX_MS) <= now);
                seal(&router, group, tails).await;
            }
            searched = Instant::now();
        }
    }
}

/// Seals the largest tails until they add up to `bytes`. Returns their size.
async fn seal_largest(router: &Router, groups: &[std::sync::Arc<Group>], bytes: u64) -> u64 {
    let mut tails = Vec::new();
    for (index, group) in groups.iter().enumerate() {
        let found = group.read(|partition| partition.tails(TAIL_BYTES_MIN));
        tails.extend(found.into_iter().map(|tail| (index, tail)));
    }
    tails.sort_by_key(|(_, tail)| (Reverse(tail.bytes.ilog2()), tail.since));
    let (mut by_group, mut total) = (vec![Vec::new(); groups.len()], 0);
    for (index, tail) in tails {
        if total < bytes {
            total += tail.bytes;
            by_group[index].push(tail);
        }
    }
    let sealing = groups
        .iter()
        .zip(by_group)
        .map(|(group, tails)| seal(router, group, tails));
    futures::future::join_all(sealing).await;
    total
}

async fn seal(router: &Router, group: &Group, mut tails: Vec<Tail>) {
    while !tails.is_empty()
        && router
            .route(group.id())
            .is_some_and(|route| route.is_healthy())
    {
        let (mut logs, mut bytes) = (Vec::new(), 0);
        while bytes < COMMAND_BYTES
            && let Some(tail) = tails.pop()
        {
            bytes += tail.bytes;
            logs.push(tail.log.0);
        }
        // The next search finds the tails again after a failure.
        let Ok((_, index)) = router
            .write(group.id(), command::Kind::SealTails(SealTails { logs }))
            .await
        else {
            return;
        };
        if !group.wait_applied(index, IDLE_DELAY).await {
            return;
        }
    }
}
