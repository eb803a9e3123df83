//! The Settings tab of queues, topics, streams and functions.

use maud::{Html, html};

use super::header;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command};
use crate::resources::tags::Taggable;
use crate::resources::{self, FUNCTION, QUEUE, STREAM, TOPIC, lambda, sns, sqs};
use crate::view::View;
use crate::widgets::{button, section, settings, table, text};

async fn tags(view: &View<'_>, resource: Taggable, list: &str, name: &str) -> Html {
    let tags = resource.list(view, name).await;
    let tags = tags.map(|tags| {
        table(
            ["Name", "Value"],
            tags.iter().map(|(key, value)| [text(key), text(value)]),
            "No tags.",
        )
    });
    section(
        "Tags",
        &button(view, &[list, name], "tags", "Edit tags"),
        tags,
    )
}

pub(crate) async fn queue(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let stored = sqs::attributes(view, name).await?;
    let tags = tags(view, Taggable::Queue, "queues", name).await;
    let (url, is_fifo) = (view.queue_url(name), name.ends_with(".fifo"));
    let body = html! {
        (header::resource(view, "queues", name, &html! { @if is_fifo { "FIFO " } "queue" }))
        dl.facts.card {
            dt { "URL" } dd { (copyable_command(&url)) }
            dt { "ARN" } dd { (copyable_command(&QUEUE.arn(view, name))) }
            (settings(&sqs::BASIC, &stored))
            (settings(&[sqs::DEAD_LETTER_QUEUE, sqs::MAX_RECEIVES], &stored))
            @if is_fifo { (settings(&sqs::FIFO, &stored)) }
            (settings(&sqs::ADVANCED, &stored))
        }
        (tags)
    };
    Ok(Page::new(
        name,
        "queues",
        view.aws(&[
            "sqs",
            "get-queue-attributes",
            "--queue-url",
            &url,
            "--attribute-names",
            "All",
        ]),
        body,
    ))
}

pub(crate) async fn topic(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let stored = sns::attributes(view, name).await?;
    let tags = tags(view, Taggable::Topic, "topics", name).await;
    let (arn, is_fifo) = (TOPIC.arn(view, name), name.ends_with(".fifo"));
    let body = html! {
        (header::resource(view, "topics", name, &html! { @if is_fifo { "FIFO " } "topic" }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&arn)) }
            (settings(&sns::BASIC, &stored))
            @if is_fifo { (settings(&sns::FIFO, &stored)) }
            (settings(&sns::ADVANCED, &stored))
        }
        (tags)
    };
    Ok(Page::new(
        name,
        "topics",
        view.aws(&["sns", "get-topic-attributes", "--topic-arn", &arn]),
        body,
    ))
}

pub(crate) async fn stream(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    use resources::stream::{MODE, RETENTION, SHARDS, attributes};
    let stored = attributes(view, name).await?;
    let tags = tags(view, Taggable::Stream, "streams", name).await;
    let body = html! {
        (header::resource(view, "streams", name, &html! { "stream" }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&STREAM.arn(view, name))) }
            (settings(&[RETENTION, MODE, SHARDS], &stored))
        }
        (tags)
    };
    Ok(Page::new(
        name,
        "streams",
        view.aws(&["kinesis", "describe-stream-summary", "--stream-name", name]),
        body,
    )
    .live())
}

pub(crate) async fn function(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let stored = lambda::attributes(view, name).await?;
    let body = html! {
        (header::resource(view, "functions", name, &html! { "function" }))
        dl.facts.card {
            dt { "ARN" } dd { (copyable_command(&FUNCTION.arn(view, name))) }
            (settings(&lambda::TEXTS, &stored))
            (settings(&lambda::NUMBERS, &stored))
            (settings(&[lambda::ENVIRONMENT], &stored))
        }
    };
    Ok(Page::new(
        name,
        "functions",
        view.aws(&[
            "lambda",
            "get-function-configuration",
            "--function-name",
            name,
        ]),
        body,
    ))
}
