//! Redrives or deletes messages: a whole queue with a move task, or chosen messages by position.
//!
//! A move is atomic. An edited message is sent before its original is deleted, so a failure in between duplicates it.

use levada_admin_model::queues::{Message, Removed};
use maud::{Html, html};
use serde_json::{Map, Value, json};

use crate::documents::PageError;
use crate::request::Parameters;
use crate::view::View;
use crate::words;

/// The form that was submitted, if any, and the error that it caused.
pub(crate) struct Submission<'a> {
    pub(crate) form: Parameters,
    /// The selectors of the chosen messages.
    pub(crate) selected: Vec<String>,
    error: Option<&'a PageError>,
}

impl<'a> Submission<'a> {
    pub(crate) fn new(view: &View<'_>, error: Option<&'a PageError>) -> Self {
        let body = view.request.form.as_deref().unwrap_or_default();
        let selected = form_urlencoded::parse(body).filter(|(name, _)| name == "id");
        Self {
            form: Parameters::parse(body),
            selected: selected.map(|(_, id)| id.into_owned()).collect(),
            error,
        }
    }

    /// The name of the destination queue. None selects each message's source queue.
    pub(crate) fn destination(&self) -> Option<&str> {
        self.form
            .get("to")
            .map(str::trim)
            .filter(|name| !name.is_empty())
    }

    /// Whether one of these buttons submitted the form.
    pub(crate) fn is_from(&self, buttons: &[&str]) -> bool {
        self.form
            .get("do")
            .is_some_and(|button| buttons.contains(&button))
    }

    /// The error, if one of these buttons caused it.
    pub(crate) fn error(&self, buttons: &[&str]) -> Html {
        html! {
            @if let Some(error) = self.error.filter(|_| self.is_from(buttons)) {
                p.field-error role="alert" tabindex="-1" autofocus { bdi { (words::capital(&words::truncate_line(&error.why, 1_000))) } }
            }
        }
    }

    /// The destination field. It is required unless a `default` exists.
    pub(crate) fn destination_field(&self, default: Option<&str>) -> Html {
        html! {
            label {
                span { "Destination queue" }
                input name="to" value=[self.destination()] placeholder=[default] required[default.is_none()] spellcheck="false" autocapitalize="off";
            }
        }
    }
}

/// Identifies a message in a request to delete or redrive it.
pub(crate) fn selector(message: &Message) -> String {
    format!(
        "{}:{}:{}",
        message.partition,
        message.position,
        message.message_id.as_deref().unwrap_or_default()
    )
}

/// Starts a task that moves all messages of a dead-letter queue.
pub(crate) async fn all(
    view: &View<'_>,
    queue: &str,
    to: Option<&str>,
    rate: Option<u64>,
) -> Result<(), PageError> {
    let mut request = json!({ "SourceArn": view.queue_arn(queue) });
    if let Some(to) = to {
        request["DestinationArn"] = json!(view.queue_arn(to));
    }
    if let Some(rate) = rate {
        request["MaxNumberOfMessagesPerSecond"] = json!(rate);
    }
    view.call("AmazonSQS.StartMessageMoveTask", request)
        .await
        .map(drop)
}

/// Cancels a move task. Messages that were already moved are not restored.
pub(crate) async fn cancel(view: &View<'_>, task: &str) -> Result<(), PageError> {
    let request = json!({ "TaskHandle": task });
    view.call("AmazonSQS.CancelMessageMoveTask", request)
        .await
        .map(drop)
}

/// Deletes or moves the selected messages, and returns the URL of the confirmation in `section`.
pub(crate) async fn selected(
    view: &View<'_>,
    section: &str,
    queue: &str,
    input: &Submission<'_>,
) -> Result<String, PageError> {
    if input.selected.is_empty() {
        return Err(PageError {
            status: 400,
            why: "select at least one message".to_owned(),
        });
    }
    let (verb, result) = if input.is_from(&["delete"]) {
        ("deleted", delete(view, queue, &input.selected).await?)
    } else {
        let request =
            json!({ "name": queue, "messages": input.selected, "to": input.destination() });
        (
            "sent",
            view.fetch::<Removed>("queues/redrive-messages", request)
                .await?,
        )
    };
    Ok(view.link(
        &[section, queue],
        &[
            (verb, &result.removed.to_string()),
            ("missing", &result.missing.to_string()),
        ],
    ))
}

async fn delete(view: &View<'_>, queue: &str, messages: &[String]) -> Result<Removed, PageError> {
    view.fetch(
        "queues/delete-messages",
        json!({ "name": queue, "messages": messages }),
    )
    .await
}

/// The result of the previous request, which the URL carries.
pub(crate) fn confirmation(view: &View<'_>) -> Html {
    let outcomes = [
        ("sent", "redriven"),
        ("deleted", "deleted"),
        ("missing", "not found (in flight or already deleted)"),
        (
            "retained",
            "sent as an edited copy, but the original could not be deleted",
        ),
    ];
    html! {
        @for (key, outcome) in outcomes {
            @if let Some(count @ 1..) = view.query.number(key).filter(|_| view.request.form.is_none()) {
                p.done role="status" { (words::of(count, "message was", "messages were")) " " (outcome) "." }
            }
        }
    }
}

/// Browsers submit every line ending as CRLF. An unchanged body keeps its bytes; an edited one keeps CRLF only if it used no other ending.
pub(crate) fn body_to_send(original: &str, edited: Option<String>) -> String {
    let with_lf = |text: &str| text.replace("\r\n", "\n").replace('\r', "\n");
    let before = with_lf(original);
    let uses_crlf = before != original && before.replace('\n', "\r\n") == original;
    match edited
        .map(|text| with_lf(&text))
        .filter(|text| *text != before)
    {
        None => original.to_owned(),
        Some(text) if uses_crlf => text.replace('\n', "\r\n"),
        Some(text) => text,
    }
}

/// A message's attributes in the format of `SendMessage`.
pub(crate) fn attributes(message: &Message) -> Map<String, Value> {
    let attributes = message
        .attributes
        .iter()
        .flatten()
        .map(|(name, attribute)| {
            let member = if attribute.base64.is_some() {
                "BinaryValue"
            } else {
                "StringValue"
            };
            (
                name.clone(),
                json!({ "DataType": attribute.data_type, member: attribute.text() }),
            )
        });
    attributes.collect()
}

/// Sends a copy of a message with another body to the queue `to`. Returns whether the original was then deleted.
pub(crate) async fn edited(
    view: &View<'_>,
    queue: &str,
    message: &Message,
    to: &str,
    body: &str,
) -> Result<bool, PageError> {
    // An empty deletion verifies the permissions before anything is sent.
    delete(view, queue, &[]).await?;
    let mut request = json!({ "QueueUrl": view.queue_url(to), "MessageBody": body, "MessageAttributes": attributes(message) });
    if let Some(trace) = &message.trace_header {
        request["MessageSystemAttributes"] =
            json!({ "AWSTraceHeader": { "DataType": "String", "StringValue": trace } });
    }
    if let Some(group) = &message.group {
        request["MessageGroupId"] = json!(group);
    }
    if to.ends_with(".fifo") {
        // The queue would drop a message with the original ID as a duplicate.
        request["MessageDeduplicationId"] = json!(format!("{}-{}", selector(message), view.now_ms));
    }
    view.call("AmazonSQS.SendMessage", request).await?;
    let deleted = delete(view, queue, &[selector(message)]).await;
    Ok(deleted.is_ok_and(|result| result.removed == 1))
}
