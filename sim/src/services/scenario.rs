//! The clients of the services workload. Each flow has a producer, and an operator who breaks and updates it.

use std::ops::RangeInclusive;
use std::sync::{Arc, Once, OnceLock};

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::client::{Client, sqs, text};
use super::destinations::{Destinations, Ledgers};
use super::ledger::{Flow, is_poison, records_in};
use super::resources::{put, queue_url};
use crate::random::Random;
use crate::trace;
use crate::workload::Shared;
use crate::world::{Failure, World};

/// The time between two records of a flow.
const PUT_INTERVAL_MS: RangeInclusive<u64> = 50..=600;
const CREATE_INTERVAL_MS: RangeInclusive<u64> = 1_000..=4_000;
/// Longer than the retention of a stream, and shorter than that of a queue.
const OUTAGE_MS: u64 = 25 * 3_600_000;
/// The longest that a message stays hidden, while SNS waits for a dead-letter queue.
const VISIBILITY_MS: u64 = 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Creating,
    Running,
    /// The clients wait for the outage.
    Outage,
    Draining,
}

/// One run of the workload.
pub(crate) struct Scenario {
    shared: Arc<Shared>,
    destinations: Destinations,
    fault_ms: u64,
    /// Flows stay blocked until the cluster has been down for longer than their retention.
    has_outage: bool,
    phase: watch::Sender<Phase>,
    suspension: Once,
    /// Each flow, and the ID with which it is updated.
    flows: OnceLock<Vec<(Flow, String)>>,
}

impl Scenario {
    pub(crate) fn start(world: &World, destinations: Destinations, fault_ms: u64) -> Arc<Self> {
        let scenario = Arc::new(Self {
            shared: world.shared.clone(),
            destinations,
            fault_ms,
            has_outage: world.shared.seed.is_multiple_of(8),
            phase: watch::Sender::new(Phase::Creating),
            suspension: Once::new(),
            flows: OnceLock::new(),
        });
        world.clients.spawn(scenario.clone().run());
        scenario
    }

    /// Repeats the end of the run on a restored cluster. `None` after an outage, which the backup's records did not outlive.
    pub(crate) fn resume_after_restore(
        &self,
        world: &World,
        ledgers: Ledgers,
    ) -> Option<Arc<Self>> {
        let flows = self.flows.get().filter(|_| !self.has_outage)?.clone();
        self.destinations.roll_back(ledgers);
        let restored = Arc::new(Self {
            shared: self.shared.clone(),
            destinations: self.destinations.clone(),
            phase: watch::Sender::new(Phase::Draining),
            suspension: Once::new(),
            flows: OnceLock::new(),
            ..*self
        });
        for (flow, id) in flows {
            if flow.has_failure_queue() {
                for queue in [flow.old_target(), flow.new_target()] {
                    world.clients.spawn(restored.clone().consume(flow, queue));
                }
            }
            let restored = restored.clone();
            world.clients.spawn(async move {
                restored
                    .client("operator", flow)
                    .update(flow, &id, &flow.new_target())
                    .await;
                restored.finish(flow, &id).await;
            });
        }
        Some(restored)
    }

    pub(crate) fn check_created(&self) -> Result<(), Failure> {
        match *self.phase.borrow() {
            Phase::Creating => Err(Failure::Stuck("failed to create the resources".to_owned())),
            _ => Ok(()),
        }
    }

    /// Succeeds once the clients have finished and every invariant holds. Causes the outage when it is due.
    pub(crate) fn check_drained(&self, world: &mut World) -> Result<(), Failure> {
        let phase = *self.phase.borrow();
        if phase == Phase::Outage {
            world.outage(OUTAGE_MS)?;
            self.phase.send_replace(Phase::Running);
        }
        if phase != Phase::Draining {
            return Err(Failure::Stuck(
                "a client's request keeps failing".to_owned(),
            ));
        }
        for services in world
            .machines
            .iter()
            .filter_map(|machine| machine.slot()?.services())
        {
            services.save_drop_counters();
        }
        let check = |flow| self.destinations.lock().ledger(flow).check(flow);
        let result = Flow::ALL.into_iter().try_for_each(check);
        // Skipping time can restart a stuck worker, so each must first have shown that it runs.
        let is_live = |flow| self.destinations.lock().ledger(flow).has_probe_arrived();
        if result.is_err() && Flow::ALL.into_iter().all(is_live) {
            self.suspension.call_once(|| world.suspend(VISIBILITY_MS));
        }
        result
    }

    fn client(&self, role: &str, flow: Flow) -> Client {
        Client::new(&self.shared, &format!("{role} of {flow:?}"))
    }

    async fn run(self: Arc<Self>) {
        let flows = join_all(Flow::ALL.map(|flow| self.create(flow))).await;
        let flows = self.flows.get_or_init(|| flows);
        self.destinations.lock().failure_rate =
            Random::new(self.shared.seed, "failure rate").within(0..=250);
        self.phase.send_replace(Phase::Running);
        tokio::join!(
            join_all(Flow::ALL.map(|flow| self.produce(flow))),
            join_all(flows.iter().map(|(flow, id)| self.operate(*flow, id))),
        );
        self.destinations.lock().failure_rate = 0;
        if self.has_outage {
            // A blocked worker learns of a closed shard at its next attempt, and its backoff is below the time so far.
            tokio::time::sleep(std::time::Duration::from_millis(trace::now_ms())).await;
            self.phase.send_replace(Phase::Outage);
            let _ = self.phase.subscribe().changed().await;
        }
        join_all(flows.iter().map(|(flow, id)| self.finish(*flow, id))).await;
        self.phase.send_replace(Phase::Draining);
    }

    async fn create(self: &Arc<Self>, flow: Flow) -> (Flow, String) {
        let mut client = self.client("creator", flow);
        let id = client.create(flow, &self.destinations).await;
        if flow.has_failure_queue() {
            tokio::spawn(self.clone().consume(flow, flow.new_target()));
            // Deleting the queue later would delete failed records with it.
            if flow != Flow::BucketNotification && (self.has_outage || client.random.per_mille(500))
            {
                client
                    .call(sqs(
                        "DeleteQueue",
                        json!({ "QueueUrl": queue_url(&flow.old_target()) }),
                    ))
                    .await;
            } else {
                tokio::spawn(self.clone().consume(flow, flow.old_target()));
            }
        }
        (flow, id)
    }

    async fn produce(&self, flow: Flow) {
        let mut client = self.client("producer", flow);
        while self.shared.is_sending() {
            client
                .sleep(if flow.creates_resources() {
                    CREATE_INTERVAL_MS
                } else {
                    PUT_INTERVAL_MS
                })
                .await;
            self.send(&mut client, flow, self.shared.take_number())
                .await;
        }
    }

    /// Sends a record once, and returns whether it was acknowledged.
    async fn send(&self, client: &mut Client, flow: Flow, record: u64) -> bool {
        let Some(now_ms) = client.cluster_time_ms().await else {
            return false;
        };
        let mut response = Value::Null;
        for request in put(flow, record, now_ms) {
            let Some(next) = client.try_call(request).await else {
                return false;
            };
            response = next;
        }
        if response.get("rejectedLogEventsInfo").is_some() || response["FailedEntryCount"] == 1 {
            return false;
        }
        let mut state = self.destinations.lock();
        state.ledger(flow).acknowledged.insert(record);
        if flow.reads_stream() {
            let position = (
                text(&response["ShardId"]),
                text(&response["SequenceNumber"]),
            );
            state.ledger(flow).positions.insert(position, record);
        }
        true
    }

    async fn operate(&self, flow: Flow, id: &str) {
        let mut client = self.client("operator", flow);
        client.sleep(0..=self.fault_ms / 2).await;
        if self.has_outage || client.random.per_mille(500) {
            self.destinations.lock().removed.insert(flow.old_target());
        }
        client.sleep(0..=self.fault_ms / 4).await;
        if flow.reads_stream() {
            client.split(flow).await;
        }
        if flow == Flow::BucketNotification && client.has_messages(&flow.old_target()).await {
            self.destinations.lock().ledger(flow).has_bypassed_deny = true;
        }
        if !self.has_outage {
            client.sleep(0..=self.fault_ms / 4).await;
            client.update(flow, id, &flow.new_target()).await;
        }
    }

    /// Sends the record that must reach the new target.
    async fn finish(&self, flow: Flow, id: &str) {
        let mut client = self.client("prober", flow);
        if self.has_outage {
            self.destinations.lock().ledger(flow).expired_through = Some(self.shared.take_number());
            client.update(flow, id, &flow.new_target()).await;
        }
        // Lets the update replicate to every node's catalog.
        client.sleep(1_000..=1_000).await;
        loop {
            let record = self.shared.take_number();
            if is_poison(record) == flow.has_failure_queue()
                && self.send(&mut client, flow, record).await
            {
                self.destinations.lock().ledger(flow).probe = Some(record);
                return;
            }
        }
    }

    /// Moves the contents of a failure queue to the ledger, once the faults have ended.
    async fn consume(self: Arc<Self>, flow: Flow, queue: String) {
        let mut client = self.client(&queue, flow);
        let _ = self
            .phase
            .subscribe()
            .wait_for(|phase| *phase == Phase::Draining)
            .await;
        let input = json!({
            "QueueUrl": queue_url(&queue), "MaxNumberOfMessages": 10,
            "WaitTimeSeconds": 10, "VisibilityTimeout": 60,
        });
        loop {
            let response = client.call(sqs("ReceiveMessage", input.clone())).await;
            let mut state = self.destinations.lock();
            let ledger = state.ledger(flow);
            for message in response["Messages"].as_array().into_iter().flatten() {
                let body = text(&message["Body"]);
                ledger.accepted.extend(
                    records_in(&body)
                        .into_iter()
                        .map(|record| (queue.clone(), record)),
                );
                let batch =
                    &serde_json::from_str::<Value>(&body).unwrap_or_default()["KinesisBatchInfo"];
                if batch["batchSize"].as_u64() > Some(0) {
                    let range = ["startSequenceNumber", "endSequenceNumber"]
                        .map(|end| (text(&batch["shardId"]), text(&batch[end])));
                    ledger.failed_ranges.push((queue.clone(), range));
                }
            }
        }
    }
}
