//! What the pages of tables, API destinations and remotes share: their lists, their heading, and the routes that use them.

use levada_admin_model::endpoints::Remote;
use levada_admin_model::routes::{RouteSummary, Switch, Usage};
use levada_admin_model::topology::Node;
use maud::{Html, html};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::components::tile;
use crate::documents::PageError;
use crate::layout::Page;
use crate::navigation::breadcrumbs;
use crate::resources::PAGE_SIZE;
use crate::topology::links;
use crate::view::View;
use crate::widgets::{button, filter, link, pagination, section, table, text};
use crate::words;

/// The routes that a page lists. The CLI lists all.
const ROUTES_MAX: usize = 100;
/// The characters of an error in a table.
const ERROR_CHARS_MAX: usize = 300;

/// Loads the page of a list that the URL selects. `list` is also the prefix of its admin operations and commands.
pub(super) async fn load_list<T: DeserializeOwned>(
    view: &View<'_>,
    list: &str,
) -> Result<T, PageError> {
    let request = json!({ "text": view.query.get("q"), "after": view.query.get("after"), "count": PAGE_SIZE, "allow_stale": true });
    view.fetch(&format!("{list}/list"), request).await
}

pub(super) async fn load<T: DeserializeOwned>(
    view: &View<'_>,
    list: &str,
    name: &str,
) -> Result<T, PageError> {
    let request = json!({ "name": name, "allow_stale": true });
    view.fetch(&format!("{list}/show"), request).await
}

/// The text for a list without rows.
pub(super) fn placeholder<'t>(view: &View<'_>, text: &'t str) -> &'t str {
    match view.query.get("q") {
        Some(_) => "No names match the filter.",
        None => text,
    }
}

pub(super) fn list_page(
    view: &View<'_>,
    (list, title): (&'static str, &str),
    rows: &Html,
    next: Option<&str>,
) -> Page {
    let query = [("q", view.query.get("q").unwrap_or_default())];
    let body = html! {
        h1 { (title) }
        (filter(view, &[list], "Filter by name or ARN", &html! {}))
        (rows)
        (pagination(view, &[list], &query, next))
    };
    Page::new(title, list, view.scoped_command(&[list, "list"]), body).live()
}

pub(super) fn badge(state: &str) -> Html {
    html! { span.badge.good[state == "running"].refused[matches!(state, "failing" | "inactive")] { (state) } }
}

pub(super) fn backlog(count: Option<u64>) -> Html {
    text(&count.map(words::count).unwrap_or_default())
}

/// The heading of a resource, with the buttons that apply to its routes.
pub(super) fn heading(view: &View<'_>, path: [&str; 2], summary: &Html, usage: &Usage) -> Html {
    let [list, name] = path;
    let suffix = if list == "tables" { " consumers" } else { "" };
    html! {
        (breadcrumbs(view, list, None))
        div.head {
            h1 { bdi { (name) } " " small { (summary) } }
            div.toolbar {
                @if usage.paused < usage.total { (button(view, &path, "pause", &format!("Pause{suffix}"))) }
                @if !usage.plan(Switch::Resume).is_empty() { (button(view, &path, "resume", &format!("Resume{suffix}"))) }
                (button(view, &path, "delete", "Delete"))
            }
        }
    }
}

/// The number of routes, and their backlog.
pub(super) fn tiles(label: &str, usage: &Usage) -> Html {
    html! {
        (tile(label, &html! { (words::count(usage.total as u64)) }, &html! {
            @if usage.failing > 0 { span.refused { (usage.failing) " failing" } } @else { "none failing" }
            @if usage.paused > 0 { ", " (usage.paused) " paused" }
        }))
        (tile("Backlog", &backlog(usage.backlog), &html! { "records waiting" }))
    }
}

pub(super) fn last_error(view: &View<'_>, usage: &Usage) -> Html {
    let errors = usage.routes.iter();
    let errors = errors.filter_map(|route| Some((route, route.last_error.as_ref()?)));
    html! {
        @if let Some((route, error)) = errors.max_by_key(|(_, error)| error.at_ms) {
            p.callout.error[route.is_failing] {
                b { "Last error of " (route.label()) ", " (words::age(view.now_ms.saturating_sub(error.at_ms))) " ago: " }
                bdi { (words::truncate_line(&error.message, ERROR_CHARS_MAX)) }
            }
        }
    }
}

fn name(view: &View<'_>, route: &RouteSummary) -> Html {
    let node = Node::new(route.kind, route.arn.clone(), &route.region, &route.name);
    html! {
        span.soft { (route.kind.noun()) } " " (link(&links::resource(view, &node), &route.name))
        @if route.region != view.scope.region.as_str() { " " span.badge { (route.region) } }
        @if Remote::name_in(&route.resource).is_some() {
            p.hint { @if route.is_consumer { "reads from " } @else { "delivers to " } bdi { (route.resource) } }
        }
    }
}

/// The routes that use a resource.
pub(super) fn list(view: &View<'_>, title: &str, usage: &Usage, placeholder: &str) -> Html {
    let rows = usage.routes.iter().take(ROUTES_MAX).map(|route| {
        let error = route.last_error.as_ref().map_or("", |error| &error.message);
        [
            name(view, route),
            badge(route.state()),
            backlog(route.backlog),
            text(&words::truncate_line(error, ERROR_CHARS_MAX)),
        ]
    });
    let content = html! {
        (table(["Name", "State", "Backlog", "Last error"], rows, placeholder))
        @if usage.routes.len() > ROUTES_MAX { p.soft { "The first " (ROUTES_MAX) " are shown. The command at the end of this page lists all." } }
        @for caveat in usage.caveats() { p.soft { (caveat) } }
    };
    section(title, &html! {}, Ok(content))
}
