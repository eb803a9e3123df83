//! The grouped sidebar, the breadcrumbs, and the region and account switch.

use maud::{Html, html};

use crate::view::View;

/// The sections by group. Each has a path and a label.
const GROUPS: [(&str, &[(&str, &str)]); 7] = [
    ("", &[("", "Overview"), ("topology", "Topology")]),
    (
        "Messaging",
        &[
            ("queues", "Queues"),
            ("dead-letters", "Dead letters"),
            ("topics", "Topics"),
            ("outbox", "Outbox"),
        ],
    ),
    (
        "Routing",
        &[
            ("rules", "Rules"),
            ("schedules", "Schedules"),
            ("pipes", "Pipes"),
            ("api-destinations", "API destinations"),
            ("remotes", "Remotes"),
        ],
    ),
    (
        "Streams and storage",
        &[
            ("streams", "Streams"),
            ("delivery", "Firehose"),
            ("video", "Video"),
            ("buckets", "Buckets"),
            ("tables", "Tables"),
        ],
    ),
    (
        "Processing",
        &[("functions", "Functions"), ("applications", "Applications")],
    ),
    (
        "Monitoring",
        &[
            ("traces", "Traces"),
            ("metrics", "Metrics"),
            ("alarms", "Alarms"),
            ("logs", "Logs"),
        ],
    ),
    (
        "Administration",
        &[
            ("stacks", "Stacks"),
            ("users", "Users and roles"),
            ("nodes", "Nodes"),
        ],
    ),
];

/// The section that contains the pages under a path. The default is the overview.
pub(crate) fn section_of(path: &str) -> &'static str {
    let path = if matches!(path, "groups" | "roles" | "policies") {
        "users"
    } else {
        path
    };
    let mut sections = GROUPS.into_iter().flat_map(|(_, sections)| sections);
    sections
        .find(|section| section.0 == path)
        .map_or("", |section| section.0)
}

/// On narrow screens the sidebar is a popover, which the Menu button opens. `badge` follows the overview's label.
pub(crate) fn sidebar(view: &View<'_>, current: &str, badge: &Html) -> Html {
    html! {
        nav.sidebar id="menu" popover aria-label="Pages" {
            @for (group, sections) in GROUPS {
                div {
                    @if !group.is_empty() { p { (group) } }
                    ul {
                        @for &(path, label) in sections {
                            @let link = if path.is_empty() { view.link(&[], &[]) } else { view.link(&[path], &[]) };
                            li { a href=(link) aria-current=[(path == current).then_some("page")] { (label) @if path.is_empty() { (badge) } } }
                        }
                    }
                }
            }
        }
    }
}

/// The query parameters that identify a resource together with its path.
pub(crate) fn qualifiers<'v>(view: &'v View<'_>) -> Vec<(&'v str, &'v str)> {
    ["bus", "arn", "group"]
        .into_iter()
        .filter_map(|name| Some((name, view.query.get(name)?)))
        .collect()
}

/// Links to a list and, optionally, to a resource in it.
pub(crate) fn breadcrumbs(view: &View<'_>, list: &str, name: Option<&str>) -> Html {
    let bus = view.query.get("bus").unwrap_or_default();
    html! {
        nav.breadcrumbs aria-label="Breadcrumbs" {
            a href=(view.link(&[list], &[("bus", bus)])) { @if list == "api-destinations" { "API destinations" } @else { (crate::words::capital(list)) } }
            @if let Some(name) = name { span aria-hidden="true" { "/" } a href=(view.link(&[list, name], &qualifiers(view))) { bdi { (name) } } }
        }
    }
}

/// The script replaces the link with the list of regions when the menu is opened, so that no page waits for that list.
pub(crate) fn scope_switch(view: &View<'_>, section: &str) -> Html {
    let section = section_of(section);
    let is_other_account = view.scope.account != view.request.scope.account;
    html! {
        details.scope {
            summary title="Switch region or account" { @if is_other_account { (view.scope.account) " · " } (view.scope.region) }
            div.menu {
                div data-regions { a href=(view.link(&["regions"], &[("section", section)])) { "Show regions in use" } }
                form action=(view.link(&[section], &[])) {
                    label { span { "Region" } input name="region" value=(view.scope.region) required autocapitalize="off" spellcheck="false"; }
                    label { span { "Account" } input name="account" value=(view.scope.account) required pattern="[0-9]{12}" title="12 digits" inputmode="numeric"; }
                    button { "Switch" }
                }
            }
        }
    }
}
