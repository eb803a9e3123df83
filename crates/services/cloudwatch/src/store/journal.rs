//! The write path: appends points to the journal, then applies them to the head block.
//!
//! Two nodes may briefly both act as the owner, and could assign one id to different series. Each entry therefore contains its
//! expected position and is valid only there. An owner that has missed an entry fails the write and reloads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use levada_broker::{DropReason, RouteError};
use tokio::sync::oneshot;

use crate::builtin;
use crate::limits::QUEUED_WRITES_MAX;
use crate::series::Series;
use crate::store::owner::{JournalGuard, Owner, State};
use crate::store::records::{self, Entry};
use crate::store::rpc::{Add, Limit};

/// The number of points that were omitted, or the limit that rejected all of them.
type AddOutcome = Result<usize, Limit>;
type AddResult = Result<AddOutcome, RouteError>;

/// Writes that wait for the next group commit.
#[derive(Default)]
pub(crate) struct WriteQueue(Mutex<Vec<(Add, oneshot::Sender<AddResult>)>>);

impl Owner {
    /// Returns once the points are durable on a majority.
    pub(crate) async fn add(self: &Arc<Self>, add: Add) -> AddResult {
        let (done, added) = oneshot::channel();
        {
            let mut waiting = self
                .waiting
                .0
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            // Built-in metrics get extra queue capacity, so custom metrics cannot crowd them out.
            if waiting.len() >= QUEUED_WRITES_MAX * (1 + usize::from(is_built_in(&add))) {
                return Ok(Err(Limit::Points));
            }
            if waiting.is_empty() {
                // Write in a separate task, so that a cancelled request cannot leave ids in memory that the journal
                // lacks.
                tokio::spawn(Arc::clone(self).commit_queued_writes());
            }
            waiting.push((add, done));
        }
        added.await.unwrap_or(Err(RouteError::Unavailable))
    }

    async fn commit_queued_writes(self: Arc<Self>) {
        let guard = self.lock_journal().await;
        let waiting = std::mem::take(
            &mut *self
                .waiting
                .0
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        );
        let (adds, callers): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
        let written = match guard {
            Ok(guard) => self.write_adds(&guard, adds).await,
            Err(error) => Err(error),
        };
        for (index, caller) in callers.into_iter().enumerate() {
            let added = written.as_ref().map(|results| results[index]);
            let _ignored = caller.send(added.map_err(Clone::clone));
        }
    }

    async fn write_adds(
        &self,
        guard: &JournalGuard<'_>,
        adds: Vec<Add>,
    ) -> Result<Vec<AddOutcome>, RouteError> {
        let (mut entries, mut seconds, mut results) = (Vec::new(), Vec::new(), Vec::new());
        for add in adds {
            let by_second = add.points.iter().filter(|item| item.second.is_some());
            let by_second: Vec<_> = by_second.cloned().collect();
            let count = add.points.len();
            let entry = self.build_entry(&guard.state, add);
            let stored = entry.as_ref().map(|entry| entry.points.len());
            results.push(stored.map(|stored| count - stored).map_err(|limit| *limit));
            if let Ok(entry) = entry {
                entries.push(entry);
                seconds.extend((!by_second.is_empty()).then_some(by_second));
            }
        }
        self.write(guard, entries).await?;
        self.write_seconds(&guard.state, seconds).await?;
        Ok(results)
    }

    /// Claims a minute for sampling built-in metrics. Returns false if a node has already claimed it.
    pub(crate) async fn claim_minute(&self, minute: u64) -> Result<bool, RouteError> {
        let guard = self.lock_journal().await?;
        if guard.state.head().claimed_minute == minute {
            return Ok(false);
        }
        let mut entry = guard.state.head().entry(Vec::new(), drop);
        entry.claimed_minute = Some(minute);
        self.write(&guard, vec![entry]).await.map(|()| true)
    }

    /// Records that a minute was sampled completely, so that its missing points read as 0.
    pub(crate) async fn mark_sampled(&self, minute: u64) -> Result<(), RouteError> {
        let guard = self.lock_journal().await?;
        let mut entry = guard.state.head().entry(Vec::new(), drop);
        entry.sampled.push(minute);
        self.write(&guard, vec![entry]).await
    }

    async fn write(
        &self,
        guard: &JournalGuard<'_>,
        mut entries: Vec<Entry>,
    ) -> Result<(), RouteError> {
        let first = guard.state.head().journal_end;
        let expected = first..first + entries.len() as u64;
        for (entry, position) in entries.iter_mut().zip(expected.clone()) {
            entry.position = Some(position);
        }
        let records = entries.iter().map(records::pack).collect();
        let put = self.logs.journal.put(&self.broker, records).await;
        if !put
            .as_ref()
            .is_ok_and(|got| got.iter().copied().eq(expected.clone()))
        {
            self.unload();
            return Err(put.err().unwrap_or(RouteError::Unavailable));
        }
        let mut head = guard.state.head();
        head.journal_end = expected.end;
        for (entry, position) in entries.into_iter().zip(expected) {
            head.apply(position, entry);
        }
        Ok(())
    }

    /// Assigns ids, and counts the points that exceed the series limit as dropped.
    fn build_entry(&self, state: &State, add: Add) -> Result<Entry, Limit> {
        let is_built_in = is_built_in(&add);
        let named = add.points.into_iter();
        let points: Vec<_> = named
            .filter_map(|item| Some((Series::from(item.series?), item.minute, item.point?)))
            .collect();
        let (mut head, mut dropped) = (state.head(), BTreeMap::<_, u64>::new());
        if head.is_full(is_built_in, self.broker.memory()) {
            return Err(Limit::Points);
        }
        let mut count = |series: Series| *dropped.entry(series.account).or_default() += 1;
        let entry =
            if add.is_atomic && !head.names.has_capacity_for(points.iter().map(|put| &put.0)) {
                points.into_iter().for_each(|put| count(put.0));
                Err(Limit::Series)
            } else {
                Ok(head.entry(points, count))
            };
        let kind = if is_built_in { "built-in" } else { "custom" };
        for (account, count) in dropped {
            let resource = format!("the {kind} metrics of account {account}");
            self.broker
                .count_dropped("cloudwatch", &resource, DropReason::Overflow, count);
        }
        entry
    }
}

/// Whether a write has built-in metrics. The points of one write are either all built-in or all custom.
fn is_built_in(add: &Add) -> bool {
    let name = add.points.first().and_then(|first| first.series.clone());
    name.is_some_and(|name| builtin::is_reserved(&Series::from(name).namespace))
}
