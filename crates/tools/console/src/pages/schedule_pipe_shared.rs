//! What the pages of schedules and pipes show in the same way.

use maud::{Html, html};

use crate::layout::time;
use crate::navigation::breadcrumbs;
use crate::view::View;
use crate::widgets::button;
use crate::words;

/// The heading of a resource, with the form and label of the button that changes its state.
pub(super) fn heading(
    view: &View<'_>,
    path: [&str; 2],
    summary: &Html,
    (action, label): (&str, &str),
) -> Html {
    let [list, name] = path;
    html! {
        (breadcrumbs(view, list, None))
        div.head {
            h1 { bdi { (name) } " " small { (summary) } }
            div.toolbar { (button(view, &path, action, label)) (button(view, &path, "delete", "Delete")) }
        }
    }
}

/// The last error. It is less prominent if the resource has been stopped or changed since.
pub(super) fn error(message: &str, is_current: bool) -> Html {
    html! { p.callout.error[is_current] { strong { "Last error: " } bdi { (message) } } }
}

/// The checkbox that narrows a list to failing resources.
pub(super) fn failing_filter(view: &View<'_>) -> Html {
    html! { label { input type="checkbox" name="state" value="failing" checked[view.query.get("state").is_some()]; " Failing only" } }
}

/// Links to the resource's traces, and to the topology around `vertex`.
pub(super) fn related(view: &View<'_>, arn: &str, vertex: &str) -> Html {
    html! {
        (super::trace::list_button(view, arn))
        a.button href=(view.link(&["topology"], &[("focus", vertex)])) { "Connections" }
    }
}

fn distance(at_ms: u64, now_ms: u64) -> String {
    match at_ms.checked_sub(now_ms) {
        Some(ms) => format!("in {}", words::age(ms)),
        None => format!("{} ago", words::age(now_ms - at_ms)),
    }
}

/// How far away a time is.
pub(super) fn relative(at_ms: u64, now_ms: u64) -> Html {
    html! { time datetime=(words::iso(at_ms)) title=(words::time(at_ms)) { (distance(at_ms, now_ms)) } }
}

/// A time, and how far away it is.
pub(super) fn moment(at_ms: u64, now_ms: u64) -> Html {
    html! { (time(at_ms)) " " span.soft { "(" (distance(at_ms, now_ms)) ")" } }
}
