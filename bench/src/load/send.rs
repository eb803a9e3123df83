//! Measures the request latency of SendMessage, SendMessageBatch, Publish, PutRecord or PutRecords.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::{Plan, ReconnectingClient, Recorder, Report, now_ns, pause_for, unique};
use crate::http::{Api, CallError, has_failed_entry};
use crate::template::Template;

/// Runs the plan to its end.
pub(crate) async fn run(plan: &Plan) -> Report {
    let recorder = Arc::new(Recorder::start(plan));
    let tasks = spawn(plan, &recorder);
    recorder.finish(plan, tasks).await
}

/// Sends on one connection, with a pause after each request.
pub(crate) async fn run_with_delay(plan: &Plan, pause: Duration) -> Report {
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

/// Starts a plan's sending connections, for a caller that watches the recorder.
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

/// Runs two plans in lockstep: each pair of connections waits for both responses before it sends again. Both servers
/// then get the same requests at the same times, and batch them alike.
pub(crate) async fn run_in_step(plans: [&Plan; 2]) -> [Report; 2] {
    let recorders = plans.map(|plan| Arc::new(Recorder::start(plan)));
    let mut tasks = JoinSet::new();
    for index in 0..plans[0].connections {
        let (plans, recorders) = (plans.map(Plan::clone), recorders.clone());
        tasks.spawn(async move {
            // Half of the connections call each server first.
            let [mut one, mut other] = [index % 2, 1 - index % 2]
                .map(|side| Sender::new(&plans[side], index, &recorders[side]));
            while tokio::join!(one.send(), other.send()) == (true, true) {}
        });
    }
    // The first recorder owns the tasks of both, and a recorder without tasks would finish immediately.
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
    line: ReconnectingClient<'a>,
    template: Template,
    /// A second template that alternates with the first, if consecutive requests must differ.
    other: Option<Template>,
}

impl<'a> Sender<'a> {
    fn new(plan: &'a Plan, index: usize, recorder: &'a Recorder) -> Self {
        let endpoint = plan.endpoint(index);
        Self {
            plan,
            recorder,
            line: ReconnectingClient::to(endpoint),
            template: template(plan, endpoint),
            other: plan.has_invocation_ids.then(|| template(plan, endpoint)),
        }
    }

    /// Sends one request. Returns false if the plan has ended.
    async fn send(&mut self) -> bool {
        let (plan, recorder) = (self.plan, self.recorder);
        if !recorder.take(plan.batch) {
            return false;
        }
        if let Some(other) = &mut self.other {
            std::mem::swap(&mut self.template, other);
        }
        fill_fields(&mut self.template, plan);
        let started = Instant::now();
        let Some(response) = self.line.call(self.template.bytes(), recorder).await else {
            return true;
        };
        let done = Instant::now();
        if plan.batch > 1 && has_failed_entry(plan.api, response) {
            recorder.error(&CallError::FailedEntry);
        } else {
            recorder.latency(done, done - started);
            recorder.count(done, plan.batch);
        }
        true
    }
}

/// The plan's request template. A batch size of one uses the non-batch action.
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
            template.with_invocation_id(unique()).signed(plan.api, key)
        }
        Some(key) => template.signed(plan.api, key),
        None => template,
    }
}

/// Fills in the fields of every message: the timestamp, and for FIFO queues the next group and a new deduplication ID.
/// Records get a unique partition key, so that shards are loaded evenly.
pub(crate) fn fill_fields(template: &mut Template, plan: &Plan) {
    let now_ns = now_ns();
    for message in 0..plan.batch {
        if plan.api == Api::Kinesis {
            template.set_field(message * 2, now_ns);
            template.set_field(message * 2 + 1, unique());
        } else if plan.groups.is_some() {
            let id = unique();
            fill_fifo_fields(template, plan, message, [now_ns, id, id]);
        } else {
            template.set_field(message, now_ns);
        }
    }
}

/// Fills in the same message for several endpoints, so that each request is a retry of the others.
pub(crate) fn fill_identical(templates: &mut [Template], plan: &Plan, group: u64) {
    let (now_ns, id) = (now_ns(), unique());
    for template in templates {
        if plan.groups.is_some() {
            fill_fifo_fields(template, plan, 0, [now_ns, group, id]);
        } else {
            template.set_field(0, now_ns);
        }
    }
}

/// The three fields of a FIFO message: time, group, deduplication id.
fn fill_fifo_fields(
    template: &mut Template,
    plan: &Plan,
    message: usize,
    [now_ns, group, id]: [u64; 3],
) {
    template.set_field(message * 3, now_ns);
    template.set_field(message * 3 + 1, group % plan.groups.unwrap_or(1));
    template.set_field(message * 3 + 2, id);
}
