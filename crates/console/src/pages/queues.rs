//! All queues, by what matters first: the age of the oldest message, or how fast they grow.

use std::cmp::Reverse;

use maud::{Markup, html};

use super::parts::{age, figure, pager, sorted_by};
use crate::documents::Refusal;
use crate::inventory::{Inventories, Inventory, Line};
use crate::layout::{Page, empty};
use crate::view::View;
use crate::widgets::{button, filter};
use crate::words;

/// Queues on a page.
const SHOWN_MAX: usize = 100;

pub(crate) async fn page(view: &View<'_>, inventories: &Inventories) -> Result<Page, Refusal> {
    let inventory = inventories.of(view).await?;
    let wanted = view.query.get("q").unwrap_or_default();
    let sort = view.query.get("sort").unwrap_or("age");
    let mut found: Vec<&Line> = inventory
        .lines
        .iter()
        .filter(|line| has(&line.name, wanted))
        .collect();
    order(&mut found, sort);
    let pages = found.len().div_ceil(SHOWN_MAX).max(1);
    let page = view
        .query
        .number("page")
        .and_then(|page| usize::try_from(page).ok());
    let page = page.unwrap_or(1).clamp(1, pages);
    let shown = found.iter().skip((page - 1) * SHOWN_MAX).take(SHOWN_MAX);
    let count = found.len();
    let body = html! {
        div.head {
            h1 { "Queues " small { (words::count(count as u64)) @if !wanted.is_empty() { " of " (words::count(inventory.lines.len() as u64)) } } }
            (button(view, &["queues"], "create", "Create queue"))
        }
        (filter(view, &["queues"], "Filter by name", &html! { @if sort != "age" { input type="hidden" name="sort" value=(sort); } }))
        @let age_ms = view.now_ms.saturating_sub(inventory.at_ms);
        @if age_ms > 5_000 { p.soft { "Updated " (words::age(age_ms)) " ago. Counts refresh less often when there are many queues." } }
        @if inventory.has_more { p.soft { "Showing only the first " (words::count(inventory.lines.len() as u64)) " queues, in name order." } }
        @if count == 0 {
            @if wanted.is_empty() {
                (empty("There are no queues in this account and region.", &[view.aws(&["sqs", "create-queue", "--queue-name", "orders"])]))
            } @else {
                (empty("No queues match the filter.", &[]))
            }
        } @else {
            (table(view, &inventory, shown.copied(), sort, wanted))
            (pager(view, &["queues"], &[("q", wanted), ("sort", sort)], (page, pages)))
        }
    };
    Ok(Page {
        title: "Queues".to_owned(),
        section: "queues",
        commands: vec![view.command_of(&["queues", "list"])],
        is_live: true,
        body,
    })
}

/// Whether a name has this in it, whatever the case of letters.
fn has(name: &str, wanted: &str) -> bool {
    wanted.is_empty() || name.to_lowercase().contains(&wanted.to_lowercase())
}

fn order(lines: &mut [&Line], sort: &str) {
    match sort {
        "name" => lines.sort_by(|a, b| a.name.cmp(&b.name)),
        "waiting" => lines.sort_by_key(|line| Reverse(line.waiting)),
        "flight" => lines.sort_by_key(|line| Reverse(line.in_flight)),
        "growth" => lines.sort_by(|a, b| b.growth().total_cmp(&a.growth())),
        "dead" => lines
            .sort_by_key(|line| Reverse(line.dead_letters.as_ref().and_then(|dead| dead.messages))),
        // What nobody answers for comes first.
        _ => lines.sort_by_key(|line| (line.waiting.is_some(), Reverse(line.oldest_age_ms))),
    }
}

fn table<'l>(
    view: &View<'_>,
    inventory: &Inventory,
    shown: impl Iterator<Item = &'l Line>,
    sort: &str,
    wanted: &str,
) -> Markup {
    let by = |name: &str, key: &str| {
        sorted_by(
            name,
            &view.link(&["queues"], &[("q", wanted), ("sort", key)]),
            sort == key,
        )
    };
    html! {
        div.table {
            table {
                thead {
                    tr {
                        th aria-sort=[(sort == "name").then_some("ascending")] { a href=(view.link(&["queues"], &[("q", wanted), ("sort", "name")])) { "Queue" } }
                        (by("Oldest message", "age"))
                        (by("Messages available", "waiting"))
                        (by("Growth rate", "growth"))
                        (by("In flight", "flight"))
                        (by("Dead letters", "dead"))
                    }
                }
                tbody {
                    @for line in shown {
                        tr data-row {
                            td.name {
                                a href=(view.link(&["queues", &line.name], &[])) { (line.name) }
                                @if !line.sources.is_empty() { " " span.badge { "dead-letter queue" } }
                            }
                            td.number data-label="Oldest message" { (age(line.oldest_age_ms)) }
                            td.number data-label="Messages available" { (figure(line.waiting)) }
                            td.number data-label="Growth rate" { (growth(line, inventory)) }
                            td.number data-label="In flight" { (figure(line.in_flight)) }
                            td.number data-label="Dead letters" { (dead_letters(view, line)) }
                        }
                    }
                }
            }
        }
    }
}

/// How fast a queue grows or shrinks.
pub(crate) fn growth(line: &Line, inventory: &Inventory) -> Markup {
    html! {
        @match line.rates {
            Some(rates) if rates.growth.abs() >= 0.005 => {
                span class=(if rates.growth > 0.0 { "grows" } else { "shrinks" }) {
                    (if rates.growth > 0.0 { "+" } else { "−" }) (words::rate(rates.growth))
                }
            }
            Some(_) => span.soft { "0" },
            None if inventory.basis_ms.is_none() => span.soft title="Measuring; available in a few seconds" { "…" },
            None => span.soft { "new" },
        }
    }
}

fn dead_letters(view: &View<'_>, line: &Line) -> Markup {
    html! {
        @match &line.dead_letters {
            None => span.soft { "–" },
            Some(dead) if !dead.exists => span.refused title=(dead.queue) { "queue missing" },
            Some(dead) => {
                @let is_some = dead.messages != Some(0);
                a href=(view.link(&["dead-letters", &dead.queue], &[])) class=[is_some.then_some("dead")] title=(dead.queue) { (figure(dead.messages)) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &str, waiting: Option<u64>, oldest_age_ms: Option<u64>) -> Line {
        Line {
            name: name.to_owned(),
            waiting,
            oldest_age_ms,
            ..Line::default()
        }
    }

    #[test]
    fn what_waits_longest_comes_first_and_before_it_what_is_not_known() {
        let all = [
            line("new", Some(9), Some(5)),
            line("empty", Some(0), None),
            line("old", Some(1), Some(50)),
            line("silent", None, None),
        ];
        let names = |sort| {
            let mut lines: Vec<&Line> = all.iter().collect();
            order(&mut lines, sort);
            lines
                .into_iter()
                .map(|line| &*line.name)
                .collect::<Vec<_>>()
        };
        assert_eq!(names("age"), ["silent", "old", "new", "empty"]);
        assert_eq!(names("waiting"), ["new", "old", "empty", "silent"]);
        assert_eq!(names("name"), ["empty", "new", "old", "silent"]);
        assert!(has("Orders", "dER") && !has("orders", "x"));
    }
}
