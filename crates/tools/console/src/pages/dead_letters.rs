//! The list of dead-letter queues, and a queue's messages grouped by cause, with the redrive forms.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use levada_admin_model::functions::FunctionList;
use levada_admin_model::queues::{Message, Peek, QueueDetails};
use maud::{Html, html};
use serde::Deserialize;
use serde_json::json;

use super::components::{age, count_or_unknown, freshness, pager, section_error};
use super::find;
use super::queue::{position_segment, times};
use super::queues::growth;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, empty, token};
use crate::reason::{self, Reason};
use crate::redrive::{self, Submission};
use crate::topology::links;
use crate::view::{View, parse};
use crate::{inventory, words};

/// The number of messages that are grouped, which is the broker's limit per request.
const PEEK_COUNT: u64 = 100;
/// Messages of a group that are shown initially.
const GROUP_PREVIEW_COUNT: usize = 5;
/// Characters of a body in the list.
const BODY_CHARS_MAX: usize = 160;

/// All dead-letter queues, the fullest first.
pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let list = inventory::load(view, "waiting", true).await?;
    let body = html! {
        h1 { "Dead-letter queues" }
        (freshness(view, list.at_ms, list.is_incomplete))
        @if list.rows.is_empty() {
            (empty("No queue has a dead-letter queue, so failed messages are retried until they expire. To configure one, set a redrive policy:", &[
                view.aws(&["sqs", "set-queue-attributes", "--queue-url", &view.queue_url("orders"), "--attributes", &json!({
                    "RedrivePolicy": json!({ "deadLetterTargetArn": view.queue_arn("orders-dead"), "maxReceiveCount": 5 }).to_string()
                }).to_string()]),
            ]))
        } @else {
            div.table { table {
                thead { tr { th { "Queue" } th { "Sources" } th.number { "Dead letters" } th.number { "Growth rate" } th.number { "Oldest message" } } }
                tbody { @for row in &list.rows {
                    @let queue = &row.queue;
                    tr data-row {
                        td.name { a href=(view.link(&["dead-letters", &queue.name], &[])) { (queue.name) } }
                        td.wrap data-label="Sources" {
                            @for (n, source) in row.sources.iter().enumerate() { @if n > 0 { ", " } a href=(links::resource(view, source)) { (source.name) } }
                            @if row.source_count > row.sources.len() { " and " (row.source_count - row.sources.len()) " more" }
                        }
                        td.number data-label="Dead letters" { span.dead[queue.stored() > 0] { (count_or_unknown(queue.backlog.map(|_| queue.stored()))) } }
                        td.number data-label="Growth rate" { (growth(queue)) }
                        td.number data-label="Oldest message" { (age(queue.oldest_age_ms)) }
                    }
                } }
            } }
            (pager(view, &["dead-letters"], &[], list.position))
        }
    };
    Ok(Page {
        title: "Dead-letter queues".to_owned(),
        section: "dead-letters",
        commands: vec![view.scoped_command(&["queues", "list"])],
        is_live: true,
        body,
    })
}

fn names(view: &View<'_>, names: &[String]) -> Html {
    const SHOWN_MAX: usize = 4;
    html! {
        @for (n, name) in names.iter().take(SHOWN_MAX).enumerate() {
            @if n > 0 { ", " } a href=(view.link(&["queues", name], &[])) { (name) }
        }
        @if names.len() > SHOWN_MAX { " and " (names.len() - SHOWN_MAX) " more" }
    }
}

/// Messages that have the same reason and source.
struct Group<'m> {
    reason: Reason,
    source: String,
    messages: Vec<&'m Message>,
}

fn groups(peeked: &Peek) -> Vec<Group<'_>> {
    let mut found: BTreeMap<(Reason, String), Vec<&Message>> = BTreeMap::new();
    for message in &peeked.messages {
        let source = message.dead_letter_source.as_deref().unwrap_or_default();
        let source = source.rsplit(':').next().unwrap_or_default().to_owned();
        found
            .entry((reason::of(message), source))
            .or_default()
            .push(message);
    }
    let mut groups: Vec<Group<'_>> = found
        .into_iter()
        .map(|((reason, source), messages)| Group {
            reason,
            source,
            messages,
        })
        .collect();
    groups.sort_by_key(|group| Reverse(group.messages.len()));
    groups
}

/// The dead letters of one queue.
pub(crate) async fn page(
    view: &View<'_>,
    name: &str,
    error: Option<&PageError>,
) -> Result<Page, PageError> {
    let input = Submission::new(view, error);
    let question = json!({ "name": name, "count": PEEK_COUNT, "after": view.query.get("after") });
    let tasks = json!({ "SourceArn": view.queue_arn(name), "MaxResults": 3 });
    let (queue, peeked, tasks, functions) = futures::join!(
        view.fetch::<QueueDetails>("queues/show", json!({ "name": name })),
        view.fetch::<Peek>("queues/peek", question),
        view.call("AmazonSQS.ListMessageMoveTasks", tasks),
        view.fetch::<FunctionList>("functions/list", json!({})),
    );
    let queue = queue?;
    let sources = &queue.dead_letter_sources;
    let count = queue.queue.counts.total();
    let tasks: MoveTasks = tasks.and_then(parse).unwrap_or_default();
    let running = tasks.results.first();
    let body = html! {
        (redrive::confirmation(view))
        nav.breadcrumbs aria-label="Breadcrumbs" { a href=(view.link(&["dead-letters"], &[])) { "Dead letters" } }
        div.head {
            h1 { (name) " " small { (count_or_unknown(count)) " dead letters" @if !sources.is_empty() { " from " (names(view, sources)) } } }
            a href=(view.link(&["queues", name], &[])) { "View queue details" }
        }
        @for said in workers(view, functions.as_ref().ok(), sources) { (said) }
        @if let Some(task) = running { (progress(view, task)) }
        @let is_running = running.is_some_and(|task| task.status == "RUNNING");
        @if count != Some(0) && !sources.is_empty() && !is_running { (send_all(view, name, &input)) }
        (input.error(&["all", "cancel"]))
        @match &peeked {
            Ok(peeked) if !peeked.messages.is_empty() => { (find::form(view, find::QUEUE, name)) (grouped(view, name, peeked, count, &input)) }
            Ok(_) => { (empty("This dead-letter queue has no available messages.", &[])) }
            Err(failure) => { (section_error("Messages", failure)) }
        }
        (input.error(&["some", "delete"]))
    };
    Ok(Page {
        title: format!("Dead letters in {name}"),
        section: "dead-letters",
        commands: vec![
            view.scoped_command(&["queues", "peek", name, "--count", "100"]),
            view.aws(&[
                "sqs",
                "start-message-move-task",
                "--source-arn",
                &view.queue_arn(name),
            ]),
        ],
        is_live: error.is_none(),
        body,
    })
}

/// The errors of the functions that consume the source queues.
fn workers(view: &View<'_>, functions: Option<&FunctionList>, sources: &[String]) -> Vec<Html> {
    let mut said = Vec::new();
    for function in functions
        .into_iter()
        .flat_map(|functions| functions.functions.iter())
    {
        for source in &function.sources {
            let arn = &source.arn;
            let queue = arn.rsplit(':').next().unwrap_or_default();
            let errors = function.errors.unwrap_or(0);
            if !sources.iter().any(|source| source == queue) || errors == 0 {
                continue;
            }
            let name = &function.name;
            said.push(html! {
                p { (queue) " is consumed by the function " a href=(view.link(&["functions", name], &[])) { (name) }
                    ", which has failed " (times(errors)) ". Open a message to see its trace and error." }
            });
        }
    }
    said
}

fn send_all(view: &View<'_>, name: &str, input: &Submission<'_>) -> Html {
    html! {
        @if view.may_change {
            form.actions method="post" {
                (token(view))
                (input.destination_field(Some("source queue")))
                label { span { "Maximum messages per second" } input type="number" name="rate" min="1" max="500" placeholder="no limit" value=[input.form.get("rate")]; }
                button.main name="do" value="all" { "Redrive all" }
                p.soft { "By default, messages return to their source queues. Fix the cause first, or they will fail again." }
            }
        } @else {
            div.actions {
                p { "The console is read-only. To redrive all messages to their source queues, run:" }
                (copyable_command(&view.aws(&["sqs", "start-message-move-task", "--source-arn", &view.queue_arn(name)])))
            }
        }
    }
}

/// The response of `ListMessageMoveTasks`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct MoveTasks {
    results: Vec<MoveTask>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct MoveTask {
    status: String,
    task_handle: String,
    failure_reason: String,
    approximate_number_of_messages_moved: u64,
    approximate_number_of_messages_to_move: u64,
    max_number_of_messages_per_second: Option<u64>,
    started_timestamp: Option<u64>,
}

/// The progress or result of a redrive task.
fn progress(view: &View<'_>, task: &MoveTask) -> Html {
    let moved = task.approximate_number_of_messages_moved;
    let whole = task.approximate_number_of_messages_to_move.max(moved);
    let (status, started) = (&task.status, task.started_timestamp);
    let rate = task.max_number_of_messages_per_second;
    let since = started.map(|at| words::age(view.now_ms.saturating_sub(at)));
    html! {
        @if status == "RUNNING" || status == "CANCELLING" {
            form.actions method="post" {
                (token(view))
                p { label for="moved" { (words::count(moved)) " of about " (words::count(whole)) " messages redriven" @if let Some(rate) = rate { ", " (rate) "/s maximum" } } }
                progress id="moved" max=(whole.max(1)) value=(moved) {}
                @if view.may_change && status == "RUNNING" {
                    input type="hidden" name="task" value=(task.task_handle);
                    button name="do" value="cancel" { "Cancel redrive" }
                    span.soft { "Messages that were already moved stay in their destination." }
                }
            }
        } @else if let Some(since) = since {
            p.soft {
                "Last redrive started " (since) " ago: " (words::of(moved, "message", "messages"))
                @if status == "FAILED" { " moved before it failed: " span.refused { (task.failure_reason) } }
                @if status == "CANCELLED" { " moved before it was cancelled" }
                "."
            }
        }
    }
}

fn grouped(
    view: &View<'_>,
    name: &str,
    peeked: &Peek,
    count: Option<u64>,
    input: &Submission<'_>,
) -> Html {
    let groups = groups(peeked);
    let peeked_count = peeked.messages.len() as u64;
    let after = &peeked.after;
    let has_more = peeked.more;
    let inner = html! {
        @for (n, group) in groups.iter().enumerate() {
            section.group aria-labelledby=(format!("group-{n}")) {
                h2 id=(format!("group-{n}")) {
                    @match &group.reason {
                        Reason::Said(said) => { bdi { (said) } }
                        Reason::Form(form) => { "No error attribute: " bdi { (form) } }
                    }
                    " " small { (words::count(group.messages.len() as u64)) @if !group.source.is_empty() { " from " (group.source) } }
                }
                (message_table(view, name, &input.selected, &group.messages[..group.messages.len().min(GROUP_PREVIEW_COUNT)]))
                @if group.messages.len() > GROUP_PREVIEW_COUNT {
                    details id=(format!("more-{n}")) {
                        summary { (words::of((group.messages.len() - GROUP_PREVIEW_COUNT) as u64, "more in this group", "more in this group")) }
                        (message_table(view, name, &input.selected, &group.messages[GROUP_PREVIEW_COUNT..]))
                    }
                }
            }
        }
    };
    html! {
        @if has_more {
            p.soft { "Showing " (words::count(peeked_count)) @if let Some(count) = count { " of " (words::count(count)) } " messages, grouped by error. "
                a href=(view.link(&["dead-letters", name], &[("after", after)])) { "Next page →" } }
        }
        @if view.may_change {
            form method="post" {
                (token(view))
                (inner)
                div.actions {
                    (input.destination_field(Some("source queue")))
                    button name="do" value="some" { "Redrive selected" }
                    p.soft { "To edit a message before redriving it, open the message." }
                    details id="delete" {
                        summary { "Delete selected" }
                        p.soft { "Deleting messages cannot be undone." }
                        button.harm name="do" value="delete" { "Delete permanently" }
                    }
                }
            }
        } @else { (inner) }
    }
}

fn message_table(view: &View<'_>, queue: &str, selected: &[String], messages: &[&Message]) -> Html {
    html! {
        div.table { table.messages {
            thead { tr {
                @if view.may_change { th { span.unseen { "Select" } } }
                th { "Body" } th.number { "Sent" } th.number { "Received" }
            } }
            tbody { @for message in messages {
                @let body = message.body.as_deref().unwrap_or_default();
                @let id = message.message_id.as_deref().unwrap_or_default();
                @let selector = redrive::selector(message);
                @let sent = message.sent_at_ms;
                tr data-row id=(format!("m-{id}")) {
                    @if view.may_change { td.choose { input type="checkbox" name="id" value=(selector) checked[selected.contains(&selector)] aria-label=(format!("Select {}", words::truncate_line(body, 40))); } }
                    td.name { a.body href=(view.link(&["queues", queue, "messages", &position_segment(message)], &[])) {
                        (crate::widgets::payload::preview(body, BODY_CHARS_MAX))
                    } }
                    td.number data-label="Sent" { @match sent { Some(at) => { (words::age(view.now_ms.saturating_sub(at))) " ago" } None => { "?" } } }
                    td.number data-label="Received" { (times(message.receive_count)) }
                }
            } }
        } }
    }
}

/// Executes a form of this page, and returns the redirect URL.
pub(crate) async fn change(view: &View<'_>, name: &str) -> Result<String, PageError> {
    let input = Submission::new(view, None);
    let form = &input.form;
    match form.get("do") {
        Some("all") => redrive::all(view, name, input.destination(), form.number("rate")).await?,
        Some("cancel") => redrive::cancel(view, form.get("task").unwrap_or_default()).await?,
        Some("some" | "delete") => {
            return redrive::selected(view, "dead-letters", name, &input).await;
        }
        _ => {}
    }
    Ok(view.link(&["dead-letters", name], &[]))
}
