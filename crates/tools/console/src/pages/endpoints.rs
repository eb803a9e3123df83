//! API destinations and remotes, with the routes that use them.

use levada_admin_model::endpoints::{ApiDestination, ApiDestinationList, Remote, RemoteList};
use maud::html;

use super::components::tile;
use super::findings::render_code_spans;
use super::routes;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, time};
use crate::view::View;
use crate::widgets::{link, table, text};
use crate::words;

const DESTINATIONS: &str = "api-destinations";
const REMOTES: &str = "remotes";
/// The characters of a URL in a list.
const URL_CHARS_MAX: usize = 120;

pub(crate) async fn destinations(view: &View<'_>) -> Result<Page, PageError> {
    let list: ApiDestinationList = routes::load_list(view, DESTINATIONS).await?;
    let rows = list.api_destinations.iter().map(|destination| {
        let (name, usage) = (&destination.name, &destination.usage);
        [
            link(&view.link(&[DESTINATIONS, name], &[]), name),
            routes::badge(destination.state()),
            html! { span.soft { (destination.method) } " " (text(&words::truncate_line(&destination.endpoint, URL_CHARS_MAX))) },
            html! { (usage.total) },
            routes::backlog(usage.backlog),
        ]
    });
    let placeholder = "There are no API destinations in this account and region. Create one with aws events create-api-destination.";
    let rows = table(
        ["API destination", "State", "Endpoint", "Routes", "Backlog"],
        rows,
        routes::placeholder(view, placeholder),
    );
    let title = (DESTINATIONS, "API destinations");
    Ok(routes::list_page(view, title, &rows, list.after.as_deref()))
}

pub(crate) async fn destination(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let destination: ApiDestination = routes::load(view, DESTINATIONS, name).await?;
    let usage = &destination.usage;
    let summary = html! { "API destination " (routes::badge(destination.state())) };
    let body = html! {
        (routes::heading(view, [DESTINATIONS, name], &summary, usage))
        @if !destination.is_active { p.callout.error { b { "This destination is inactive. " } (render_code_spans(ApiDestination::INACTIVE)) } }
        (routes::last_error(view, usage))
        dl.tiles {
            (routes::tiles("Routes", usage))
            (tile("Rate limit", &html! { (words::count(destination.rate_limit.into())) "/s" }, &html! { "for the whole cluster" }))
        }
        dl.facts.card {
            dt { "Endpoint" } dd { (destination.method) " " (text(&destination.endpoint)) }
            dt { "Connection" } dd {
                (text(&destination.connection))
                @if let Some(kind) = &destination.authorization_type { " " span.badge { (kind) } }
            }
            @if let Some(description) = &destination.description { dt { "Description" } dd { (text(description)) } }
            dt { "ARN" } dd { (copyable_command(&destination.arn)) }
            dt { "Created" } dd { (time(destination.created_at_ms)) }
        }
        (routes::list(view, "Used by", usage, "No rule or pipe delivers to this destination."))
    };
    let command = view.scoped_command(&[DESTINATIONS, "show", name]);
    Ok(Page::new(name, DESTINATIONS, command, body).live())
}

pub(crate) async fn remotes(view: &View<'_>) -> Result<Page, PageError> {
    let list: RemoteList = routes::load_list(view, REMOTES).await?;
    let rows = list.remotes.iter().map(|remote| {
        [
            link(&view.link(&[REMOTES, &remote.name], &[]), &remote.name),
            routes::badge(remote.usage.state()),
            text(&remote.endpoint),
            html! { (remote.usage.total) },
            routes::backlog(remote.usage.backlog),
        ]
    });
    let placeholder = "No remote is configured for this account. A remote is another cluster or AWS, to which pipes forward records. The operator adds it to [[remotes]] in the configuration file.";
    let rows = table(
        ["Remote", "State", "Endpoint", "Routes", "Backlog"],
        rows,
        routes::placeholder(view, placeholder),
    );
    let title = (REMOTES, "Remotes");
    Ok(routes::list_page(view, title, &rows, list.after.as_deref()))
}

pub(crate) async fn remote(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let remote: Remote = routes::load(view, REMOTES, name).await?;
    let usage = &remote.usage;
    let body = html! {
        (routes::heading(view, [REMOTES, name], &html! { "remote " (routes::badge(usage.state())) }, usage))
        (routes::last_error(view, usage))
        dl.tiles { (routes::tiles("Routes", usage)) }
        dl.facts.card {
            dt { "Endpoint" } dd { (text(&remote.endpoint)) }
            dt { "ARN prefix" } dd { (copyable_command(&format!("{}{name}:", Remote::ARN_PREFIX))) }
            dt { "Defined in" } dd { code { "[[remotes]]" } " in this node's configuration file" }
        }
        (routes::list(view, "Used by", usage, "No pipe of this account uses this remote, in any region."))
    };
    let command = view.scoped_command(&[REMOTES, "show", name]);
    Ok(Page::new(name, REMOTES, command, body).live())
}
