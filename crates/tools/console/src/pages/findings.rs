//! Presents the findings of `levada doctor`, each with a link to the next step. The server runs the checks.

use levada_admin_model::doctor::{Diagnosis, Finding};
use levada_admin_model::similar;
use levada_admin_model::status::{Member, Status};
use levada_admin_model::topology::{self, Check, Kind, Node};
use maud::{Html, html};

use crate::topology::links;
use crate::view::View;
use crate::words;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// Something does not work.
    Problem,
    /// Needs attention.
    Warning,
    /// Informational.
    Note,
}

/// What similar findings have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Similarity {
    Resource(similar::Similarity),
    /// A finding about the cluster, without the words that contain numbers, node names or paths.
    Cluster(String),
}

impl Similarity {
    fn of_text(text: &str) -> Self {
        let words = text.split(' ');
        let words = words.filter(|word| word.chars().all(char::is_alphabetic));
        Self::Cluster(words.map(|word| word.trim_end_matches('s')).collect())
    }
}

/// A finding, prepared for display.
#[derive(Debug)]
pub(crate) struct DisplayedFinding {
    pub(crate) severity: Severity,
    /// Orders findings of equal severity; higher is worse.
    pub(crate) weight: u64,
    pub(crate) similarity: Similarity,
    pub(crate) what: Html,
    pub(crate) why: String,
    /// The label and URL of the next step.
    pub(crate) next: (String, String),
}

/// What `levada doctor` finds in the cluster.
pub(crate) fn cluster_findings(view: &View<'_>, findings: &Diagnosis) -> Vec<DisplayedFinding> {
    let reported = findings.findings.iter().filter_map(|finding| {
        let severity = match finding.severity.as_str() {
            "problem" => Severity::Problem,
            "warning" => Severity::Warning,
            "note" => Severity::Note,
            _ => return None,
        };
        let said = &finding.text;
        // The doctor puts the remedy after a semicolon or after the first sentence.
        let cut = said.find("; ").or_else(|| said.find(". "));
        let (what, why) = cut.map_or((said.as_str(), ""), |at| (&said[..at], &said[at + 2..]));
        let is_outbox = finding.area == "outbox";
        let resource = finding.resource.as_deref().map(Node::placeholder);
        let next = if let Some(link) = resource.and_then(|node| resource_link(view, &node)) {
            link
        } else if is_outbox {
            ("View outbox".to_owned(), view.link(&["outbox"], &[]))
        } else {
            ("View nodes".to_owned(), view.link(&["nodes"], &[]))
        };
        Some(DisplayedFinding {
            severity,
            // Cluster problems come first, because they cause the others.
            weight: if is_outbox { 0 } else { u64::MAX },
            similarity: Similarity::of_text(said),
            what: render_code_spans(&words::capital(what)),
            why: words::capital(why),
            next,
        })
    });
    reported.collect()
}

/// The label and URL of the page of a resource in any account, if its type has one.
fn resource_link(view: &View<'_>, node: &Node) -> Option<(String, String)> {
    if node.kind == topology::Kind::Bucket {
        // Its ARN has no account or region.
        return Some((
            "View bucket".to_owned(),
            view.link(&["buckets", &node.name], &[]),
        ));
    }
    let account = node.id.split(':').nth(4)?.parse().ok()?;
    let mut owner = view.in_region(&node.region).ok()?;
    owner.scope.account = account;
    let label = format!("View {}", node.kind.noun());
    (node.kind != Kind::External).then(|| (label, links::resource(&owner, node)))
}

/// Reports the unreachable members that the doctor, which waits for each of them, has not reported yet.
pub(crate) fn member_findings(
    view: &View<'_>,
    status: &Status,
    findings: &[Finding],
) -> Vec<DisplayedFinding> {
    let names = status.names();
    let is_reported = |node: &str| {
        findings
            .iter()
            .any(|f| f.text.split(' ').next() == Some(names.name(node)))
    };
    let silent = status
        .members
        .iter()
        .filter(|member| !member.is_up() && !is_reported(&member.node));
    let trouble = |member: &Member| DisplayedFinding {
        severity: Severity::Problem,
        weight: u64::MAX,
        similarity: Similarity::of_text("is not responding"),
        what: html! { (names.name(&member.node)) " at " (member.peer_address) " is not responding" },
        why: format!(
            "Connection state: {}. Check the node's process, its log and the network.",
            member.state
        ),
        next: ("View nodes".to_owned(), view.link(&["nodes"], &[])),
    };
    silent.map(trouble).collect()
}

/// Renders a sentence, with the text between backticks as code.
pub(crate) fn render_code_spans(said: &str) -> Html {
    html! { @for (n, part) in said.split('`').enumerate() { @if n % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// A failed check of a resource in any region.
pub(crate) fn resource_finding(view: &View<'_>, check: &Check) -> DisplayedFinding {
    let (resource, summary) = (&check.resource, words::capital(&check.summary));
    let summary = match summary.split_once(&format!(" {} ", resource.name)) {
        Some((before, after)) => html! { (before) " " b { bdi { (resource.name) } } " " (after) },
        None => html! { (summary) },
    };
    let action = if resource.is_dead_letter_queue {
        "Inspect and redrive".to_owned()
    } else {
        format!("View {}", resource.kind.noun())
    };
    DisplayedFinding {
        severity: match check.severity {
            topology::Severity::Problem => Severity::Problem,
            topology::Severity::Warning => Severity::Warning,
        },
        // The server has already sorted the findings.
        weight: 1,
        similarity: Similarity::Resource(check.similarity()),
        what: html! { bdi { (summary) } " " span.badge { (resource.region) } },
        why: check.detail.clone(),
        next: (action, links::resource(view, resource)),
    }
}
