//! Invokes, edits and deletes functions.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::{Method, Response, StatusCode};
use maud::{Html, html};
use serde_json::{Map, json};

use crate::api::{self, Params};
use crate::form::{Field, Form, FormResult, Outcome};
use crate::notice::Notice;
use crate::resources::from_rows;
use crate::resources::lambda::{self, ENVIRONMENT, REVISION};
use crate::widgets::document;

/// A synchronous invocation occupies one of the node's submission slots for at most this long.
const INVOKE_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn invoke(form: &mut Form<'_>, name: &str) -> FormResult {
    form.title("Invoke function", "");
    let event = form.text(
        Field::json("payload", "Test event")
            .initial("{}")
            .required()
            .hint("The JSON document that the function receives."),
    );
    let kind = form.text(
        Field::select(
            "InvocationType",
            "Invocation type",
            &[
                ("RequestResponse", "Synchronous"),
                ("Event", "Asynchronous"),
            ],
        )
        .hint("The console waits up to two minutes for a synchronous invocation."),
    );
    let qualifier = form
        .optional(Field::text("Qualifier", "Version or alias").keywords(&["function not found"]));
    form.submit()?;
    let query = Params::default()
        .optional("Qualifier", qualifier.as_deref())
        .encode();
    let request = api::lambda(Method::POST, name, &format!("/invocations?{query}"))
        .header(
            "x-amz-log-type",
            if kind == "Event" { "None" } else { "Tail" },
        )
        .header("x-amz-invocation-type", kind);
    let response = api::send_within(form.view, request, event.into(), INVOKE_TIMEOUT).await?;
    Ok(Outcome::Repeatable(invocation_result(&response)))
}

fn invocation_result(response: &Response<Bytes>) -> Html {
    if response.status() == StatusCode::ACCEPTED {
        return html! { p.done role="status" { "The event was queued." } };
    }
    let log = response
        .headers()
        .get("x-amz-log-result")
        .and_then(|log| BASE64_STANDARD.decode(log.as_bytes()).ok());
    html! {
        @if response.headers().contains_key("x-amz-function-error") {
            p.reason role="alert" { "The function returned an error." }
        } @else {
            p.done role="status" { "The invocation succeeded." }
        }
        h2 { "Response" }
        (document(&String::from_utf8_lossy(response.body())))
        @if let Some(log) = log { h2 { "Log output " small { "last 4 KB" } } (document(&String::from_utf8_lossy(&log))) }
    }
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.edit("Edit function", lambda::attributes(view, name))
        .await?;
    let mut input = Map::new();
    for (member, text) in form.attributes(&lambda::TEXTS) {
        input.insert(member, json!(text));
    }
    for (member, number) in form.attributes(&lambda::NUMBERS) {
        input.insert(member, json!(number.parse::<u64>().ok()));
    }
    let variables = from_rows(form.rows(ENVIRONMENT));
    let revision = form.optional(REVISION);
    form.submit()?;
    if form.is_modified(ENVIRONMENT.name) {
        // The update replaces all variables, so it must fail if the function changed after the form was opened.
        input.insert(
            ENVIRONMENT.name.to_owned(),
            json!({ "Variables": variables }),
        );
        input.insert(REVISION.name.to_owned(), json!(revision));
    }
    if !input.is_empty() {
        api::send(
            view,
            api::lambda(Method::PUT, name, "/configuration"),
            api::encode_json(input.into()),
        )
        .await?;
    }
    form.redirect(&["functions", name, "settings"], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete function",
        &format!("This permanently deletes {name}, including its versions and aliases."),
    );
    form.confirm_name(name);
    form.submit()?;
    api::send(
        form.view,
        api::lambda(Method::DELETE, name, ""),
        Bytes::new(),
    )
    .await?;
    form.redirect(&["functions"], Notice::DELETED)
}
