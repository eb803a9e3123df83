//! The list of queues, sortable by the age of the oldest message or by growth rate.

use levada_admin_model::topology::Node;
use maud::{Html, html};

use super::components::{age, count_or_unknown, freshness, pager, sort_header};
use crate::documents::PageError;
use crate::inventory::{self, QueueRow};
use crate::layout::{Page, empty};
use crate::view::View;
use crate::widgets::{button, filter};
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let name_filter = view.query.get("q").unwrap_or_default();
    let sort = view.query.get("sort").unwrap_or("age");
    let list = inventory::load(view, sort, false).await?;
    let count = list.matched;
    let body = html! {
        div.head {
            h1 { "Queues " small { (words::count(count as u64)) @if !name_filter.is_empty() { " of " (words::count(list.total as u64)) } } }
            (button(view, &["queues"], "create", "Create queue"))
        }
        (filter(view, &["queues"], "Filter by name", &html! { @if sort != "age" { input type="hidden" name="sort" value=(sort); } }))
        (freshness(view, list.at_ms, list.is_incomplete))
        @if count == 0 {
            @if name_filter.is_empty() {
                (empty("There are no queues in this account and region.", &[view.aws(&["sqs", "create-queue", "--queue-name", "orders"])]))
            } @else {
                (empty("No queues match the filter.", &[]))
            }
        } @else {
            (table(view, &list.rows, sort, name_filter))
            (pager(view, &["queues"], &[("q", name_filter), ("sort", sort)], list.position))
        }
    };
    Ok(Page {
        title: "Queues".to_owned(),
        section: "queues",
        commands: vec![view.scoped_command(&["queues", "list"])],
        is_live: true,
        body,
    })
}

fn table(view: &View<'_>, rows: &[QueueRow], sort: &str, name_filter: &str) -> Html {
    let by = |name: &str, key: &str| {
        sort_header(
            name,
            &view.link(&["queues"], &[("q", name_filter), ("sort", key)]),
            sort == key,
        )
    };
    html! {
        div.table {
            table {
                thead {
                    tr {
                        th aria-sort=[(sort == "name").then_some("ascending")] { a href=(view.link(&["queues"], &[("q", name_filter), ("sort", "name")])) { "Queue" } }
                        (by("Oldest message", "age"))
                        (by("Messages available", "waiting"))
                        (by("Growth rate", "growth"))
                        (by("In flight", "flight"))
                        (by("Dead letters", "dead"))
                    }
                }
                tbody {
                    @for row in rows {
                        @let queue = &row.queue;
                        tr data-row {
                            td.name {
                                a href=(view.link(&["queues", &queue.name], &[])) { (queue.name) }
                                @if row.source_count > 0 { " " span.badge { "dead-letter queue" } }
                            }
                            td.number data-label="Oldest message" { (age(queue.oldest_age_ms)) }
                            td.number data-label="Messages available" { (count_or_unknown(queue.backlog)) }
                            td.number data-label="Growth rate" { (growth(queue)) }
                            td.number data-label="In flight" { (count_or_unknown(queue.in_flight)) }
                            td.number data-label="Dead letters" { (dead_letter_cell(view, row)) }
                        }
                    }
                }
            }
        }
    }
}

/// How fast a queue grows or shrinks.
pub(crate) fn growth(queue: &Node) -> Html {
    html! {
        @match queue.growth {
            Some(growth) if growth >= 0.005 => span.grows { "+" (words::rate(growth)) },
            Some(growth) if growth <= -0.005 => span.shrinks { "−" (words::rate(growth)) },
            Some(_) => span.soft { "0" },
            None => span.soft title="Measuring; available in a few seconds" { "…" },
        }
    }
}

fn dead_letter_cell(view: &View<'_>, row: &QueueRow) -> Html {
    html! {
        @match &row.dead_letters {
            None => span.soft { "–" },
            Some(dead) if dead.is_missing => span.refused title=(dead.name) { "queue missing" },
            Some(dead) => {
                a.dead[dead.stored() > 0] href=(view.link(&["dead-letters", &dead.name], &[])) title=(dead.name) { (count_or_unknown(dead.backlog.map(|_| dead.stored()))) }
            }
        }
    }
}
