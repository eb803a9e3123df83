//! The heading, buttons and tabs that the pages of a resource share.

use maud::{Html, html};

use super::trace;
use crate::navigation::breadcrumbs;
use crate::request::segments;
use crate::resources::{RESOURCE_TYPES, rule};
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

/// The ARN of a resource that messages pass through.
fn traced_arn(view: &View<'_>, list: &str, name: &str) -> Option<String> {
    let (region, account) = (&view.scope.region, view.scope.account);
    let partition = region.partition();
    let path = match (list, rule::bus(view)) {
        ("buckets", _) => return Some(format!("arn:{partition}:s3:::{name}")),
        ("rules", "default") => format!("rule/{name}"),
        ("rules", bus) => format!("rule/{bus}/{name}"),
        _ => {
            let kind = RESOURCE_TYPES.into_iter().find(|kind| kind.list == list)?;
            return Some(kind.arn(view, name));
        }
    };
    Some(format!("arn:{partition}:events:{region}:{account}:{path}"))
}

/// The heading of a list, with a button that creates a resource.
pub(crate) fn list(view: &View<'_>, list: &str, title: &str, create: &str) -> Html {
    html! { div.head { h1 { (title) } (button(view, &[list], "create", create)) } }
}

pub(crate) fn resource(view: &View<'_>, list: &str, name: &str, summary: &Html) -> Html {
    let (buttons, tabs) = links(list);
    let current = segments(&view.request.path)
        .into_iter()
        .nth(2)
        .unwrap_or_default();
    let arn = traced_arn(view, list, name);
    html! {
        (breadcrumbs(view, list, None))
        div.head {
            h1 { bdi { (name) } " " small { (summary) } }
            div.toolbar {
                @if let Some(arn) = arn.as_ref().filter(|_| tabs.is_empty()) { (trace::list_button(view, arn)) }
                @for &(action, label) in buttons { (button(view, &[list, name], action, label)) }
            }
        }
        @if !tabs.is_empty() {
            nav.page-tabs aria-label="Tabs" {
                @for &(tab, label) in tabs {
                    @let url = if tab.is_empty() { view.link(&[list, name], &[]) } else { view.link(&[list, name, tab], &[]) };
                    a href=(url) aria-current=[(tab == current).then_some("page")] { (label) }
                }
                @if let Some(arn) = &arn { a href=(trace::list_link(view, arn)) { "Recent traces" } }
                @if list != "stacks" { a href=(view.link(&["topology"], &[("focus", name)])) { "Connections" } }
            }
        }
    }
}
