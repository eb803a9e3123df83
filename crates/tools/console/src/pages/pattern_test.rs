//! Tests an event against the rules of a bus, or a message against the filters of a function.

use levada_admin_model::patterns::PatternTest;
use maud::html;
use serde_json::json;

use crate::layout::{Page, scope_inputs};
use crate::navigation::breadcrumbs;
use crate::resources::rule::bus;
use crate::view::View;
use crate::widgets::{table, text};
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Page {
    let [function, event, pattern] =
        ["function", "event", "pattern"].map(|name| view.query.get(name));
    let (section, title, owner, label, example) = match function {
        Some(_) => (
            "functions",
            "Test filters",
            "Event source",
            "Message body",
            r#"{"kind": "order"}"#,
        ),
        None => (
            "rules",
            "Test patterns",
            "Rule",
            "Event",
            r#"{"source": "shop", "detail-type": "Order", "detail": {}}"#,
        ),
    };
    let name = function.unwrap_or(bus(view));
    let result = match event {
        Some(event) => Some(
            view.fetch::<PatternTest>(
                &format!("{section}/try"),
                json!({ "name": name, "record": event, "policy": pattern }),
            )
            .await,
        ),
        None => None,
    };
    let body = html! {
        (breadcrumbs(view, section, function))
        h1 { (title) " " small { bdi { (name) } "; nothing is sent" } }
        form action=(view.link(&["test-pattern"], &[])) {
            (scope_inputs(view))
            input type="hidden" name=(if function.is_some() { "function" } else { "bus" }) value=(name);
            p { label for="event" { (label) } textarea id="event" name="event" rows="6" placeholder=(example) spellcheck="false" required { (event.unwrap_or_default()) } }
            p { label for="pattern" { "Draft pattern (optional)" } textarea id="pattern" name="pattern" rows="3" spellcheck="false" { (pattern.unwrap_or_default()) } }
            p { button.main { "Test" } }
        }
        @match result {
            Some(Ok(test)) => {
                @let rows = test.results.iter().map(|result| [
                    text(&result.name),
                    html! { @if result.matches { span.badge.good { "matches" } } @else { span.badge { "does not match" } } },
                    text(result.reason.as_deref().unwrap_or_default()),
                ]);
                (table([owner, "Result", "Reason"], rows, "There are no stored patterns. Enter a draft pattern."))
            }
            Some(Err(error)) => { p.field-error role="alert" { bdi { (words::capital(&error.why)) } } }
            None => {}
        }
    };
    let event = event.unwrap_or(example);
    let command = match function {
        Some(_) => view.scoped_command(&["functions", "test-filter", name, event]),
        None => view.scoped_command(&["rules", "test", event, "--bus", name]),
    };
    Page::new(title, section, command, body)
}
