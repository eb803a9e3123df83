//! The simulated clients. Every call and its response become events that the invariants check.
//!
//! Messages, stream records and lease owners are identified by unique numbers. A producer sends each number once, or on
//! a FIFO queue retries it with the same deduplication ID until it is acknowledged. Consumers receive messages, and
//! then delete, release or abandon them.

mod access;
mod consumer;
mod keys;
mod leases;
mod mover;
mod producer;
mod spread_fifo;
pub(crate) mod stream;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use levada_broker::Queue;
use levada_engine::proto::CreateQueue;
use levada_types::{AccountId, Region};

use crate::event::Event;
use crate::net::MachineId;
use crate::random::Random;
use crate::stepped::SteppedRuntime;
use crate::trace::{self, Trace, event};

pub(crate) use access::Access;
pub(crate) use leases::held_by;
pub(crate) use producer::message;
pub(crate) use stream::hash_of_key;
pub(crate) use topics::{form_of, topic_of};

/// The numbers of producers and consumers per queue.
const PRODUCERS: u64 = 2;
const CONSUMERS: u64 = 2;

/// A queue of the workload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// Its name.
    pub(crate) name: &'static str,
    /// Whether it is a FIFO queue.
    pub(crate) fifo: bool,
    /// Its dead-letter queue.
    pub(crate) dead_letter_queue: Option<&'static str>,
    /// Whether producers send to it.
    pub(crate) has_producers: bool,
    /// Whether consumers receive from it during the faults. Otherwise it is only drained at the end.
    pub(crate) has_consumers: bool,
}

/// All queues. A dead-letter queue precedes its source queue.
pub(crate) const PLANS: [Plan; 6] = [
    spread_fifo::SWITCHED,
    spread_fifo::CONTENDED,
    Plan {
        name: "orders",
        fifo: false,
        dead_letter_queue: None,
        has_producers: true,
        has_consumers: true,
    },
    Plan {
        name: "orders.fifo",
        fifo: true,
        dead_letter_queue: None,
        has_producers: true,
        has_consumers: true,
    },
    Plan {
        name: "tasks-dead",
        fifo: false,
        dead_letter_queue: None,
        has_producers: false,
        has_consumers: false,
    },
    Plan {
        name: "tasks",
        fifo: false,
        dead_letter_queue: Some("tasks-dead"),
        has_producers: true,
        has_consumers: true,
    },
];

/// The state that all clients share.
pub(crate) struct Shared {
    pub(crate) access: Arc<Access>,
    pub(crate) trace: Arc<Trace>,
    pub(crate) seed: u64,
    events: Mutex<Vec<Event>>,
    last_event_ms: AtomicU64,
    next_number: AtomicU64,
    /// Producers send while this is set.
    sending: AtomicBool,
    /// While this is set, consumers receive from every queue and delete every message.
    draining: AtomicBool,
    /// The final members of the cluster. Set once faults and membership changes have ended.
    members: OnceLock<BTreeSet<MachineId>>,
    pub(crate) keys: keys::Progress,
    pub(crate) backups: crate::backups::History,
    queues: Mutex<BTreeMap<&'static str, Arc<Queue>>>,
    pub(crate) stream: stream::Progress,
    pub(crate) leases: leases::Progress,
    pub(crate) topics: topics::Progress,
}

impl Shared {
    pub(crate) fn new(access: Arc<Access>, trace: Arc<Trace>, seed: u64) -> Arc<Self> {
        Arc::new(Self {
            access,
            trace,
            seed,
            events: Mutex::default(),
            last_event_ms: AtomicU64::new(0),
            next_number: AtomicU64::new(1),
            sending: AtomicBool::new(true),
            draining: AtomicBool::new(false),
            members: OnceLock::new(),
            keys: keys::Progress::default(),
            backups: crate::backups::History::default(),
            queues: Mutex::default(),
            stream: stream::Progress::default(),
            leases: leases::Progress::default(),
            topics: topics::Progress::default(),
        })
    }

    /// Records an event for the invariants and the trace.
    pub(crate) fn record(&self, event: Event) {
        event!(self.trace, "{event:?}");
        self.backups.record(&event);
        self.last_event_ms.store(trace::now_ms(), Ordering::Relaxed);
        self.events
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(event);
    }

    /// Returns the events since the last call.
    pub(crate) fn take_events(&self) -> Vec<Event> {
        std::mem::take(&mut *self.events.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The time of the last client event.
    pub(crate) fn last_event_ms(&self) -> u64 {
        self.last_event_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn take_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn is_sending(&self) -> bool {
        self.sending.load(Ordering::Relaxed)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    /// Stops the producers, and makes the consumers delete all remaining messages.
    pub(crate) fn drain(&self, members: &BTreeSet<MachineId>) {
        let _ = self.members.set(members.clone());
        self.sending.store(false, Ordering::Relaxed);
        self.draining.store(true, Ordering::Relaxed);
    }

    /// The queues that have been created so far.
    pub(crate) fn queues(&self) -> BTreeMap<&'static str, Arc<Queue>> {
        self.queues
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

/// Creates the queues and starts the clients.
pub(crate) fn start(shared: &Arc<Shared>, clients: &SteppedRuntime) {
    let shared = shared.clone();
    clients.spawn(async move {
        for plan in PLANS {
            let queue = create(&shared, plan).await;
            shared
                .queues
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(plan.name, queue);
        }
        let queues = shared.queues();
        for plan in PLANS {
            let queue = &queues[plan.name];
            for n in 0..PRODUCERS {
                if plan.has_producers {
                    let random =
                        Random::new(shared.seed, &format!("producer {n} of {}", plan.name));
                    tokio::spawn(producer::run(
                        shared.clone(),
                        plan,
                        queue.clone(),
                        random,
                        n,
                    ));
                }
            }
            for n in 0..CONSUMERS {
                let random = Random::new(shared.seed, &format!("consumer {n} of {}", plan.name));
                tokio::spawn(consumer::run(shared.clone(), plan, queue.clone(), random));
            }
        }
        spread_fifo::start(&shared);
        tokio::spawn(keys::run(shared.clone()));
        tokio::spawn(stream::run(shared.clone()));
        tokio::spawn(leases::run(shared.clone()));
        tokio::spawn(topics::run(shared.clone()));
        let random = Random::new(shared.seed, "mover");
        tokio::spawn(mover::run(shared.clone(), queues["tasks-dead"].id, random));
    });
}

async fn create(shared: &Shared, plan: Plan) -> Arc<Queue> {
    let mut attributes = BTreeMap::new();
    if plan.fifo {
        attributes.insert("FifoQueue".to_owned(), "true".to_owned());
    }
    if [spread_fifo::SWITCHED.name, spread_fifo::CONTENDED.name].contains(&plan.name) {
        attributes.extend(spread_fifo::mode(true));
    }
    if let Some(dead) = plan.dead_letter_queue {
        let (region, account) = (Region::us_east_1(), AccountId::DEFAULT);
        let policy = format!(
            r#"{{"deadLetterTargetArn":"arn:aws:sqs:{region}:{account}:{dead}","maxReceiveCount":2}}"#
        );
        attributes.insert("RedrivePolicy".to_owned(), policy);
    }
    create_queue(shared, plan.name, &attributes).await
}

/// Creates a queue, retrying on one machine after another until it succeeds.
pub(crate) async fn create_queue(
    shared: &Shared,
    name: &str,
    attributes: &BTreeMap<String, String>,
) -> Arc<Queue> {
    let mut machine = 0;
    loop {
        let command = CreateQueue {
            account: AccountId::DEFAULT.to_string(),
            region: Region::us_east_1().to_string(),
            name: name.to_owned(),
            attributes: attributes.clone(),
            ..CreateQueue::default()
        };
        let created = shared
            .access
            .call(machine, move |broker| async move {
                broker.queues().create(command).await
            })
            .await;
        match created {
            Some(Ok(Ok(queue))) => return queue,
            other => event!(shared.trace, "no queue {name} yet: {other:?}"),
        }
        machine = (machine + 1) % shared.access.machines();
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}
