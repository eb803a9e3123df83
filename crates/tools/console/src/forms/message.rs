//! Sends a message to a queue, or publishes it to a topic.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_admin_model::queues::Released;
use maud::html;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::api::{SNS, SQS};
use crate::form::{Field, Form, FormResult, Kind, Outcome, Row};
use crate::notice::Notice;
use crate::pages::trace;
use crate::resources::{sns, unique_id};

const BODY: Field = Field::new("body", "Message body", Kind::Multiline).primary();
const GROUP: Field = Field::text("group", "Message group ID").keywords(&["MessageGroupId"]);
const DEDUPLICATION: Field = Field::text("MessageDeduplicationId", "Deduplication ID")
    .hint("If you leave this empty, the console generates an ID.");

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Sent {
    message_id: String,
}

fn attributes(form: &mut Form<'_>, types: &'static [&'static str]) -> Vec<Row> {
    let field = Field::new(
        "attribute",
        "Message attributes",
        Kind::Rows {
            noun: "attribute",
            types,
        },
    )
    .keywords(&["number"])
    .hint("Enter binary values in Base64.");
    let rows = form.rows(field);
    if let Some(row) = rows
        .iter()
        .find(|row| row.data_type == "Binary" && BASE64_STANDARD.decode(&row.value).is_err())
    {
        form.reject(
            field.name,
            format!("The value of “{}” is not valid Base64.", row.name),
        );
    }
    rows
}

fn value_member(attribute: &Row) -> &'static str {
    if attribute.data_type == "Binary" {
        "BinaryValue"
    } else {
        "StringValue"
    }
}

/// Declares the group ID and deduplication ID, and starts the advanced section.
fn ordering(form: &mut Form<'_>, destination: &str) -> (Option<String>, Option<String>) {
    if !destination.ends_with(".fifo") {
        form.advanced();
        return (form.optional(GROUP), None);
    }
    let group = form.optional(
        GROUP
            .required()
            .hint("Messages in the same group are delivered in order."),
    );
    let id = form.optional(DEDUPLICATION).unwrap_or_else(unique_id);
    form.advanced();
    (group, Some(id))
}

pub(super) async fn send(form: &mut Form<'_>, queue: &str) -> FormResult {
    let view = form.view;
    form.title("Send message", "");
    let body = form.text(BODY);
    let attributes = attributes(form, &["String", "Number", "Binary"]);
    let (group, deduplication_id) = ordering(form, queue);
    let delay = if queue.ends_with(".fifo") {
        None
    } else {
        form.number(Field::number(
            "DelaySeconds",
            "Delivery delay",
            0,
            900,
            "seconds",
        ))
    };
    form.submit()?;
    let attributes: Map<String, Value> = attributes
        .iter()
        .map(|row| {
            (
                row.name.clone(),
                json!({ "DataType": row.data_type, value_member(row): row.value }),
            )
        })
        .collect();
    let input = json!({
        "QueueUrl": view.queue_url(queue),
        "MessageBody": body,
        "MessageAttributes": attributes,
        "MessageGroupId": group,
        "MessageDeduplicationId": deduplication_id,
        "DelaySeconds": delay,
    });
    let sent: Sent = SQS.call(view, "SendMessage", input).await?;
    // A POST to the queue's own URL, with `do=send` in the body, has no form page to return to.
    if view.query.get("do").is_none() {
        return Ok(Outcome::Redirect(view.link(&["queues", queue], &[])));
    }
    Ok(Outcome::Repeatable(html! {
        p.done role="status" { "Message sent with ID " code { (sent.message_id) } ". " a href=(view.link(&["queues", queue], &[])) { "View the queue" } " or " a href=(trace::link(view, &sent.message_id)) { "trace the message" } "." }
    }))
}

pub(super) async fn publish(form: &mut Form<'_>, topic: &str) -> FormResult {
    let view = form.view;
    form.title("Publish message", "");
    let subject = form.optional(Field::text("subject", "Subject"));
    let body = form.text(BODY);
    let attributes = attributes(form, &["String", "String.Array", "Number", "Binary"]);
    let (group, deduplication_id) = ordering(form, topic);
    let structure = form.optional(Field::select(
        "per-protocol",
        "Message structure",
        &[
            ("", "The same body for all protocols"),
            ("json", "A JSON object with a body for each protocol"),
        ],
    ));
    form.submit()?;
    let mut params = sns::topic(view, topic)
        .with("Message", &body)
        .optional("Subject", subject.as_deref())
        .optional("MessageStructure", structure.as_deref())
        .optional("MessageGroupId", group.as_deref())
        .optional("MessageDeduplicationId", deduplication_id.as_deref());
    for (n, row) in (1..).zip(&attributes) {
        let entry = format!("MessageAttributes.entry.{n}");
        params = params
            .with(&format!("{entry}.Name"), &row.name)
            .with(&format!("{entry}.Value.DataType"), &row.data_type)
            .with(&format!("{entry}.Value.{}", value_member(row)), &row.value);
    }
    let sent: Sent = SNS.call(view, "Publish", params).await?;
    Ok(Outcome::Repeatable(html! {
        div.done role="status" {
            p { "Message published with ID " code { (sent.message_id) } "." }
            p { a href=(view.link(&["topics", topic], &[])) { "View the delivery status" } ", " a href=(trace::link(view, &sent.message_id)) { "trace the message" } " or " a href=(view.link(&["outbox"], &[])) { "open the outbox" } "." }
        }
    }))
}

/// Releases the in-flight message, or the FIFO group, that the URL selects.
pub(super) async fn release(form: &mut Form<'_>, queue: &str, is_group: bool) -> FormResult {
    let (view, item) = (form.view, form.view.item()?);
    let (subject, request) = if is_group {
        (
            format!("Each in-flight message of group {item}"),
            json!({ "name": queue, "group": item }),
        )
    } else {
        (
            format!("Message {item}"),
            json!({ "name": queue, "messages": [item] }),
        )
    };
    form.title("Release message", &format!("{subject} becomes available again. If its consumer is still running, it may be processed twice."));
    form.submit()?;
    view.fetch_slow::<Released>("queues/release-messages", request)
        .await?;
    form.redirect(&["queues", queue], Notice::RELEASED)
}
