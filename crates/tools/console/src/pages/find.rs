//! Searches a queue's messages or a stream's records.
//!
//! Each request runs one step and links to the next. `find.js` follows those links and collects the rows.

use levada_admin_model::search::{Match, SearchStep};
use maud::{Html, html};
use serde_json::json;

use crate::assets::FIND;
use crate::documents::PageError;
use crate::layout::{Page, scope_inputs, time};
use crate::view::View;
use crate::words;

/// The choices for how many messages are examined before the search pauses.
const LIMITS: [u64; 4] = [10_000, 100_000, 1_000_000, 10_000_000];
/// The search also pauses after this many matches.
const MATCHES_MAX: u64 = 100;

/// The section of the searched resource, and the name of its items.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Source {
    section: &'static str,
    items: &'static str,
}

pub(crate) const QUEUE: Source = Source {
    section: "queues",
    items: "messages",
};
pub(crate) const STREAM: Source = Source {
    section: "streams",
    items: "records",
};

/// The sums over all steps, which the URL carries.
struct Progress {
    scanned: u64,
    found: u64,
    unreadable: u64,
    total: u64,
}

fn limit(view: &View<'_>) -> u64 {
    view.query.number("limit").unwrap_or(LIMITS[2]).max(1)
}

pub(crate) async fn page(view: &View<'_>, source: Source, name: &str) -> Result<Page, PageError> {
    let (text, field) = (view.query.get("q"), view.query.get("field"));
    let previous = |key: &str| view.query.number(key).unwrap_or(0);
    let (mut output, mut invalid) = (html! {}, None);
    if text.or(field).is_some() {
        let request = json!({
            "name": name, "text": text, "field": field, "after": view.query.get("after"),
            "count": MATCHES_MAX - previous("found") % MATCHES_MAX,
            "limit": limit(view) - previous("scanned") % limit(view),
        });
        match view
            .fetch::<SearchStep>(&format!("{}/search", source.section), request)
            .await
        {
            Ok(step) => {
                let progress = Progress {
                    scanned: previous("scanned").saturating_add(step.scanned),
                    found: previous("found").saturating_add(step.matches.len() as u64),
                    unreadable: previous("unreadable").saturating_add(step.unreadable),
                    total: step.total.unwrap_or(previous("total")),
                };
                output = html! { (status(view, source, name, &step, &progress)) (table(view, source, name, &step.matches)) };
            }
            Err(error) if error.status == 400 => invalid = Some(error.why),
            Err(error) => return Err(error),
        }
    }
    let body = html! {
        script src=(FIND.address()) type="module" {}
        (crate::navigation::breadcrumbs(view, source.section, Some(name)))
        h1 { "Search " (source.items) }
        (form(view, source, name))
        @if let Some(error) = invalid { p.field-error role="alert" { (words::capital(&error)) "." } }
        p.soft {
            "Text matches anywhere, ignoring case. With a JSON field, the text must be that field's whole value. Searching does not consume " (source.items) "."
            @if source == QUEUE { " In-flight and delayed messages are included." }
        }
        (output)
    };
    Ok(Page {
        title: format!("Search {name}"),
        section: source.section,
        commands: vec![view.scoped_command(&[source.section, "peek", name])],
        is_live: false,
        body,
    })
}

/// The search form, which resource pages also show.
pub(crate) fn form(view: &View<'_>, source: Source, name: &str) -> Html {
    let mut limits = std::collections::BTreeSet::from(LIMITS);
    limits.insert(limit(view));
    html! {
        form.query action=(view.link(&[source.section, name, "search"], &[])) {
            (scope_inputs(view))
            label.wide { span { "Text or value" } input type="search" name="q" value=[view.query.get("q")] spellcheck="false"; }
            label { span { "JSON field (optional)" } input name="field" value=[view.query.get("field")] placeholder="order.id" spellcheck="false" autocapitalize="off"; }
            label { span { "Scan limit" } select name="limit" {
                @for choice in limits { option value=(choice) selected[choice == limit(view)] { (words::count(choice)) } }
            } }
            button { "Search " (source.items) }
        }
    }
}

fn status(
    view: &View<'_>,
    source: Source,
    name: &str,
    step: &SearchStep,
    progress: &Progress,
) -> Html {
    let Progress {
        scanned,
        found,
        unreadable,
        total,
    } = *progress;
    let (state, is_running) = match step.after {
        None => ("Search complete.", false),
        Some(_) if scanned.is_multiple_of(limit(view)) => ("Paused at the scan limit.", false),
        Some(_) if !step.matches.is_empty() && found.is_multiple_of(MATCHES_MAX) => {
            ("Paused after a full page of matches.", false)
        }
        Some(_) => ("Search incomplete.", true),
    };
    let total = if step.after.is_some() {
        total.max(scanned)
    } else {
        scanned
    };
    let next = step.after.as_deref().map(|after| {
        let numbers = [
            ("limit", limit(view)),
            ("scanned", scanned),
            ("found", found),
            ("unreadable", unreadable),
            ("total", total),
        ];
        let numbers = numbers.map(|(key, number)| (key, number.to_string()));
        let mut query = vec![("after", after)];
        query.extend(["q", "field"].map(|key| (key, view.query.get(key).unwrap_or_default())));
        query.extend(numbers.iter().map(|(key, number)| (*key, number.as_str())));
        view.link(&[source.section, name, "search"], &query)
    });
    html! {
        div.scan {
            p role="status" {
                b id="scan-state" { (state) } " "
                span id="scan-counts" {
                    (words::of(found, "match", "matches")) " in " (words::count(scanned))
                    @if next.is_some() { " of about " (words::count(total)) } " " (source.items) "."
                    @if unreadable > 0 { " " (words::count(unreadable)) " could not be read; see the node logs." }
                }
            }
            button id="scan-cancel" type="button" hidden { "Cancel" }
            a.button id="scan-next" href=[next.as_deref()] hidden[next.is_none()] data-running[is_running] { "Continue" }
            progress id="scan-progress" aria-label="Search progress" max=(total.max(1)) value=(scanned) {}
        }
    }
}

fn table(view: &View<'_>, source: Source, name: &str, matches: &[Match]) -> Html {
    let link = |found: &Match| {
        if source == QUEUE {
            view.link(
                &[
                    "queues",
                    name,
                    "messages",
                    &format!("{}:{}", found.partition, found.position),
                ],
                &[],
            )
        } else {
            view.link(
                &["streams", name],
                &[
                    ("shard", &format!("shardId-{:012}", found.partition)),
                    ("from", &found.id),
                ],
            ) + "#records"
        }
    };
    html! {
        div.table.matches { table {
            thead { tr { th { "Body" } th.number { "Sent" } } }
            tbody id="scan-matches" { @for found in matches {
                @let text = &found.excerpt;
                tr data-row {
                    td.name { a.body href=(link(found)) {
                        bdi { (text.before) mark { (text.matched) } (text.after) }
                        @if text.matched.is_empty() && text.after.trim().is_empty() { span.soft { "(empty)" } }
                    } }
                    td.number data-label="Sent" { (time(found.sent_at_ms)) }
                }
            } }
        } }
    }
}
