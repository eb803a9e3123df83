//! Chooses the source parallelism and the watermark delay.
//!
//! Flink's SQL connector has one watermark per source task, not per shard. While it reads a backlog, a task can be
//! ahead in one shard and behind in another, whose records would be dropped as late. With one task per non-empty shard,
//! a record is late only if it is late within its shard. Where that is impossible, the delay is the stream's whole time
//! span.

use std::time::Duration;

use crate::limits::PARALLELISM_MAX;
use crate::stream::Stream;
use crate::time::Form;

/// The minimum delay, which allows for producers' retries, buffers and clock skew.
const WAIT_MIN: Duration = Duration::from_secs(10);

/// The parallelism that minimizes shared tasks, and tasks that wait on empty shards.
pub(crate) fn parallelism(streams: &[Stream]) -> usize {
    let cost = |parallelism: &usize| {
        let (mut shared, mut empty) = (0, 0);
        for stream in streams {
            let mut counts = vec![(0, 0); *parallelism];
            for shard in &stream.shards {
                let (full, all) = &mut counts[shard.task(*parallelism)];
                *full += usize::from(!shard.records.is_empty());
                *all += 1;
            }
            shared += counts.iter().filter(|(full, _)| *full > 1).count();
            empty += counts
                .iter()
                .filter(|(full, all)| *full == 0 && *all > 0)
                .count();
        }
        (shared > 0, empty, *parallelism)
    };
    (1..=PARALLELISM_MAX).min_by_key(cost).unwrap_or(1)
}

/// Whether each shard with records has a task for itself.
pub(crate) fn has_task_per_shard(stream: &Stream, parallelism: usize) -> bool {
    let mut taken = vec![false; parallelism];
    let full = stream
        .shards
        .iter()
        .filter(|shard| !shard.records.is_empty());
    full.map(|shard| shard.task(parallelism))
        .all(|task| !std::mem::replace(&mut taken[task], true))
}

/// The watermark delay: twice the largest disorder observed within a shard.
pub(crate) fn wait(stream: &Stream, time: Option<(&str, Form)>) -> Duration {
    let Some((name, form)) = time else {
        // Arrival times are in order within a shard. A shard that was idle can be polled after the others have advanced.
        return if stream.shards.len() > 1 {
            WAIT_MIN
        } else {
            Duration::ZERO
        };
    };
    let mut worst = 0;
    for shard in &stream.shards {
        let mut latest = i64::MIN;
        for record in &shard.records {
            let Some(ms) = record.members.get(name).and_then(|value| form.ms(value)) else {
                continue;
            };
            latest = latest.max(ms);
            worst = worst.max(latest - ms);
        }
    }
    let seen = Duration::from_millis(u64::try_from(worst).unwrap_or_default());
    // Round up to whole seconds for readability.
    Duration::from_secs((seen * 2).as_secs_f64().ceil() as u64).max(WAIT_MIN)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::stream::{Record, Shard};

    /// A stream whose shards have records of these times.
    fn stream(shards: &[&[i64]]) -> Stream {
        let count = shards.len() as u128;
        let shard = |(at, times): (usize, &&[i64])| {
            let record = |ms: &i64| Record {
                members: serde_json::from_value(json!({"at": ms})).unwrap(),
                has_trailing_data: false,
                arrived_ms: *ms,
            };
            Shard::new(
                (2 * at as u128 + 1) * (u128::MAX / count / 2),
                times.iter().map(record).collect(),
            )
        };
        Stream {
            shards: shards.iter().enumerate().map(shard).collect(),
            ..Stream::default()
        }
    }

    #[test]
    fn non_empty_shards_get_separate_tasks() {
        let one: &[i64] = &[1];
        for (shards, expected) in [
            (vec![one], 1),
            (vec![one; 4], 4),
            (vec![one; 40], 40),
            (vec![one, &[], one, &[]], 2),
            (vec![&[], &[], one, &[]], 1),
            (vec![&[], &[]], 1),
        ] {
            let stream = stream(&shards);
            let chosen = parallelism(std::slice::from_ref(&stream));
            assert_eq!(chosen, expected, "{shards:?}");
            assert!(has_task_per_shard(&stream, chosen));
        }
        assert!(!has_task_per_shard(&stream(&[one; 4]), 2));
        // More shards than one machine should run tasks for.
        let many = stream(&[one; 100]);
        assert!(!has_task_per_shard(
            &many,
            parallelism(std::slice::from_ref(&many))
        ));
    }

    #[test]
    fn watermark_delay_covers_out_of_order_records() {
        let stream = stream(&[&[10_000, 2_500, 11_000], &[1_000, 2_000]]);
        assert_eq!(
            wait(&stream, Some(("at", Form::Number(1_000)))),
            Duration::from_secs(15)
        );
        assert_eq!(wait(&stream, None), WAIT_MIN);
    }
}
