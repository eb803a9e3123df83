//! SendMessage or SendMessageBatch, of topics Publish, and of streams PutRecord or PutRecords: the time from request to answer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::{Line, Plan, Recorder, Report, now_ns, pause_for, unique};
use crate::http::{Api, CallError, has_failed_entry};
use crate::template::Template;

/// Runs the plan to its end.
pub(crate) async fn run(plan: &Plan) -> Report {
    let recorder = Arc::new(Recorder::start(plan));
    let tasks = spawn(plan, &recorder);
    recorder.finish(plan, tasks).await
}

/// Sends on one connection, with a pause after each request.
pub(crate) async fn paced(plan: &Plan, pause: Duration) -> Report {
    let recorder = Recorder::start(plan);
    let mut sender = Sender::new(plan, 0, &recorder);
    let sending = async {
        while sender.send().await {
            pause_for(pause).await;
        }
    };
    let timer = JoinSet::from_iter([tokio::time::sleep(plan.warmup + plan.duration)]);
    tokio::join!(recorder.finish(plan, timer), sending).0
}

/// The sending connections of a plan, for a caller who watches the recorder meanwhile.
pub(crate) fn spawn(plan: &Plan, recorder: &Arc<Recorder>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for index in 0..plan.connections {
        let (plan, recorder) = (plan.clone(), Arc::clone(recorder));
        tasks.spawn(async move {
            let mut sender = Sender::new(&plan, index, &recorder);
            while sender.send().await {}
        });
    }
    tasks
}

/// Runs two plans in step: a connection sends its next request when its twin has its answer too. So both servers get as many requests,
/// at the same moments, and gather them alike.
pub(crate) async fn run_in_step(plans: [&Plan; 2]) -> [Report; 2] {
    let recorders = plans.map(|plan| Arc::new(Recorder::start(plan)));
    let mut tasks = JoinSet::new();
    for index in 0..plans[0].connections {
        let (plans, recorders) = (plans.map(Plan::clone), recorders.clone());
        tasks.spawn(async move {
            // Each server is asked first by half of the connections.
            let [mut one, mut other] = [index % 2, 1 - index % 2]
                .map(|side| Sender::new(&plans[side], index, &recorders[side]));
            while tokio::join!(one.send(), other.send()) == (true, true) {}
        });
    }
    // The first recorder has the tasks of both, and a recorder without any would end at once.
    let until_the_end =
        JoinSet::from_iter([tokio::time::sleep(plans[1].warmup + plans[1].duration)]);
    tokio::join!(
        recorders[0].finish(plans[0], tasks),
        recorders[1].finish(plans[1], until_the_end)
    )
    .into()
}

/// One connection of a plan.
struct Sender<'a> {
    plan: &'a Plan,
    recorder: &'a Recorder,
    line: Line<'a>,
    template: Template,
    /// Takes turns with that, where no request is like the one before.
    other: Option<Template>,
}

impl<'a> Sender<'a> {
    fn new(plan: &'a Plan, index: usize, recorder: &'a Recorder) -> Self {
        let endpoint = plan.endpoint(index);
        Self {
            plan,
            recorder,
            line: Line::to(endpoint),
            template: template(plan, endpoint),
            other: plan.has_invocation_ids.then(|| template(plan, endpoint)),
        }
    }

    /// Sends one request. False if the plan is at its end.
    async fn send(&mut self) -> bool {
        let (plan, recorder) = (self.plan, self.recorder);
        if !recorder.take(plan.batch) {
            return false;
        }
        if let Some(other) = &mut self.other {
            std::mem::swap(&mut self.template, other);
        }
        stamp(&mut self.template, plan);
        let began = Instant::now();
        let Some(answer) = self.line.call(self.template.bytes(), recorder).await else {
            return true;
        };
        let done = Instant::now();
        if plan.batch > 1 && has_failed_entry(plan.api, answer) {
            recorder.error(&CallError::FailedEntry);
        } else {
            recorder.latency(done, done - began);
            recorder.count(done, plan.batch);
        }
        true
    }
}

/// The request of a plan: single where its batch is one.
pub(crate) fn template(plan: &Plan, endpoint: &str) -> Template {
    let fifo = plan.groups.is_some();
    let (name, bytes) = (&plan.queue, plan.message_bytes);
    let template = match (plan.api, plan.batch) {
        (Api::Sqs, ..=1) => Template::send(endpoint, name, bytes, fifo),
        (Api::Sqs, batch) => Template::send_batch(endpoint, name, bytes, fifo, batch),
        (Api::Events, _) => Template::put_event(endpoint, name, bytes),
        (Api::Sns, _) => Template::publish(endpoint, name, bytes, &[]),
        (Api::Kinesis, ..=1) => Template::put(endpoint, name, bytes),
        (Api::Kinesis, batch) => Template::put_batch(endpoint, name, bytes, batch),
    };
    match &plan.key {
        Some(key) if plan.has_invocation_ids => {
            template.of_invocation(unique()).signed(plan.api, key)
        }
        Some(key) => template.signed(plan.api, key),
        None => template,
    }
}

/// Stamps every message of the request: the time, and for FIFO queues the next group and a new id; for streams a key that
/// no record had, so that all shards get as much.
pub(crate) fn stamp(template: &mut Template, plan: &Plan) {
    let now_ns = now_ns();
    for message in 0..plan.batch {
        if plan.api == Api::Kinesis {
            template.stamp(message * 2, now_ns);
            template.stamp(message * 2 + 1, unique());
        } else if plan.groups.is_some() {
            let id = unique();
            stamp_fifo(template, plan, message, [now_ns, id, id]);
        } else {
            template.stamp(message, now_ns);
        }
    }
}

/// Stamps requests for one message that differ in where they go and in nothing else, so that each is a retry
/// of the others.
pub(crate) fn stamp_alike(templates: &mut [Template], plan: &Plan, group: u64) {
    let (now_ns, id) = (now_ns(), unique());
    for template in templates {
        if plan.groups.is_some() {
            stamp_fifo(template, plan, 0, [now_ns, group, id]);
        } else {
            template.stamp(0, now_ns);
        }
    }
}

/// The three fields of a FIFO message: time, group, deduplication id.
fn stamp_fifo(template: &mut Template, plan: &Plan, message: usize, [now_ns, group, id]: [u64; 3]) {
    template.stamp(message * 3, now_ns);
    template.stamp(message * 3 + 1, group % plan.groups.unwrap_or(1));
    template.stamp(message * 3 + 2, id);
}
