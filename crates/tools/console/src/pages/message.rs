//! One message: its body in several formats, its metadata, and the command that resends it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_admin_model::queues::{Message, Peek};
use maud::{Html, html};
use serde_json::{Value, json};

use super::queue::{position_segment, state, times};
use super::trace;
use crate::documents::PageError;
use crate::indent::{indented, is_json};
use crate::layout::{Page, copyable_command, time, token};
use crate::reason::{self, Reason};
use crate::redrive::{self, Submission};
use crate::view::View;
use crate::widgets::payload::{Envelope, highlighted};
use crate::words;

/// Characters of a body that are shown at first.
const SHOWN_MAX: usize = 20_000;
/// The size in bytes above which a body is shown without text direction and word breaking.
const LONG_MIN: usize = 100_000;
/// Maximum size of a body that can be edited or included in a command.
const EDITED_MAX: usize = 64 * 1_024;

/// Finds the message at a position in a queue.
async fn find(view: &View<'_>, queue: &str, at: &str) -> Result<Message, PageError> {
    let not_found = || PageError {
        status: 404,
        why: format!("This message is no longer available in {queue}: it was deleted or moved"),
    };
    let (partition, _) = at.split_once(':').ok_or_else(not_found)?;
    let partition: u64 = partition.parse().map_err(|_| not_found())?;
    let question =
        json!({ "name": queue, "after": at, "count": 1, "partition": partition, "state": "all" });
    let peeked = view.fetch::<Peek>("queues/peek", question).await?;
    let message = peeked.messages.into_iter().next().ok_or_else(not_found)?;
    if position_segment(&message) == at {
        Ok(message)
    } else {
        Err(not_found())
    }
}

/// The name of the queue that a dead letter came from, if that queue still exists.
fn source_of(message: &Message) -> Option<&str> {
    Some(message.dead_letter_source.as_deref()?.rsplit_once(':')?.1)
}

fn section_of(message: &Message) -> &'static str {
    if message.dead_letter_source.is_some() {
        "dead-letters"
    } else {
        "queues"
    }
}

/// `error` is the reason why the submitted form failed.
pub(crate) async fn page(
    view: &View<'_>,
    queue: &str,
    at: &str,
    error: Option<&PageError>,
) -> Result<Page, PageError> {
    let message = find(view, queue, at).await?;
    let body = message.body.as_deref().unwrap_or_default();
    let (source, section) = (source_of(&message), section_of(&message));
    let received = message.receive_count;
    let id = message.message_id.as_deref().unwrap_or_default();
    let handler_error = match source {
        Some(_) => trace::last_error(view, id).await,
        None => None,
    };
    let body = html! {
        p.soft { a href=(view.link(&[section, queue], &[])) { (queue) } }
        div.head { h1 { "Message " small { (id) } } a.button href=(trace::link(view, id)) { "Trace" } }
        @if message.state.is_some() { p { (state(view, queue, &message)) } }
        @if let Some(error) = message.error.as_deref() { p.refused { (error) } }
        @if let Some(source) = source { (why(view, &message, source, handler_error)) }
        (render_body(view, queue, at, body))
        @if view.may_change && message.message_id.is_some() && message.visible_at_ms.is_none() { (actions(view, &message, &Submission::new(view, error))) }
        dl.facts {
            dt { "Sent" } dd { @if let Some(at) = message.sent_at_ms { (time(at)) ", " (words::age(view.now_ms.saturating_sub(at))) " ago" } }
            dt { "Received" } dd { (times(received)) @if let Some(at) = message.first_received_at_ms { ", first received " (time(at)) } }
            @for (name, value) in [("Message group ID", &message.group), ("Message deduplication ID", &message.deduplication_id), ("Sequence number", &message.sequence_number), ("Sender ID", &message.sender_id), ("Trace header", &message.trace_header)] {
                @if let Some(value) = value { dt { (name) } dd { bdi { (value) } } }
            }
            dt { "Size" } dd { (words::bytes(body.len() as u64)) }
        }
        (attributes(&message))
        @if body.len() <= EDITED_MAX {
            details id="again" { summary { "Resend with the AWS CLI" } (copyable_command(&command(view, source.unwrap_or(queue), &message))) }
        }
    };
    Ok(Page {
        title: format!("Message in {queue}"),
        section,
        commands: vec![view.scoped_command(&[
            "queues",
            "peek",
            queue,
            "--partition",
            &message.partition.to_string(),
            "--after",
            at,
            "--count",
            "1",
        ])],
        is_live: false,
        body,
    })
}

/// Explains why the message is in a dead-letter queue.
fn why(view: &View<'_>, message: &Message, source: &str, handler_error: Option<String>) -> Html {
    html! {
        div.reason {
            @match handler_error.map_or_else(|| reason::of(message), Reason::Said) {
                Reason::Said(said) => { p.what { bdi { (said) } } }
                Reason::Form(_) => { p.what { "The message contains no error details." } }
            }
            p.soft {
                "Consumers of " a href=(view.link(&["queues", source], &[])) { (source) }
                " reached the maximum receive count without deleting this message."
            }
        }
    }
}

fn actions(view: &View<'_>, message: &Message, input: &Submission<'_>) -> Html {
    let (source, original) = (
        source_of(message),
        message.body.as_deref().unwrap_or_default(),
    );
    let body = redrive::body_to_send(original, input.form.get("body").map(str::to_owned));
    let verb = if source.is_some() { "Redrive" } else { "Move" };
    html! {
        form.actions method="post" {
            (token(view))
            input type="hidden" name="id" value=(redrive::selector(message));
            (input.destination_field(source))
            button.main name="do" value="send" { (verb) }
            (input.error(&["send", "edited", "delete"]))
            @if original.len() <= EDITED_MAX {
                details id="edit" open[body != original] {
                    summary { @if source.is_some() { "Edit before redriving" } @else { "Edit before moving" } }
                    label for="body" { "Body" }
                    // Browsers drop the first line break in a textarea.
                    textarea id="body" name="body" rows="12" spellcheck="false" dir="auto" required { "\n" (body) }
                    button name="do" value="edited" { (verb) " edited message" }
                }
            }
            details id="delete" {
                summary { "Delete message" }
                p.soft { "Deleting a message cannot be undone." }
                button.harm name="do" value="delete" formnovalidate { "Delete permanently" }
            }
        }
    }
}

/// Executes the form, and returns the URL of the next page.
pub(crate) async fn change(view: &View<'_>, queue: &str, at: &str) -> Result<String, PageError> {
    let (input, message) = (Submission::new(view, None), find(view, queue, at).await?);
    let (section, original) = (
        section_of(&message),
        message.body.as_deref().unwrap_or_default(),
    );
    // Both redrive buttons submit the editor, so neither discards an edit.
    let body = redrive::body_to_send(original, input.form.get("body").map(str::to_owned));
    let is_edited = body != original
        && !input.is_from(&["delete"])
        && input.selected == [redrive::selector(&message)];
    match input.destination().or(source_of(&message)) {
        Some(to) if is_edited => {
            let is_deleted = redrive::edited(view, queue, &message, to, &body).await?;
            Ok(view.link(
                &[section, queue],
                &[(if is_deleted { "sent" } else { "retained" }, "1")],
            ))
        }
        _ => redrive::selected(view, section, queue, &input).await,
    }
}

fn attributes(message: &Message) -> Html {
    html! {
        @if let Some(attributes) = &message.attributes {
            div.table { table {
                thead { tr { th { "Attribute" } th { "Value" } th { "Type" } } }
                tbody { @for (name, attribute) in attributes {
                    tr {
                        td data-label="Attribute" { bdi { (name) } }
                        td.name data-label="Value" { bdi dir="auto" { (attribute.text()) } }
                        td data-label="Type" { bdi { (attribute.data_type) } }
                    }
                } }
            } }
        }
    }
}

/// Renders the body in the selected format.
fn render_body(view: &View<'_>, queue: &str, at: &str, body: &str) -> Html {
    let (envelope, json) = (Envelope::parse(body), indented(body));
    let forms = [
        ("payload", "SNS payload", envelope.is_some()),
        ("json", "JSON", json.is_some()),
        ("raw", "Raw", true),
        ("base64", "Base64", true),
    ];
    let forms = Vec::from_iter(forms.into_iter().filter(|form| form.2));
    let names = || forms.iter().map(|form| form.0);
    let requested = names().find(|name| view.query.get("as") == Some(*name));
    let form = requested.or(names().next()).unwrap_or("raw");
    let envelope = envelope.filter(|_| form == "payload");
    let link = |form: &str, all: &str| {
        view.link(
            &["queues", queue, "messages", at],
            &[("as", form), ("all", all)],
        )
    };
    let text = match (form, &envelope, json) {
        (_, Some(Envelope { message, .. }), _) => {
            indented(message).unwrap_or_else(|| message.clone())
        }
        ("json", _, Some(json)) => json,
        ("base64", ..) => BASE64_STANDARD.encode(body),
        _ => body.to_owned(),
    };
    let cut = text
        .char_indices()
        .nth(SHOWN_MAX)
        .map(|(at, _)| at)
        .filter(|_| view.query.get("all").is_none());
    let shown = &text[..cut.unwrap_or(text.len())];
    // A browser needs ten seconds for the text direction and word breaks of a megabyte.
    let is_long = shown.len() > LONG_MIN;
    html! {
        nav.tabs aria-label="Body format" {
            @for &(name, title, _) in &forms {
                a href=(link(name, "")) aria-current=[(form == name).then_some("true")] { (title) }
            }
        }
        @if let Some(envelope) = &envelope { (envelope.caption()) }
        div.body-of {
            button type="button" data-copy hidden { "Copy" }
            pre.long[is_long] tabindex="0" aria-label="Body" dir=[(!is_long).then_some("auto")] {
                @if form != "raw" && is_json(&text) { (highlighted(shown)) } @else { (shown) }
            }
        }
        @if let Some(cut) = cut { p { a href=(link(form, "yes")) { "Show the rest: " (words::bytes((text.len() - cut) as u64)) } } }
    }
}

/// The command that sends an identical message to a queue.
fn command(view: &View<'_>, queue: &str, message: &Message) -> String {
    let url = view.queue_url(queue);
    let body = message.body.as_deref().unwrap_or_default();
    let mut words = vec![
        "sqs",
        "send-message",
        "--queue-url",
        &url,
        "--message-body",
        body,
    ];
    let attributes = redrive::attributes(message);
    let has_attributes = !attributes.is_empty();
    let attributes = Value::Object(attributes).to_string();
    if has_attributes {
        words.extend(["--message-attributes", &attributes]);
    }
    let group = message.group.as_deref().unwrap_or_default();
    if !group.is_empty() {
        words.extend(["--message-group-id", group]);
    }
    let deduplication = message.deduplication_id.as_deref().unwrap_or_default();
    // The original deduplication ID can be too long for a suffix.
    let message_id = message.message_id.as_deref().unwrap_or_default();
    let resend_id = format!("{message_id}-resend");
    if !deduplication.is_empty() {
        words.extend(["--message-deduplication-id", &resend_id]);
    }
    view.aws(&words)
}
