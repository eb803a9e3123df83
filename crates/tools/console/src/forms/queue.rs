//! Creates, edits, purges and deletes queues.

use serde_json::json;

use crate::api::{Attributes, SQS};
use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;
use crate::resources::QUEUE;
use crate::resources::sqs::{self, DEAD_LETTER_QUEUE, MAX_RECEIVES};

/// Declares the name and type of a new queue or topic. Returns the full name, and whether the type is FIFO.
pub(super) fn name_and_type(form: &mut Form<'_>) -> (String, bool) {
    let mut name = form.text(
        Field::text("name", "Name")
            .primary()
            .hint("Use letters, digits, hyphens and underscores."),
    );
    let kind = Field::select("ordering", "Type", &[("standard", "Standard"), ("fifo", "FIFO")])
        .hint("FIFO preserves order, removes duplicates and adds .fifo to the name. You cannot change the type later.");
    let is_fifo = form.text(kind) == "fifo";
    match (is_fifo, name.ends_with(".fifo")) {
        (true, false) => name.push_str(".fifo"),
        (false, true) => {
            form.reject(kind.name, "Choose FIFO, or remove .fifo from the name.");
        }
        _ => {}
    }
    (name, is_fifo)
}

/// Makes a field depend on the type that [`name_and_type`] declares.
pub(super) const fn if_fifo(field: Field) -> Field {
    field.when("ordering", &["fifo"])
}

/// Declares a queue's settings, and returns the modified attributes.
async fn settings(form: &mut Form<'_>, fifo_fields: &[Field]) -> Attributes {
    let view = form.view;
    let mut attributes = form.attributes(&sqs::BASIC);
    let target = form.optional(DEAD_LETTER_QUEUE);
    form.suggest(sqs::suggestions(view).await);
    let receives = form.number(MAX_RECEIVES);
    let is_target_modified = form.is_modified(DEAD_LETTER_QUEUE.name);
    if is_target_modified || form.is_modified(MAX_RECEIVES.name) {
        if target.is_none() && !is_target_modified {
            form.reject(
                DEAD_LETTER_QUEUE.name,
                "Specify a dead-letter queue to limit the number of receives.",
            );
        }
        let policy = target.map(|target| json!({ "deadLetterTargetArn": QUEUE.arn(view, &target), "maxReceiveCount": receives }).to_string());
        attributes.insert("RedrivePolicy".to_owned(), policy.unwrap_or_default());
    }
    attributes.extend(form.attributes(fifo_fields));
    form.advanced();
    attributes.extend(form.attributes(&sqs::ADVANCED));
    attributes
}

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Create queue",
        "A queue stores messages until a consumer receives and deletes them.",
    );
    let (name, is_fifo) = name_and_type(form);
    let mut attributes = settings(form, &sqs::FIFO.map(if_fifo)).await;
    form.submit()?;
    if is_fifo {
        attributes.insert("FifoQueue".to_owned(), "true".to_owned());
    }
    // CreateQueue can succeed for an existing queue without applying the form's settings.
    if SQS
        .run(form.view, "GetQueueUrl", json!({ "QueueName": name }))
        .await
        .is_ok()
    {
        return Err(form.reject("name", "A queue with this name already exists."));
    }
    SQS.run(
        form.view,
        "CreateQueue",
        json!({ "QueueName": name, "Attributes": attributes }),
    )
    .await?;
    form.redirect(&["queues", &name], Notice::CREATED)
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.edit("Edit queue", sqs::attributes(view, name)).await?;
    let fifo_fields: &[Field] = if name.ends_with(".fifo") {
        &sqs::FIFO
    } else {
        &[]
    };
    let attributes = settings(form, fifo_fields).await;
    form.submit()?;
    if !attributes.is_empty() {
        SQS.run(
            view,
            "SetQueueAttributes",
            json!({ "QueueUrl": view.queue_url(name), "Attributes": attributes }),
        )
        .await?;
    }
    form.redirect(&["queues", name, "settings"], Notice::SAVED)
}

pub(super) async fn purge(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Purge queue",
        &format!(
            "This permanently deletes all messages in {name}. The queue and its settings remain."
        ),
    );
    form.confirm_name(name);
    form.submit()?;
    SQS.run(
        form.view,
        "PurgeQueue",
        json!({ "QueueUrl": form.view.queue_url(name) }),
    )
    .await?;
    form.redirect(&["queues", name], Notice::PURGED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete queue",
        &format!("This permanently deletes {name} and all of its messages."),
    );
    form.confirm_name(name);
    form.submit()?;
    SQS.run(
        form.view,
        "DeleteQueue",
        json!({ "QueueUrl": form.view.queue_url(name) }),
    )
    .await?;
    form.redirect(&["queues"], Notice::DELETED)
}
