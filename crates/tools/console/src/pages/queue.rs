//! One queue: its counts, failures and messages, which are peeked without being received.

use levada_admin_model::queues::{Message, Peek, QueueDetails, State};
use levada_admin_model::topology::Kind;
use maud::{Html, html};
use serde_json::json;

use super::components::{age, count_or_unknown, section_error, tile};
use super::{find, header, trace};
use crate::documents::PageError;
use crate::layout::{Page, empty};
use crate::view::View;
use crate::widgets::{item_action, payload};
use crate::{chart, redrive, words};

/// Messages on a page.
const PEEK_COUNT: u64 = 25;
/// Characters of a body in the list.
const BODY_CHARS_MAX: usize = 200;

pub(crate) async fn page(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let after = view.query.get("after");
    let count = PEEK_COUNT.to_string();
    let question = json!({ "name": name, "count": PEEK_COUNT, "after": after, "state": view.query.get("state") });
    let show = view.or_cached(
        name,
        view.fetch::<QueueDetails>("queues/show", json!({ "name": name })),
    );
    let arn = view.queue_arn(name);
    let (queue, peeked, charts, alarms) = futures::join!(
        show,
        view.fetch::<Peek>("queues/peek", question),
        chart::resource::section(view, Kind::Queue, name),
        crate::topology::alarms(view, &arn),
    );
    let queue = queue?;
    let counts = &queue.queue.counts;
    let sources = &queue.dead_letter_sources;
    let body = html! {
        (redrive::confirmation(view))
        (header::resource(view, "queues", name, &html! { @if queue.queue.fifo { "FIFO " } "queue" }))
        (alarms)
        @for blocked in &queue.blocked_groups {
            p.callout {
                "Group " b { bdi { (blocked.group) } } " is blocked: " (words::of(blocked.blocked_messages, "message waits", "messages wait")) " for "
                a href=(trace::link(view, &blocked.message_id)) { "a message" } " that is in flight for another " (words::age(blocked.visible_at_ms.saturating_sub(view.now_ms))) ". "
                (item_action(view, &["queues", name], "release-group", &blocked.group, "Release"))
            }
        }
        dl.tiles.brief {
            (tile("Messages available", &count_or_unknown(counts.waiting), &html! { @if queue.blocked_groups.is_empty() { "ready to be received" } @else { "including blocked messages" } }))
            (tile("Oldest message", &age(counts.oldest_age_ms), &html! { "time in the queue" }))
            (tile("In flight", &count_or_unknown(counts.in_flight), &html! { "received, not yet deleted" }))
            (tile("Delayed", &count_or_unknown(counts.delayed), &html! { "not yet available" }))
            @if let Some(dead) = &queue.queue.dead_letters {
                (tile("Dead letters", &count_or_unknown(dead.messages), &html! {
                    @if dead.exists { "in " a href=(view.link(&["dead-letters", &dead.queue], &[])) { (dead.queue) } }
                    @else { span.refused { (dead.queue) " does not exist" } }
                }))
            }
        }
        @if !sources.is_empty() {
            p { "This is the dead-letter queue for " @for (n, source) in sources.iter().enumerate() {
                @if n > 0 { ", " } a href=(view.link(&["queues", source], &[])) { (source) }
            } ". " a.button href=(view.link(&["dead-letters", name], &[])) { "Inspect and redrive" } }
        }
        section.peek aria-labelledby="messages" {
            h2 id="messages" { "Messages " small { "oldest first; viewing does not consume messages or change their receive count" } }
            (find::form(view, find::QUEUE, name))
            nav.tabs aria-label="Message state" {
                @for (state, label) in [(None, "Available"), (Some("in-flight"), "In flight"), (Some("delayed"), "Delayed")] {
                    a href={ (view.link(&["queues", name], &[("state", state.unwrap_or_default())])) "#messages" } aria-current=[(view.query.get("state") == state).then_some("true")] { (label) }
                }
            }
            @match &peeked {
                Ok(peeked) => { (messages(view, name, peeked)) }
                Err(error) => { (section_error("Messages", error)) }
            }
        }
        (charts)
        (settings(&queue))
    };
    Ok(Page {
        title: name.to_owned(),
        section: "queues",
        commands: vec![
            view.scoped_command(&["queues", "show", name]),
            view.scoped_command(&["queues", "peek", name, "--count", &count]),
        ],
        is_live: after.is_none(),
        body,
    })
}

fn messages(view: &View<'_>, queue: &str, peeked: &Peek) -> Html {
    let silent = peeked.unavailable_partitions.len();
    let after = &peeked.after;
    let has_messages = !peeked.messages.is_empty();
    html! {
        @if silent > 0 { p.refused { "This list is incomplete: no leader responded for " (words::of(silent as u64, "partition", "partitions")) "." } }
        @if has_messages {
            (table(view, queue, peeked.messages.iter(), peeked.at_ms))
            @if peeked.more {
                nav.pager aria-label="Pagination" { a rel="next" href=(view.link(&["queues", queue], &[("after", after), ("state", view.query.get("state").unwrap_or_default())])) { "Next page →" } }
            }
        } @else {
            (empty(if view.query.get("state").is_some() { "No messages are in this state." } else { "No messages available." }, &[]))
        }
    }
}

/// Messages as a list, each with a link to its page.
pub(crate) fn table<'m>(
    view: &View<'_>,
    queue: &str,
    messages: impl Iterator<Item = &'m Message>,
    at_ms: u64,
) -> Html {
    html! {
        div.table {
            table.messages {
                thead { tr { th { "Body" } th.number { "Sent" } th.number { "Received" } } }
                tbody {
                    @for message in messages {
                        @let sent = message.sent_at_ms.map(|at| at_ms.saturating_sub(at));
                        tr data-row {
                            td.name {
                                a.body href=(view.link(&["queues", queue, "messages", &position_segment(message)], &[])) {
                                    @if let Some(error) = message.error.as_deref() { span.refused { (error) } }
                                    @else { (payload::preview(message.body.as_deref().unwrap_or_default(), BODY_CHARS_MAX)) }
                                }
                                " " (state(view, queue, message))
                                @if let Some(group) = message.group.as_deref() { " " span.badge { "group " bdi { (words::truncate_line(group, 40)) } } }
                            }
                            td.number data-label="Sent" { @match sent { Some(ms) => { (words::age(ms)) " ago" } None => { "?" } } }
                            td.number data-label="Received" { (times(message.receive_count)) }
                        }
                    }
                }
            }
        }
    }
}

/// The state and deadline of a message that is not available.
pub(crate) fn state(view: &View<'_>, queue: &str, message: &Message) -> Html {
    html! {
        @if let Some(state) = message.state {
            span.badge { (state.label()) @if let Some(at) = message.visible_at_ms { " for another " (words::age(at.saturating_sub(view.now_ms))) } } " "
            @if let (State::InFlight, Some(id)) = (state, &message.message_id) { (item_action(view, &["queues", queue], "release", id, "Release")) }
        }
    }
}

/// Formats a receive count.
pub(crate) fn times(count: u64) -> String {
    match count {
        0 => "never".to_owned(),
        1 => "once".to_owned(),
        count => format!("{} times", words::count(count)),
    }
}

/// A message's position, as it appears in its URL.
pub(crate) fn position_segment(message: &Message) -> String {
    format!("{}:{}", message.partition, message.position)
}

fn settings(queue: &QueueDetails) -> Html {
    let tags = &queue.tags;
    html! {
        details id="settings" {
            summary { "Partitions and tags" }
            p { "Created " (crate::layout::time(queue.created_at_ms)) "." }
            @if !tags.is_empty() {
                ul { @for (name, value) in tags { li { bdi { (name) } " = " bdi { (value) } } } }
            }
            div.table { table {
                thead { tr { th.number { "Partition" } th { "Leader" } th.number { "Messages available" } th.number { "In flight" } th.number { "Oldest message" } } }
                tbody { @for part in &queue.partitions {
                    tr {
                        td.number data-label="Partition" { (part.partition) }
                        td data-label="Leader" { (part.leader_label().unwrap_or("none")) }
                        td.number data-label="Messages available" { (count_or_unknown(part.counts.waiting)) }
                        td.number data-label="In flight" { (count_or_unknown(part.counts.in_flight)) }
                        td.number data-label="Oldest message" { (age(part.counts.oldest_age_ms)) }
                    }
                } }
            } }
        }
    }
}
