//! Pauses and resumes the routes that use a table, an API destination or a remote, and deletes those resources.

use futures::future::join_all;
use http::Request;
use http::header::CONTENT_TYPE;
use levada_admin_model::endpoints::{ApiDestination, Remote};
use levada_admin_model::routes::{RouteSummary, StateRequest, Switch, Usage, labels};
use levada_admin_model::tables::TableDetails;
use maud::html;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::api::{self, DYNAMODB, EVENTS};
use crate::documents::PageError;
use crate::form::{Form, FormResult, Outcome};
use crate::notice::Notice;
use crate::pages::findings::render_code_spans;
use crate::view::View;
use crate::{inventory, words};

/// The routes that are paused or resumed concurrently.
const CONCURRENCY: usize = 8;

/// The member that the documents of all three types share.
#[derive(Deserialize)]
struct Used {
    usage: Usage,
}

/// A change is never based on cached routes.
async fn load<T: DeserializeOwned>(
    view: &View<'_>,
    list: &str,
    name: &str,
) -> Result<T, PageError> {
    view.fetch_slow(&format!("{list}/show"), json!({ "name": name }))
        .await
}

/// Shows sentences instead of the form.
fn explain(form: &Form<'_>, path: [&str; 2], done: Option<&str>, notes: &[String]) -> FormResult {
    Ok(Outcome::Final(html! {
        @if let Some(done) = done { p.done role="status" { (done) } }
        @for note in notes { p.callout { (render_code_spans(note)) } }
        p { a.button href=(form.view.link(&path, &[])) { "Back to " bdi { (path[1]) } } }
    }))
}

pub(super) async fn switch(
    form: &mut Form<'_>,
    list: &str,
    name: &str,
    switch: Switch,
) -> FormResult {
    let view = form.view;
    let Used { usage } = load(view, list, name).await?;
    let (plan, mut notes) = (usage.plan(switch), usage.exceptions(switch));
    let routes = labels(plan.iter().map(|(route, _)| *route));
    let (verb, done, effect) = match switch {
        Switch::Pause => (
            "Pause",
            "Paused",
            format!(
                "This stops {routes}. Records wait in their source until its retention period ends."
            ),
        ),
        Switch::Resume => (
            "Resume",
            "Resumed",
            format!("This starts {routes}, whoever stopped them."),
        ),
    };
    let (object, limit) = match list {
        "tables" => (
            "consumers",
            " The table still accepts writes, and its stream retains changes for 24 hours.",
        ),
        _ => ("routes", ""),
    };
    let description = format!("{effect}{limit}\n\n{}", notes.join("\n\n"));
    form.title(&format!("{verb} {object}"), description.trim_end());
    if plan.is_empty() {
        notes.insert(
            0,
            format!("There is no pipe or function to {}.", verb.to_lowercase()),
        );
        return explain(form, [list, name], None, &notes);
    }
    form.submit()?;
    let mut errors = Vec::new();
    for batch in plan.chunks(CONCURRENCY) {
        let results = join_all(
            batch
                .iter()
                .map(|(route, request)| send(view, route, request)),
        )
        .await;
        errors.extend(results.into_iter().filter_map(Result::err));
    }
    inventory::refresh(view).await;
    if let Some(error) = errors.first() {
        let why = format!(
            "{done} {} of {}. {}",
            plan.len() - errors.len(),
            plan.len(),
            words::capital(&error.why)
        );
        return Err(PageError { why, ..*error }.into());
    }
    if notes.is_empty() {
        return form.redirect(&[list, name], Notice::SAVED);
    }
    explain(
        form,
        [list, name],
        Some(&format!("{done} {routes}.")),
        &notes,
    )
}

async fn send(
    view: &View<'_>,
    route: &RouteSummary,
    request: &StateRequest,
) -> Result<(), PageError> {
    let builder = Request::builder()
        .method(request.method)
        .uri(&request.path)
        .header(CONTENT_TYPE, "application/json");
    let view = view.in_region(&route.region)?;
    api::send(&view, builder, request.body.into())
        .await
        .map(drop)
}

pub(super) async fn delete_table(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    let table: TableDetails = load(view, "tables", name).await?;
    let items = table.item_count.map_or_else(
        || "items".to_owned(),
        |count| words::of(count, "item", "items"),
    );
    let mut description = format!("This permanently deletes {name} and its {items}.");
    if !table.usage.routes.is_empty() {
        description += &format!(
            " Its past changes remain available to {} for up to 24 hours.",
            labels(&table.usage.routes)
        );
    }
    form.destructive("Delete table", &description);
    if let Some(obstacle) = table.deletion_obstacle() {
        return explain(form, ["tables", name], None, &[obstacle]);
    }
    form.confirm_name(name);
    form.submit()?;
    DYNAMODB
        .run(view, "DeleteTable", json!({ "TableName": name }))
        .await?;
    form.redirect(&["tables"], Notice::DELETED)
}

pub(super) async fn delete_destination(form: &mut Form<'_>, name: &str) -> FormResult {
    const LIST: &str = "api-destinations";
    let view = form.view;
    let destination: ApiDestination = load(view, LIST, name).await?;
    form.destructive(
        "Delete API destination",
        &format!(
            "This permanently deletes {name}, which no rule or pipe uses. Its connection {} is retained.",
            destination.connection
        ),
    );
    if let Some(obstacle) = destination.deletion_obstacle() {
        return explain(form, [LIST, name], None, &[obstacle]);
    }
    form.confirm_name(name);
    form.submit()?;
    EVENTS
        .run(view, "DeleteApiDestination", json!({ "Name": name }))
        .await?;
    form.redirect(&[LIST], Notice::DELETED)
}

pub(super) async fn delete_remote(form: &mut Form<'_>, name: &str) -> FormResult {
    load::<Used>(form.view, "remotes", name).await?;
    form.title("Delete remote", "");
    explain(form, ["remotes", name], None, &[Remote::REMOVAL.to_owned()])
}
