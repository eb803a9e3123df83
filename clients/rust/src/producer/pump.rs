//! The producer's task: receives messages, buffers records, sends requests and reports results.
//!
//! Invariants:
//! - This task is the only owner of the queues, so there is no lock.
//! - No request is in flight while the shards are being listed, so that a record that went to the wrong shard is resent
//!   before later ones.

use std::sync::Arc;

use aws_sdk_kinesis::Client;
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::call::{Fate, put};
use super::queues::{Entry, Parcel, Rules, ShardQueues};
use super::{Placed, ProducerSettings, PutError};
use crate::backoff::Backoff;
use crate::error::CallError;
use crate::hash::HashKey;
use crate::limits::{CALLS_MAX, RECORD_BYTES_MAX};
use crate::shards::{self, Shard, ShardMap};

/// A user record on its way to the task.
#[derive(Debug)]
pub(super) struct UserRecord {
    pub(super) key: String,
    pub(super) data: Bytes,
    pub(super) reply: oneshot::Sender<Result<Placed, PutError>>,
    pub(super) capacity: OwnedSemaphorePermit,
}

/// A message from a producer to its task.
#[derive(Debug)]
pub(super) enum Message {
    Put(UserRecord),
    Flush(oneshot::Sender<()>),
    Close(oneshot::Sender<()>),
}

/// A user record's result channel, and the buffer capacity that it holds until it completes.
struct Owner {
    reply: oneshot::Sender<Result<Placed, PutError>>,
    /// The last error.
    last: Option<Arc<str>>,
    _capacity: OwnedSemaphorePermit,
}

/// Waits until all records below a number have completed.
struct Waiter {
    before: u64,
    left: u64,
    reply: oneshot::Sender<()>,
}

/// The result of a background request.
enum Done {
    Put(Vec<Parcel<Owner>>, Result<Vec<Fate>, CallError>),
    Listed(Result<Vec<Shard>, CallError>),
}

/// An aggregated record that was stored in another shard than intended.
struct Astray {
    shard_id: Arc<str>,
    sequence_number: Arc<str>,
    entries: Vec<Entry<Owner>>,
}

/// The task's state.
pub(super) struct Pump {
    client: Client,
    settings: ProducerSettings,
    queues: ShardQueues<Owner>,
    /// The shard map is missing or outdated.
    stale: bool,
    list_backoff: Backoff,
    list_not_before: Option<Instant>,
    /// The error of the last ListShards request.
    list_error: Option<String>,
    lists: bool,
    astray: Vec<Astray>,
    tasks: JoinSet<Done>,
    put_backoff: Backoff,
    next_number: u64,
    /// The number of accepted records without a result.
    outstanding: u64,
    waiters: Vec<Waiter>,
    closes: bool,
}

impl Pump {
    pub(super) fn new(client: Client, settings: ProducerSettings) -> Self {
        let record_bytes = settings.record_bytes.min(RECORD_BYTES_MAX);
        let rules = Rules {
            aggregate_bytes: settings
                .aggregate
                .then_some(settings.aggregate_bytes.min(record_bytes)),
            linger: settings.linger,
        };
        Self {
            client,
            settings,
            queues: ShardQueues::new(rules, ShardMap::default()),
            stale: true,
            list_backoff: Backoff::default(),
            list_not_before: None,
            list_error: None,
            lists: false,
            astray: Vec::new(),
            tasks: JoinSet::new(),
            put_backoff: Backoff::default(),
            next_number: 0,
            outstanding: 0,
            waiters: Vec::new(),
            closes: false,
        }
    }

    /// Runs until the producer is closed or all handles are dropped, and every record has a result.
    pub(super) async fn run(mut self, mut inbox: mpsc::Receiver<Message>) {
        let mut open = true;
        while open || self.outstanding > 0 {
            self.start_calls();
            let wake = self.wake();
            tokio::select! {
                Some(done) = self.tasks.join_next() => match done {
                    Ok(Done::Put(parcels, response)) => self.landed(parcels, response),
                    Ok(Done::Listed(response)) => self.listed(response),
                    // Dropping the task's records reported `Closed` to their callers. Their queues may still be marked
                    // as in flight.
                    Err(error) => {
                        warn!(%error, "a producer task failed; stopping the producer");
                        return;
                    }
                },
                message = inbox.recv(), if open => match message {
                    Some(message) => {
                        self.take(message);
                        if self.closes {
                            inbox.close();
                        }
                    }
                    None => open = false,
                },
                () = sleep_until(wake) => {}
            }
            let before = Instant::now().checked_sub(self.settings.try_for);
            if let Some(before) = before {
                let mut late = self.queues.expired(before);
                let (expired, retained) = std::mem::take(&mut self.astray)
                    .into_iter()
                    .partition::<Vec<_>, _>(|astray| {
                        astray.entries.iter().all(|e| e.arrived < before)
                    });
                self.astray = retained;
                late.extend(expired.into_iter().flat_map(|astray| astray.entries));
                self.give_up(late);
            }
            // All handles were dropped, so lingering for more records is pointless.
            self.closes |= !open;
        }
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Put(record) => {
                self.queues.add(Entry {
                    number: self.next_number,
                    hash_key: HashKey::of(&record.key),
                    key: record.key,
                    data: record.data,
                    arrived: Instant::now(),
                    owner: Owner {
                        reply: record.reply,
                        last: None,
                        _capacity: record.capacity,
                    },
                });
                self.next_number += 1;
                self.outstanding += 1;
            }
            Message::Flush(reply) => self.wait(reply),
            Message::Close(reply) => {
                self.closes = true;
                self.wait(reply);
            }
        }
    }

    fn wait(&mut self, reply: oneshot::Sender<()>) {
        if self.outstanding == 0 {
            // The caller may have stopped waiting.
            let _ = reply.send(());
            return;
        }
        self.waiters.push(Waiter {
            before: self.next_number,
            left: self.outstanding,
            reply,
        });
    }

    /// When to wake up if no message arrives.
    fn wake(&self) -> Option<Instant> {
        if self.stale {
            return if self.lists {
                None
            } else {
                self.list_not_before
            };
        }
        if self.tasks.len() >= CALLS_MAX {
            return None;
        }
        self.queues.ready_at()
    }

    fn start_calls(&mut self) {
        let now = Instant::now();
        if self.stale {
            let paused = self.list_not_before.is_some_and(|at| at > now);
            if self.tasks.is_empty() && !paused {
                self.lists = true;
                let (client, stream) = (self.client.clone(), self.settings.stream.clone());
                self.tasks
                    .spawn(async move { Done::Listed(shards::list(&client, &stream, None).await) });
            }
            return;
        }
        let hurry = self.closes || !self.waiters.is_empty();
        while self.tasks.len() < CALLS_MAX {
            let mut parcels = self.queues.gather(now, hurry);
            if parcels.is_empty() {
                return;
            }
            let (client, stream) = (self.client.clone(), self.settings.stream.clone());
            self.tasks.spawn(async move {
                let response = put(&client, &stream, &mut parcels).await;
                Done::Put(parcels, response)
            });
        }
    }

    fn listed(&mut self, response: Result<Vec<Shard>, CallError>) {
        self.lists = false;
        let map = match response {
            Ok(shards) => ShardMap::new(shards),
            Err(error) if error.may_pass => return self.list_again(&error),
            Err(error) => {
                let mut all = self.queues.take_all();
                all.extend(self.astray.drain(..).flat_map(|astray| astray.entries));
                for entry in all {
                    self.finish(entry, Err(PutError::Refused(error.clone())));
                }
                return self.list_again(&error);
            }
        };
        if map.len() == 0 {
            return self.list_again(&CallError::malformed("ListShards", "open shards"));
        }
        debug!(shards = map.len(), "updated the shard map");
        self.queues.replace_map(map);
        self.stale = false;
        self.list_backoff.reset();
        self.list_not_before = None;
        self.list_error = None;
        for astray in std::mem::take(&mut self.astray) {
            let range = self.queues.map().range_of(&astray.shard_id);
            let shard_id =
                |entry: &Entry<Owner>| range.is_some_and(|range| range.contains(entry.hash_key));
            if astray.entries.iter().all(shard_id) {
                self.placed(&astray.shard_id, &astray.sequence_number, astray.entries);
            } else {
                // KCL drops the whole record, and this library's consumer only the misplaced user records. Resend all
                // of them.
                self.queues.put_back(astray.entries);
            }
        }
    }

    fn list_again(&mut self, error: &CallError) {
        warn!(stream = self.settings.stream, %error, "failed to list shards; retrying");
        self.list_error = Some(error.to_string());
        self.list_not_before = Some(Instant::now() + self.list_backoff.next());
    }

    fn landed(&mut self, parcels: Vec<Parcel<Owner>>, response: Result<Vec<Fate>, CallError>) {
        let fates = match response {
            Ok(fates) => fates,
            Err(error) => return self.call_failed(parcels, &error),
        };
        let failed = fates.iter().any(|fate| matches!(fate, Fate::Failed(_)));
        let pause = failed.then(|| Instant::now() + self.put_backoff.next());
        if !failed {
            self.put_backoff.reset();
        }
        for (parcel, fate) in parcels.into_iter().zip(fates) {
            match fate {
                Fate::Failed(why) => {
                    self.again(parcel.entries, &why);
                    self.queues.land(parcel.queue, pause);
                }
                Fate::Put {
                    shard_id,
                    sequence_number,
                } => {
                    self.queues.land(parcel.queue, None);
                    let astray = shard_id != parcel.shard;
                    self.stale |= astray;
                    if astray && parcel.entries.len() > 1 {
                        self.astray.push(Astray {
                            shard_id,
                            sequence_number,
                            entries: parcel.entries,
                        });
                    } else {
                        self.placed(&shard_id, &sequence_number, parcel.entries);
                    }
                }
            }
        }
    }

    fn call_failed(&mut self, parcels: Vec<Parcel<Owner>>, error: &CallError) {
        let pause = Instant::now() + self.put_backoff.next();
        debug!(%error, "PutRecords failed");
        for parcel in parcels {
            self.queues.land(parcel.queue, Some(pause));
            if error.may_pass {
                self.again(parcel.entries, &error.to_string());
                continue;
            }
            for entry in parcel.entries {
                self.finish(entry, Err(PutError::Refused(error.clone())));
            }
        }
    }

    /// Requeues the entries and records the error.
    fn again(&mut self, mut entries: Vec<Entry<Owner>>, why: &str) {
        let why: Arc<str> = why.into();
        for entry in &mut entries {
            entry.owner.last = Some(Arc::clone(&why));
        }
        self.queues.put_back(entries);
    }

    fn placed(&mut self, shard_id: &Arc<str>, number: &Arc<str>, entries: Vec<Entry<Owner>>) {
        let aggregated = entries.len() > 1;
        for (entry, index) in entries.into_iter().zip(0_u64..) {
            let placed = Placed {
                shard_id: Arc::clone(shard_id),
                sequence_number: Arc::clone(number),
                sub_sequence_number: aggregated.then_some(index),
            };
            self.finish(entry, Ok(placed));
        }
    }

    fn give_up(&mut self, late: Vec<Entry<Owner>>) {
        for entry in late {
            let last = entry.owner.last.as_deref().or(self.list_error.as_deref());
            let last = last.unwrap_or("the record timed out in the buffer before it could be sent");
            let error = PutError::GivenUp {
                after: entry.arrived.elapsed(),
                last: last.to_owned(),
            };
            self.finish(entry, Err(error));
        }
    }

    fn finish(&mut self, entry: Entry<Owner>, result: Result<Placed, PutError>) {
        // The caller may have dropped the receipt.
        let _ = entry.owner.reply.send(result);
        self.outstanding -= 1;
        for waiter in &mut self.waiters {
            if entry.number < waiter.before {
                waiter.left -= 1;
            }
        }
        let waiters = std::mem::take(&mut self.waiters);
        for waiter in waiters {
            if waiter.left > 0 {
                self.waiters.push(waiter);
            } else {
                // The caller may have stopped waiting.
                let _ = waiter.reply.send(());
            }
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}
