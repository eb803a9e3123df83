//! The overview: current findings, worst first, with their remedies.

use levada_admin_model::doctor::Diagnosis;
use levada_admin_model::similar;
use levada_admin_model::status::Status;
use levada_admin_model::topology::{Checks, QueueTotals};
use maud::{Html, html};
use serde_json::{Value, json};

use super::components::{age, count_or_unknown, section_error, tile};
use super::findings::{self, DisplayedFinding, Severity, render_code_spans};
use crate::layout::{FindingCounts, Page};
use crate::topology::links;
use crate::view::View;
use crate::words;

/// The smallest number of similar findings that are collapsed.
const GROUP_MIN: usize = 4;

/// Renders the page, and returns it with the finding counts.
pub(crate) async fn page(view: &View<'_>) -> (Page, FindingCounts) {
    let doctor = view.or_cached(
        "doctor",
        view.fetch_global::<Diagnosis>("doctor", json!({})),
    );
    let checks = view.fetch::<Checks>("topology/checks", json!({ "allow_stale": true }));
    let (doctor, status, checks) = futures::join!(
        doctor,
        view.fetch_global::<Status>("status", Value::Null),
        view.or_cached("checks", checks)
    );
    let mut found: Vec<DisplayedFinding> = Vec::new();
    let mut silent: Vec<Html> = Vec::new();
    match &doctor {
        Ok(findings) => found.extend(findings::cluster_findings(view, findings)),
        Err(error) if error.status == 403 => {
            silent.push(html! { p.soft { "Cluster health is visible only to operators." } })
        }
        Err(error) => silent.push(section_error("Cluster health", error)),
    }
    if let Ok(status) = &status {
        let reported = doctor.as_deref().map_or(&[][..], |doctor| &doctor.findings);
        found.extend(findings::member_findings(view, status, reported));
    }
    let count = |severity| {
        found
            .iter()
            .filter(|trouble| trouble.severity == severity)
            .count()
    };
    let mut bar = FindingCounts {
        at_ms: view.now_ms,
        problems: count(Severity::Problem),
        warnings: count(Severity::Warning),
    };
    match &checks {
        Ok(checks) => {
            bar.problems += checks.problems;
            bar.warnings += checks.warnings;
            found.extend(
                checks
                    .findings
                    .iter()
                    .map(|check| findings::resource_finding(view, check)),
            );
            silent.extend(
                checks
                    .caveats()
                    .iter()
                    .map(|text| html! { p.soft { (words::capital(text)) "." } }),
            );
        }
        Err(error) => silent.push(section_error("Resource checks", error)),
    }
    found.sort_by_key(|trouble| (trouble.severity, std::cmp::Reverse(trouble.weight)));
    let (notes, wrong): (Vec<DisplayedFinding>, Vec<DisplayedFinding>) = found
        .into_iter()
        .partition(|trouble| trouble.severity == Severity::Note);
    let body = html! {
        div.head { h1 { (headline(bar, silent.is_empty())) } span.soft { "All regions" } }
        dl.tiles.brief { (summary_tiles(view, checks.as_ref().ok().map(|checks| &checks.queues), status.as_ref().ok())) }
        @for part in &silent { (part) }
        @if !wrong.is_empty() { (grouped(&wrong)) }
        @if let Ok(checks) = &checks { (super::components::freshness(view, checks.at_ms, false)) }
        @if !notes.is_empty() {
            section.notes aria-labelledby="notes" {
                h2 id="notes" { "Notes" }
                ul { @for note in &notes { li { (note.what) @if !note.why.is_empty() { ". " (render_code_spans(&note.why)) } } } }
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
            view.scoped_command(&["queues", "list"]),
        ],
        is_live: true,
        body,
    };
    (page, bar)
}

fn headline(bar: FindingCounts, is_all_known: bool) -> String {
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

/// Each group shows its first finding, and the others on request.
fn grouped(troubles: &[DisplayedFinding]) -> Html {
    let groups = similar::group(troubles, GROUP_MIN, |trouble| {
        (trouble.severity, trouble.similarity.clone())
    });
    html! {
        ol.troubles { @for (first, others) in groups.iter().filter_map(|group| group.split_first()) { (one(first, others)) } }
    }
}

fn one(trouble: &DisplayedFinding, others: &[&DisplayedFinding]) -> Html {
    let class = match trouble.severity {
        Severity::Problem => "problem",
        Severity::Warning => "warning",
        Severity::Note => "note",
    };
    let content = |trouble: &DisplayedFinding| {
        let (next, link) = &trouble.next;
        html! {
            div {
                p.what { (trouble.what) }
                @if !trouble.why.is_empty() { p.why { (render_code_spans(&trouble.why)) } }
            }
            a.next href=(link) { (next) }
        }
    };
    html! {
        li class=(class) data-row {
            span.mark { (words::capital(class)) }
            (content(trouble))
            @if !others.is_empty() {
                details.similar {
                    summary { (others.len()) " similar " (class) "s" }
                    ul { @for other in others { li { (content(other)) } } }
                }
            }
        }
    }
}

/// Summary statistics, which are shown with or without findings.
fn summary_tiles(view: &View<'_>, queues: Option<&QueueTotals>, status: Option<&Status>) -> Html {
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
        @if let Some(queues) = queues {
            (tile("Messages available", &count_or_unknown(Some(queues.available)), &html! { "in " (words::of(queues.count, "queue", "queues")) }))
            (tile("Age of oldest message", &age(queues.oldest.as_ref().and_then(|queue| queue.oldest_age_ms)), &html! {
                @if let Some(queue) = &queues.oldest { a href=(links::resource(view, queue)) { (queue.name) } } @else { "no backlog" }
            }))
            (tile("Incoming rate", &html! { @if let Some(rate) = queues.rate_in { (words::rate(rate)) } @else { span.soft { "–" } } }, &html! {
                @if let Some(rate) = queues.rate_out { "outgoing rate " (words::rate(rate)) } @else if queues.count > 0 { "measuring…" } @else { "no queues" }
            }))
        }
        @if let Some(up) = up {
            (tile("Nodes", &html! { (up) " of " (members) }, &html! { a href=(view.link(&["nodes"], &[])) { "online" } }))
        }
    }
}
