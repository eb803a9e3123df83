//! The `receives` workload: a message counts as received only if a consumer got it (ADR 84).
//!
//! Consumers cancel receives and discard results at random, while one fault at a time hits the cluster. Only a node
//! without consumers is killed, because a crash of the serving node can lose a claim.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_broker::{Queue, ReceiveOptions, ReceivedMessage};
use levada_types::{AccountId, Region};
use tokio::time::{sleep, timeout};

use crate::machine::Crash;
use crate::nemesis::Nemesis;
use crate::random::Random;
use crate::repair::advance;
use crate::trace::event;
use crate::workload::{Shared, create_queue, message};
use crate::world::{FIRST_MEMBERS, Failure, World};

const INVARIANT: &str = "only a delivered message counts as received";
/// Consumers use the machines below this one.
const SPARE_MACHINE: usize = FIRST_MEMBERS - 1;
const CONSUMERS: u64 = 3;
const GROUPS: u64 = 4;
/// Longer than the wait for the last messages, so that a claim that is not released is detected.
const LONG_VISIBILITY_MS: u64 = 3_600_000;
const DRAIN_MS_MAX: u64 = 30_000;

/// Each queue's name, and whether it has a `maxReceiveCount` of 1.
const QUEUES: [(&str, bool); 4] = [
    ("plain", false),
    ("strict", true),
    ("strict.fifo", true),
    ("spread.fifo", true),
];

#[derive(Default)]
struct History {
    acknowledged: BTreeSet<u64>,
    delivered: BTreeSet<u64>,
    dead: BTreeSet<u64>,
    /// The last delivered message of each FIFO group.
    last: BTreeMap<(u64, String), u64>,
    violation: Option<String>,
}

impl History {
    /// No message can be delivered twice: it is a dead letter after one receive, or stays hidden until the run ends.
    fn deliver(&mut self, message: &ReceivedMessage) {
        let number = number_of(message);
        let group = (message.receipt.queue.0, message.record.group.clone());
        let violation = if !self.delivered.insert(number) {
            "was delivered twice"
        } else if message.receive_count != 1 {
            "has a receive count above 1"
        } else if !group.1.is_empty() && self.last.insert(group, number) > Some(number) {
            "was delivered after a later message of its group"
        } else {
            return;
        };
        self.violation.get_or_insert(format!(
            "message {number} {violation}: {:?}",
            message.receipt
        ));
    }
}

fn number_of(message: &ReceivedMessage) -> u64 {
    let bytes = message.record.payload.first_chunk().copied();
    u64::from_be_bytes(bytes.unwrap_or_default())
}

#[derive(Clone)]
struct Client {
    shared: Arc<Shared>,
    history: Arc<Mutex<History>>,
}

impl Client {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn start(self) {
        for (name, has_redrive) in QUEUES {
            let queue = self.create(name, has_redrive).await;
            let random = |role: &str| Random::new(self.shared.seed, &format!("{role} of {name}"));
            tokio::spawn(self.clone().produce(queue.clone(), random("producer")));
            for number in 0..CONSUMERS {
                let random = random(&format!("consumer {number}"));
                tokio::spawn(self.clone().consume(queue.clone(), has_redrive, random));
            }
        }
    }

    async fn create(&self, name: &str, has_redrive: bool) -> Arc<Queue> {
        let mut attributes = BTreeMap::new();
        let mut set =
            |name: &str, value: &str| attributes.insert(name.to_owned(), value.to_owned());
        let fifo = name
            .ends_with(".fifo")
            .then(|| ("FifoQueue".to_owned(), "true".to_owned()));
        if name.starts_with("spread") {
            set("DeduplicationScope", "messageGroup");
            set("FifoThroughputLimit", "perMessageGroupId");
        }
        if has_redrive {
            let dead = format!("dead-{name}");
            let queue =
                create_queue(&self.shared, &dead, &fifo.clone().into_iter().collect()).await;
            tokio::spawn(self.clone().check_dead_letters(queue));
            let arn = format!(
                "arn:aws:sqs:{}:{}:{dead}",
                Region::us_east_1(),
                AccountId::DEFAULT
            );
            set(
                "RedrivePolicy",
                &format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":1}}"#),
            );
        }
        attributes.extend(fifo);
        create_queue(&self.shared, name, &attributes).await
    }

    async fn check_dead_letters(self, queue: Arc<Queue>) {
        loop {
            let options = ReceiveOptions {
                messages_max: 10,
                visibility_timeout_ms: Some(LONG_VISIBILITY_MS),
                attempt: None,
                wait_ms: 5_000,
            };
            let source = queue.clone();
            let receiving = self.shared.access.call(0, |broker| async move {
                broker.queues().receive(&source, options).await
            });
            let Some(Ok(received)) = receiving.await else {
                continue;
            };
            let mut history = self.history();
            history.dead.extend(received.messages.iter().map(number_of));
        }
    }

    async fn produce(self, queue: Arc<Queue>, mut random: Random) {
        while self.shared.is_sending() {
            let number = self.shared.take_number();
            let group = queue.settings.fifo.then(|| random.within(1..=GROUPS));
            let new = message(&mut random, number, group, size_of_val(&number));
            // A FIFO send is retried, so that it cannot be stored after a later one.
            loop {
                let (to, messages) = (queue.clone(), vec![new.clone()]);
                let sent = self
                    .shared
                    .access
                    .call(random.index(SPARE_MACHINE), |broker| async move {
                        broker.queues().send(&to, messages).await
                    });
                let is_sent = matches!(sent.await, Some(Ok(_)));
                self.history()
                    .acknowledged
                    .extend(is_sent.then_some(number));
                if is_sent || group.is_none() {
                    break;
                }
            }
            sleep(Duration::from_millis(random.within(0..=40))).await;
        }
    }

    async fn consume(self, queue: Arc<Queue>, has_redrive: bool, mut random: Random) {
        let mut attempt = None;
        loop {
            let timeouts = [LONG_VISIBILITY_MS, 1_000, 0];
            let options = ReceiveOptions {
                messages_max: random.within(1..=10) as u32,
                visibility_timeout_ms: Some(
                    timeouts[random.index(if has_redrive { 3 } else { 1 })],
                ),
                attempt,
                wait_ms: random.within(0..=1) * random.within(0..=400),
            };
            let timeout_ms = [random.within(1..=12), 500, 11_000, 11_000][random.index(4)];
            let discards = random.per_mille(50);
            let (client, source) = (self.clone(), queue.clone());
            let receiving =
                self.shared
                    .access
                    .call(random.index(SPARE_MACHINE), move |broker| async move {
                        let receiving = broker.queues().receive_guarded(&source, options);
                        let guarded = timeout(Duration::from_millis(timeout_ms), receiving)
                            .await
                            .ok()?;
                        let guarded = guarded.ok().filter(|_| !discards)?;
                        let messages = &guarded.received.messages;
                        messages
                            .iter()
                            .for_each(|message| client.history().deliver(message));
                        let receipts: Vec<_> =
                            messages.iter().map(|message| message.receipt).collect();
                        guarded.confirm().await;
                        while broker
                            .queues()
                            .delete_messages(&source, &receipts)
                            .await
                            .is_err()
                        {}
                        Some(())
                    });
            // As an SDK does, a consumer repeats the attempt of a request without a response.
            if receiving.await != Some(None) {
                let is_named = queue.settings.fifo && random.per_mille(500);
                attempt = is_named.then(|| u128::from(self.shared.take_number()).to_be_bytes());
            }
            sleep(Duration::from_millis(random.within(0..=40))).await;
        }
    }
}

/// Injects faults for `fault_ms`, and then waits until every message has been delivered.
pub(crate) fn run(world: &mut World, nemesis: &mut Nemesis, fault_ms: u64) -> Result<(), Failure> {
    let mut random = Random::new(world.shared.seed, "receives");
    let client = Client {
        shared: world.shared.clone(),
        history: Arc::default(),
    };
    world.clients.spawn(client.clone().start());
    let end_ms = world.now_ms + fault_ms;
    while world.now_ms < end_ms {
        advance(world, nemesis, random.within(500..=1_500))?;
        if world.ready().is_ok() {
            inject_fault(world, nemesis, &mut random)?;
        }
    }
    world.shared.drain(&world.members);
    let deadline_ms = world.now_ms + DRAIN_MS_MAX;
    loop {
        advance(world, nemesis, 1_000)?;
        let mut history = client.history();
        let missing: Vec<_> = history
            .acknowledged
            .difference(&history.delivered)
            .copied()
            .collect();
        let unseen = history.dead.difference(&history.delivered).count();
        let what = match history.violation.take() {
            Some(violation) => violation,
            None if unseen > 0 => format!("{unseen} dead letters were never delivered"),
            None if missing.is_empty() && !history.delivered.is_empty() => {
                event!(
                    world.trace,
                    "{} messages were delivered",
                    history.delivered.len()
                );
                return Ok(());
            }
            None if world.now_ms < deadline_ms => continue,
            None => {
                format!("messages {missing:?} are hidden or dead letters, but were never delivered")
            }
        };
        return Err(Failure::Violation {
            invariant: INVARIANT,
            what,
        });
    }
}

fn inject_fault(
    world: &mut World,
    nemesis: &mut Nemesis,
    random: &mut Random,
) -> Result<(), Failure> {
    let machine = random.index(FIRST_MEMBERS);
    match random.index(4) {
        0 => world.crash(SPARE_MACHINE, Crash::Kill)?,
        1 => world.machines[machine].stop(),
        direction => {
            event!(
                world.trace,
                "machine {machine} loses its packets in one direction"
            );
            for other in (0..FIRST_MEMBERS).filter(|other| *other != machine) {
                let (from, to) = if direction == 2 {
                    (machine, other)
                } else {
                    (other, machine)
                };
                world.network.set_link(from, to, |link| link.cut = true);
            }
        }
    }
    nemesis.faults += 1;
    // Some faults outlast a request's timeout, after which only a probe can find the claims.
    let lasts_ms = if random.per_mille(100) {
        11_000
    } else {
        random.within(300..=2_000)
    };
    advance(world, nemesis, lasts_ms)?;
    world.network.heal();
    world.machines[machine].resume(world.now_ms);
    Ok(world.start(SPARE_MACHINE)?)
}
