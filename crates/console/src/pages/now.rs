//! The first page: what is wrong now, worst first, and what to do about it.

use levada_admin_model::doctor::Diagnosis;
use levada_admin_model::status::Status;
use maud::{Markup, html};
use serde_json::{Value, json};

use super::parts::{age, figure, refused, tile};
use super::troubles::{self, Severity, Trouble, said_with_code};
use crate::inventory::{Inventories, Inventory};
use crate::layout::{Bar, Page};
use crate::view::View;
use crate::words;

/// The page, and how much is wrong.
pub(crate) async fn page(view: &View<'_>, inventories: &Inventories) -> (Page, Bar) {
    let doctor = view.or_before("doctor", view.ask_plain::<Diagnosis>("doctor", json!({})));
    let (doctor, status, inventory, topics, functions, delivery, alarms) = futures::join!(
        doctor,
        view.ask_plain::<Status>("status", Value::Null),
        inventories.of(view),
        troubles::of_topics(view),
        troubles::of_functions(view),
        troubles::of_delivery(view),
        troubles::of_alarms(view),
    );
    let mut found: Vec<Trouble> = Vec::new();
    let mut silent: Vec<Markup> = Vec::new();
    match &doctor {
        Ok(findings) => found.extend(troubles::of_cluster(view, findings)),
        Err(refusal) => silent.push(refused("Cluster health", refusal)),
    }
    if let Ok(status) = &status {
        let told = doctor.as_deref().map_or(&[][..], |doctor| &doctor.findings);
        found.extend(troubles::of_members(view, status, told));
    }
    match &inventory {
        Ok(inventory) => found.extend(troubles::of_queues(view, inventory)),
        Err(refusal) => silent.push(refused("Queues", refusal)),
    }
    for (what, part) in [
        ("Topics", topics),
        ("Functions", functions),
        ("Delivery streams", delivery),
        ("Alarms", alarms),
    ] {
        match part {
            Ok(part) => found.extend(part),
            Err(refusal) => silent.push(refused(what, &refusal)),
        }
    }
    found.sort_by_key(|trouble| (trouble.severity, std::cmp::Reverse(trouble.weight)));
    let count = |severity| {
        found
            .iter()
            .filter(|trouble| trouble.severity == severity)
            .count()
    };
    let bar = Bar {
        at_ms: view.now_ms,
        problems: count(Severity::Problem),
        warnings: count(Severity::Warning),
    };
    let (notes, wrong): (Vec<Trouble>, Vec<Trouble>) = found
        .into_iter()
        .partition(|trouble| trouble.severity == Severity::Note);
    let body = html! {
        h1 { (headline(bar, silent.is_empty())) }
        @for part in &silent { (part) }
        @if !wrong.is_empty() {
            ol.troubles { @for trouble in &wrong { (one(trouble)) } }
        }
        dl.tiles { (figures(view, inventory.ok().as_deref(), status.as_ref().ok())) }
        @if !notes.is_empty() {
            section.notes aria-labelledby="notes" {
                h2 id="notes" { "Notes" }
                ul { @for note in &notes { li { (note.what) @if !note.why.is_empty() { ". " (said_with_code(&note.why)) } } } }
            }
        }
    };
    let page = Page {
        title: match (bar.problems, bar.warnings) {
            (0, 0) => "No problems found".to_owned(),
            (0, warnings) => words::of(warnings as u64, "warning", "warnings"),
            (problems, _) => words::of(problems as u64, "problem", "problems"),
        },
        section: "",
        commands: vec![
            view.command(&["doctor"]),
            view.command_of(&["queues", "list"]),
        ],
        is_live: true,
        body,
    };
    (page, bar)
}

fn headline(bar: Bar, is_all_known: bool) -> String {
    let problems = words::of(bar.problems as u64, "problem", "problems");
    let warnings = words::of(bar.warnings as u64, "warning", "warnings");
    match (bar.problems, bar.warnings) {
        (0, 0) if is_all_known => "No problems found".to_owned(),
        (0, 0) => "No problems found, but some checks could not run".to_owned(),
        (0, _) => warnings,
        (_, 0) => problems,
        _ => format!("{problems}, {warnings}"),
    }
}

fn one(trouble: &Trouble) -> Markup {
    let (class, word) = match trouble.severity {
        Severity::Problem => ("problem", "Problem"),
        Severity::Warning => ("warning", "Warning"),
        Severity::Note => ("note", "Note"),
    };
    let (next, link) = &trouble.next;
    html! {
        li class=(class) data-row {
            span.mark { (word) }
            div {
                p.what { (trouble.what) }
                @if !trouble.why.is_empty() { p.why { (said_with_code(&trouble.why)) } }
            }
            a.next href=(link) { (next) }
        }
    }
}

/// What is true whether or not something is wrong.
fn figures(view: &View<'_>, inventory: Option<&Inventory>, status: Option<&Status>) -> Markup {
    let lines = inventory
        .map(|inventory| &*inventory.lines)
        .unwrap_or_default();
    let own = || lines.iter().filter(|line| line.sources.is_empty());
    let waiting: Option<u64> = lines.iter().map(|line| line.waiting).sum();
    let oldest = own().max_by_key(|line| line.oldest_age_ms);
    let rates = lines.iter().filter_map(|line| line.rates);
    let (taken, growth) = rates.fold((0.0, 0.0), |sum, rates| {
        (sum.0 + rates.taken, sum.1 + rates.growth)
    });
    let has_rates = inventory.is_some_and(|inventory| inventory.basis_ms.is_some());
    let members = status
        .map(|status| status.members.len())
        .unwrap_or_default();
    let up = status.map(|status| {
        status
            .members
            .iter()
            .filter(|member| member.is_up())
            .count()
    });
    html! {
        @if inventory.is_some() {
            (tile("Messages available", &figure(waiting), &html! { "in " (words::of(lines.len() as u64, "queue", "queues")) }))
            (tile("Age of oldest message", &age(oldest.and_then(|line| line.oldest_age_ms)), &html! {
                @if let Some(line) = oldest.filter(|line| line.oldest_age_ms.is_some()) {
                    a href=(view.link(&["queues", &line.name], &[])) { (line.name) }
                } @else { "no messages available" }
            }))
            (tile("Incoming rate", &html! { @if has_rates { (words::rate(taken)) } @else { span.soft { "…" } } }, &html! {
                @if has_rates { "outgoing rate " (words::rate(taken - growth)) } @else { "measuring…" }
            }))
        }
        @if let Some(up) = up {
            (tile("Nodes", &html! { (up) " of " (members) }, &html! { a href=(view.link(&["nodes"], &[])) { "online" } }))
        }
    }
}
