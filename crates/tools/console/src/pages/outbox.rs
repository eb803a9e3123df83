//! The outbox: mails, text messages and pushes that were not sent, or copies of those that were.

use levada_admin_model::outbox::{Entry, EntryDetails, EntryList};
use maud::html;
use serde_json::json;

use crate::documents::PageError;
use crate::layout::{Page, empty, time, token};
use crate::resources::TOPIC;
use crate::view::View;
use crate::widgets::document;
use crate::widgets::payload::{self, Envelope};
use crate::words;

/// Maximum pages of entries that are fetched. The newest entries are shown.
const PAGES_MAX: usize = 4;
const SHOWN_MAX: usize = 200;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let page = view
            .fetch_global::<EntryList>("outbox/list", json!({ "after": after }))
            .await?;
        after = page.after;
        entries.extend(page.entries);
        if after.is_none() {
            break;
        }
    }
    let count = entries.len();
    let body = html! {
        h1 { "Outbox " small { "outgoing SNS messages, retained for one day" } }
        @if entries.is_empty() {
            (empty("The outbox is empty. Email, SMS and push messages with no configured transport are stored here.", &[]))
        } @else {
            @if count > SHOWN_MAX { p.soft { "Showing the newest " (SHOWN_MAX) " of " (words::count(count as u64)) @if after.is_some() { " or more" } "." } }
            div.table { table {
                thead { tr { th { "To" } th { "Message" } th { "Sent" } th.number { "Created" } } }
                tbody { @for entry in entries.iter().rev().take(SHOWN_MAX) {
                    @let subject = entry.subject.as_deref().unwrap_or_default();
                    @let subject = if subject.is_empty() { &entry.preview } else { subject };
                    @let at = entry.at_ms;
                    tr data-row {
                        td data-label="To" { span.badge { (entry.protocol) } " " bdi { (words::truncate_line(&entry.to, 60)) } }
                        td.name { a href=(view.link(&["outbox", &entry.id], &[])) { bdi dir="auto" { (words::truncate_line(subject, 120)) } } }
                        td data-label="Sent" { @if entry.unsent_reason.is_none() { "yes" } @else { span.refused title=(entry.unsent_reason.as_deref().unwrap_or_default()) { "no" } } }
                        td.number data-label="Created" { (words::age(view.now_ms.saturating_sub(at))) " ago" }
                    }
                } }
            } }
        }
    };
    Ok(Page {
        title: "Outbox".to_owned(),
        section: "outbox",
        commands: vec![view.command(&["outbox", "list"])],
        is_live: true,
        body,
    })
}

pub(crate) async fn one(view: &View<'_>, id: &str) -> Result<Page, PageError> {
    let EntryDetails { entry, text, .. } = view
        .fetch_global::<EntryDetails>("outbox/show", json!({ "id": id }))
        .await?;
    let link = entry.confirm_url.as_deref().unwrap_or_default();
    let topic = entry
        .topic_arn
        .as_deref()
        .and_then(|arn| TOPIC.name(view, arn));
    let body = html! {
        p.soft { a href=(view.link(&["outbox"], &[])) { "Outbox" } }
        h1 { bdi dir="auto" { (words::truncate_line(entry.subject.as_deref().unwrap_or_default(), 200)) } @if entry.subject.is_none() { (entry.protocol) " to " bdi { (words::truncate_line(&entry.to, 100)) } } }
        dl.facts {
            dt { "To" } dd { bdi { (entry.to) } }
            dt { "From" } dd { bdi { (entry.from.as_deref().unwrap_or_default()) } }
            dt { "Created" } dd { (time(entry.at_ms)) }
            dt { "Sent" } dd { @if entry.unsent_reason.is_none() { "yes" } @else { span.refused { "no: " (entry.unsent_reason.as_deref().unwrap_or_default()) } } }
        }
        @if link.starts_with("http") {
            @if let Some(topic) = topic.filter(|_| view.may_change) {
                form method="post" action=(view.link(&["topics", topic], &[("do", "confirm")])) {
                    (token(view))
                    input type="hidden" name="link" value=(link);
                    button.main { "Confirm the subscription" }
                }
            } @else {
                // The link's token authorizes the confirmation, even in a read-only console.
                p { a href=(link) rel="noreferrer" { "Confirm the subscription" } }
            }
        }
        @if let Some(envelope) = Envelope::parse(&text) {
            (envelope.caption())
            (document(&envelope.message))
            h2 { "Raw text" }
        }
        pre dir="auto" tabindex="0" aria-label="Text" { (payload::verbatim(&text, usize::MAX)) }
    };
    Ok(Page {
        title: "Message in the outbox".to_owned(),
        section: "outbox",
        commands: vec![view.command(&["outbox", "show", id])],
        is_live: false,
        body,
    })
}
