//! The stacks workload: a client creates, updates and deletes stacks, and each operation's node is killed at a random step.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use levada_broker::Broker;
use levada_types::{AccountId, Region};
use serde_json::{Value, json};

use super::client::{Client, Request, cloudformation, lambda, sns, sqs, text};
use super::resources::{FUNCTIONS, MAPPINGS, create_function};
use crate::nemesis::{Kind, Nemesis};
use crate::net::MachineId;
use crate::trace::now_ms;
use crate::world::{Failure, World};

/// The faults in addition to the kills. Pauses and partitions make an owner lose its lease.
pub(crate) const FAULTS: [Kind; 7] = [
    Kind::Kill,
    Kind::PowerLoss,
    Kind::PowerLossOfAll,
    Kind::Stop,
    Kind::Isolate,
    Kind::OneWay,
    Kind::LossyLink,
];
/// The last stack is deleted within this time after the faults end.
const FINISH_MS_MAX: u64 = 300_000;
/// Long enough for another node to take the operation over, so that the paused node resumes as a former owner.
const PAUSE_MS: u64 = 22_000;
/// A node abandons a request before the client does, so that it cannot be applied after a later one.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The name of a queue and a function that belong to no stack.
const FOREIGN: &str = "foreign";

enum Message {
    Kill(MachineId),
    Pause(MachineId),
    Finished(Result<(), Failure>),
}

/// The IDs of all queues, streams and topics, by name.
type Inventory = BTreeMap<String, u64>;

pub(crate) fn run(world: &mut World, nemesis: &mut Nemesis, fault_ms: u64) -> Result<(), Failure> {
    let (messages, received) = mpsc::channel();
    let faults_end_ms = world.now_ms + fault_ms;
    let mut deployer = Deployer {
        client: Client::new(&world.shared, "deployer"),
        messages,
        faults_end_ms,
    };
    world.clients.spawn(async move {
        let result = deployer.run().await;
        let _ = deployer.messages.send(Message::Finished(result));
    });
    let mut paused: Option<(MachineId, u64)> = None;
    while world.now_ms < faults_end_ms + FINISH_MS_MAX {
        for machine in world.tick()? {
            nemesis.ended(world, machine)?;
        }
        if world.now_ms < faults_end_ms {
            nemesis.act(world)?;
        } else {
            nemesis.recover(world)?;
            nemesis.continue_incident(world)?;
        }
        if let Some((machine, _)) = paused.take_if(|(_, until_ms)| *until_ms <= world.now_ms) {
            world.machines[machine].resume(world.now_ms);
        }
        match received.try_recv() {
            Ok(Message::Kill(machine)) if world.shared.access.is_open(machine) => {
                nemesis.ended(world, machine)?
            }
            Ok(Message::Pause(machine)) => {
                world.machines[machine].stop();
                paused = Some((machine, world.now_ms + PAUSE_MS));
            }
            Ok(Message::Finished(result)) => return result,
            _ => {}
        }
    }
    Err(Failure::Stuck(
        "a stack operation did not finish".to_owned(),
    ))
}

/// Version 2 updates `Kept`, replaces `Renamed` with its subscription and mapping, and removes `Only1`. With `fails`, its last step collides
/// with the foreign queue.
fn template(stack: &str, version: u32, fails: bool) -> String {
    let queue = |properties: Value| json!({"Type": "AWS::SQS::Queue", "Properties": properties});
    let mut resources = json!({
        "Kept": queue(json!({"DelaySeconds": version})),
        "Renamed": queue(json!({"QueueName": format!("{stack}-Renamed{version}")})),
        "Topic": {"Type": "AWS::SNS::Topic"},
        "Stream": {"Type": "AWS::Kinesis::Stream", "Properties": {"ShardCount": 1}},
        "Mapping": {
            "Type": "AWS::Lambda::EventSourceMapping",
            "Properties": {"FunctionName": FOREIGN, "EventSourceArn": {"Fn::GetAtt": "Renamed.Arn"}},
        },
        "Subscription": {
            "Type": "AWS::SNS::Subscription",
            "Properties": {"TopicArn": {"Ref": "Topic"}, "Protocol": "sqs", "Endpoint": {"Fn::GetAtt": "Renamed.Arn"}},
        },
    });
    resources[format!("Only{version}")] = queue(json!({}));
    if fails {
        resources["Collision"] = queue(json!({"QueueName": FOREIGN}));
        resources["Collision"]["DependsOn"] = json!(["Kept", "Mapping", "Subscription"]);
    }
    json!({"Resources": resources, "Outputs": {"Kept": {"Value": {"Ref": "Kept"}, "Export": {"Name": "kept"}}}}).to_string()
}

pub(super) fn ensure(
    holds: bool,
    invariant: &'static str,
    seen: impl std::fmt::Debug,
) -> Result<(), Failure> {
    if holds {
        Ok(())
    } else {
        Err(Failure::Violation {
            invariant,
            what: format!("{seen:?}"),
        })
    }
}

struct Deployer {
    client: Client,
    messages: Sender<Message>,
    faults_end_ms: u64,
}

impl Deployer {
    async fn run(&mut self) -> Result<(), Failure> {
        self.client
            .call(sqs("CreateQueue", json!({"QueueName": FOREIGN})))
            .await;
        let function = lambda("GET", &format!("{FUNCTIONS}/{FOREIGN}"), json!({}));
        while self.client.try_call(function.clone()).await.is_none() {
            self.client.try_call(create_function(FOREIGN)).await;
            self.client.sleep(50..=200).await;
        }
        let initial = self.inventory().await;
        loop {
            self.life_cycle(&format!("stack{}", now_ms())).await?;
            let left = self.inventory().await;
            ensure(
                left == initial,
                "a stack deletes exactly its own resources",
                left,
            )?;
            self.check_connections(&[]).await?;
            if now_ms() >= self.faults_end_ms {
                return Ok(());
            }
        }
    }

    async fn life_cycle(&mut self, name: &str) -> Result<(), Failure> {
        let input = |version, fails| json!({"StackName": name, "TemplateBody": template(name, version, fails)});
        let fails = self.client.random.per_mille(200);
        let stack = self
            .operate(
                "CreateStack",
                input(1, fails),
                if fails {
                    "ROLLBACK_COMPLETE"
                } else {
                    "CREATE_COMPLETE"
                },
            )
            .await?;
        if !fails {
            let created = self.check_version(&stack, 1).await?;
            self.operate("UpdateStack", input(2, true), "UPDATE_ROLLBACK_COMPLETE")
                .await?;
            let restored = self.check_version(&stack, 1).await?;
            ensure(
                restored == created,
                "a failed update retains the existing resources",
                (created, restored),
            )?;
            self.operate("UpdateStack", input(2, false), "UPDATE_COMPLETE")
                .await?;
            self.check_version(&stack, 2).await?;
        }
        self.operate(
            "DeleteStack",
            json!({"StackName": stack["StackId"]}),
            "DELETE_COMPLETE",
        )
        .await
        .map(drop)
    }

    /// Starts an operation, interrupts its node, and returns the stack's final description.
    async fn operate(
        &mut self,
        action: &str,
        mut input: Value,
        expected: &str,
    ) -> Result<Value, Failure> {
        input["ClientRequestToken"] = format!("token{}", now_ms()).into();
        let describe = cloudformation("DescribeStacks", json!({"StackName": input["StackName"]}));
        let (request, access) = (
            cloudformation(action, input),
            self.client.shared.access.clone(),
        );
        let mut is_interrupted = false;
        loop {
            let machine = self.client.random.index(access.machines());
            let call = access.call_node(
                machine,
                |slot| Some(slot.services()?.call(request.clone())),
                |call| async move { tokio::time::timeout(REQUEST_TIMEOUT, call).await },
            );
            let interrupts = !is_interrupted && access.is_open(machine);
            is_interrupted |= interrupts;
            let interruption = async {
                if interrupts {
                    self.interrupt(machine).await;
                }
            };
            if let (Some(Ok(Ok(_))), ()) = futures::future::join(call, interruption).await {
                break;
            }
            self.client.sleep(50..=200).await;
        }
        loop {
            let stack = self.client.call(describe.clone()).await["Stacks"][0].take();
            if !text(&stack["StackStatus"]).ends_with("_IN_PROGRESS") {
                ensure(
                    stack["StackStatus"] == expected,
                    "faults do not change the outcome of a stack operation",
                    &stack,
                )?;
                return Ok(stack);
            }
            self.client.sleep(100..=300).await;
        }
    }

    async fn interrupt(&mut self, machine: MachineId) {
        let delay_ms_max = 1_u64 << self.client.random.within(5..=9);
        self.client.sleep(0..=delay_ms_max).await;
        if now_ms() >= self.faults_end_ms && self.client.random.per_mille(250) {
            let _ = self.messages.send(Message::Pause(machine));
            self.client.sleep(PAUSE_MS + 1_000..=PAUSE_MS + 2_000).await;
        } else {
            let _ = self.messages.send(Message::Kill(machine));
        }
    }

    async fn check_version(&mut self, stack: &Value, version: u32) -> Result<Inventory, Failure> {
        let inventory = self.inventory().await;
        let names: Vec<_> = inventory
            .keys()
            .map(|name| name.split('-').nth(1).unwrap_or(name))
            .collect();
        let expected = format!("{FOREIGN} Kept Only{version} Renamed{version} Stream Topic");
        ensure(
            names.join(" ") == expected,
            "each resource of a stack exists exactly once",
            &inventory,
        )?;
        self.check_connections(&[&version.to_string()]).await?;
        let input = json!({"QueueUrl": stack["Outputs"][0]["OutputValue"], "AttributeNames": ["DelaySeconds"]});
        // A lagging node can return the old value. A value that never appears fails the run as stuck.
        while text(
            &self
                .client
                .call(sqs("GetQueueAttributes", input.clone()))
                .await["Attributes"]["DelaySeconds"],
        ) != version.to_string()
        {
            self.client.sleep(100..=300).await;
        }
        Ok(inventory)
    }

    /// Checks that exactly these versions of the queue `Renamed` have one subscription and one mapping.
    async fn check_connections(&mut self, versions: &[&str]) -> Result<(), Failure> {
        for request in [
            sns("ListSubscriptions", &[]),
            lambda("GET", MAPPINGS, json!({})),
        ] {
            let list = self.read_current(request).await;
            let found: Vec<_> = list
                .split("-Renamed")
                .skip(1)
                .map(|rest| &rest[..1])
                .collect();
            ensure(
                found == versions,
                "each resource of a stack exists exactly once",
                &list,
            )?;
        }
        Ok(())
    }

    /// Returns the response of a node whose catalog has caught up.
    async fn read_current(&mut self, request: Request) -> String {
        let access = self.client.shared.access.clone();
        loop {
            let response = access.call_node(
                self.client.random.index(access.machines()),
                |slot| {
                    Some((
                        slot.node()?.broker(),
                        slot.services()?.call(request.clone()),
                    ))
                },
                |(broker, call)| async move {
                    broker.catch_up_catalog().await.ok()?;
                    call.await.ok()
                },
            );
            if let Some(Some(body)) = response.await {
                return body;
            }
            self.client.sleep(50..=200).await;
        }
    }

    async fn inventory(&mut self) -> Inventory {
        let access = self.client.shared.access.clone();
        loop {
            let machine = self.client.random.index(access.machines());
            if let Some(Some(inventory)) = access.call(machine, read_inventory).await {
                return inventory;
            }
            self.client.sleep(50..=200).await;
        }
    }
}

async fn read_inventory(broker: Broker) -> Option<Inventory> {
    broker.catch_up_catalog().await.ok()?;
    let (account, region) = (AccountId::DEFAULT, Region::us_east_1());
    let queues = broker
        .queues()
        .list(account, &region, "", None, 100)
        .into_iter()
        .map(|queue| (queue.name.to_string(), queue.id.0));
    let topics = broker
        .topics()
        .list(account, &region, None, 100)
        .into_iter()
        .map(|topic| (topic.row.name, topic.row.topic));
    let streams = broker
        .streams()
        .list(account, &region, None, 100)
        .into_iter()
        .map(|stream| (stream.row.name, stream.row.stream));
    Some(queues.chain(streams).chain(topics).collect())
}
