//! The heading, buttons and tabs that the pages of a resource share.

use maud::{Markup, html};

use crate::navigation::breadcrumbs;
use crate::request::segments;
use crate::view::View;
use crate::widgets::button;

/// Pairs of a form or a path, and its label.
type Links = &'static [(&'static str, &'static str)];

const OVERVIEW: (&str, &str) = ("", "Overview");
const SETTINGS: (&str, &str) = ("settings", "Settings");
const EDIT: (&str, &str) = ("edit", "Edit");
const DELETE: (&str, &str) = ("delete", "Delete");

/// The buttons and tabs of each type of resource.
fn links(list: &str) -> (Links, Links) {
    match list {
        "queues" => (
            &[("send", "Send message"), EDIT, ("purge", "Purge"), DELETE],
            &[OVERVIEW, SETTINGS],
        ),
        "topics" => (
            &[
                ("publish", "Publish message"),
                ("subscribe", "Create subscription"),
                EDIT,
                DELETE,
            ],
            &[OVERVIEW, ("subscriptions", "Subscriptions"), SETTINGS],
        ),
        "streams" => (
            &[("put", "Put record"), EDIT, DELETE],
            &[OVERVIEW, SETTINGS],
        ),
        "functions" => (&[("invoke", "Invoke"), EDIT, DELETE], &[OVERVIEW, SETTINGS]),
        "buckets" => (
            &[("upload", "Upload object"), DELETE],
            &[("", "Objects"), SETTINGS],
        ),
        "logs" => (
            &[EDIT, DELETE],
            &[("", "Events"), ("streams", "Log streams"), SETTINGS],
        ),
        "rules" => (&[EDIT, DELETE], &[]),
        "stacks" => (
            &[DELETE],
            &[OVERVIEW, ("events", "Events"), ("template", "Template")],
        ),
        _ => (&[DELETE], &[]),
    }
}

/// The heading of a list, with a button that creates a resource.
pub(crate) fn list(view: &View<'_>, list: &str, title: &str, create: &str) -> Markup {
    html! { div.head { h1 { (title) } (button(view, &[list], "create", create)) } }
}

pub(crate) fn resource(view: &View<'_>, list: &str, name: &str, summary: &Markup) -> Markup {
    let (buttons, tabs) = links(list);
    let current = segments(&view.request.path)
        .into_iter()
        .nth(2)
        .unwrap_or_default();
    html! {
        (breadcrumbs(view, list, None))
        div.head {
            h1 { bdi { (name) } " " small { (summary) } }
            div.toolbar { @for &(action, label) in buttons { (button(view, &[list, name], action, label)) } }
        }
        @if !tabs.is_empty() {
            nav.page-tabs aria-label="Tabs" {
                @for &(tab, label) in tabs {
                    @let url = if tab.is_empty() { view.link(&[list, name], &[]) } else { view.link(&[list, name, tab], &[]) };
                    a href=(url) aria-current=[(tab == current).then_some("page")] { (label) }
                }
                @if list != "stacks" { a href=(view.link(&["topology"], &[("focus", name)])) { "Connections" } }
            }
        }
    }
}
