//! Tables, settings lists and other building blocks of resource pages.

pub(crate) mod payload;

use levada_admin_model::endpoints::Remote;
use levada_admin_model::topology::{self, Node};
use maud::{Html, html};

use crate::api::Attributes;
use crate::documents::PageError;
use crate::form::{Field, Kind, decode_rows};
use crate::indent::indented;
use crate::layout::{Page, scope_inputs};
use crate::navigation::qualifiers;
use crate::resources::RESOURCE_TYPES;
use crate::topology::links;
use crate::view::View;
use crate::words;

/// The number of characters of a document that a page shows.
const DOCUMENT_CHARS_MAX: usize = 100_000;

impl Page {
    pub(crate) fn new(title: &str, section: &'static str, command: String, body: Html) -> Self {
        Self {
            title: title.to_owned(),
            section,
            commands: vec![command],
            is_live: false,
            body,
        }
    }

    /// Makes the page refresh itself.
    pub(crate) fn live(self) -> Self {
        Self {
            is_live: true,
            ..self
        }
    }
}

/// A table, or a placeholder if there are no rows. A column without a heading contains actions.
pub(crate) fn table<const N: usize>(
    headings: [&str; N],
    rows: impl Iterator<Item = [Html; N]>,
    placeholder: &str,
) -> Html {
    render_table(&headings, &rows.flatten().collect::<Vec<_>>(), placeholder)
}

fn render_table(headings: &[&str], cells: &[Html], placeholder: &str) -> Html {
    html! {
        @if cells.is_empty() { div.empty { p { (placeholder) } } } @else {
            div.table { table.list {
                thead { tr { @for heading in headings { th { @if heading.is_empty() { span.unseen { "Actions" } } @else { (heading) } } } } }
                tbody { @for row in cells.chunks(headings.len()) {
                    tr data-row { @for (n, (heading, cell)) in headings.iter().zip(row).enumerate() {
                        td.row-actions[heading.is_empty()] data-label=[(n > 0 && !heading.is_empty()).then_some(heading)] { (cell) }
                    } }
                } }
            } }
        }
    }
}

/// A section of a page. An error in its content does not fail the page.
pub(crate) fn section(heading: &str, actions: &Html, content: Result<Html, PageError>) -> Html {
    html! {
        section {
            div.head { h2 { (heading) } div.toolbar { (actions) } }
            @match content {
                Ok(content) => { (content) }
                Err(error) => { p.refused { "Failed to load this section: " (error.why) } }
            }
        }
    }
}

/// A user's text, or a dash if it is empty.
pub(crate) fn text(value: &str) -> Html {
    html! { @if value.is_empty() { span.soft { "–" } } @else { bdi { (value) } } }
}

pub(crate) fn link(url: &str, label: &str) -> Html {
    html! { a href=(url) { bdi { (label) } } }
}

/// A link to the resource's page, or the plain ARN if it has no page in this account and region.
pub(crate) fn arn_link(view: &View<'_>, arn: &str) -> Html {
    match RESOURCE_TYPES
        .into_iter()
        .find_map(|kind| Some((kind, kind.name(view, arn)?)))
    {
        Some((kind, name)) => {
            html! { a href=(view.link(&[kind.list, name], &[])) title=(arn) { bdi { (name) } } " " span.badge { (kind.service) } }
        }
        None if has_endpoint_page(view, arn) => {
            link(&links::resource(view, &Node::placeholder(arn)), arn)
        }
        None => text(arn),
    }
}

/// Whether an ARN names a resource at a remote, or a table or an API destination of the selected account.
fn has_endpoint_page(view: &View<'_>, arn: &str) -> bool {
    let kind = Node::placeholder(arn).kind;
    let is_own = arn.split(':').nth(4) == Some(&view.scope.account.to_string());
    Remote::name_in(arn).is_some()
        || (is_own && matches!(kind, topology::Kind::Table | topology::Kind::ApiDestination))
}

/// An ISO 8601 time in UTC, to the second.
pub(crate) fn timestamp(iso: &str) -> Html {
    html! { @if let Some(seconds) = iso.get(..19) { time datetime=(iso) { (seconds.replace('T', " ")) " UTC" } } }
}

/// Preformatted text. JSON is highlighted, and indented unless that would cut it short.
pub(crate) fn document(content: &str) -> Html {
    let json = Some(content)
        .filter(|content| content.len() <= DOCUMENT_CHARS_MAX)
        .and_then(indented)
        .filter(|json| json.len() <= DOCUMENT_CHARS_MAX);
    html! { pre dir="auto" tabindex="0" { (payload::verbatim(json.as_deref().unwrap_or(content), DOCUMENT_CHARS_MAX)) } }
}

fn form_url(view: &View<'_>, path: &[&str], action: &str, item: &str) -> String {
    let mut query = qualifiers(view);
    query.extend([
        ("prefix", view.query.get("prefix").unwrap_or_default()),
        ("do", action),
        ("item", item),
    ]);
    view.link(path, &query)
}

/// A button that opens a form.
pub(crate) fn button(view: &View<'_>, path: &[&str], action: &str, label: &str) -> Html {
    let is_primary = matches!(action, "create" | "publish" | "put" | "invoke" | "upload")
        || (action == "send" && path.len() > 1);
    html! { a.button.main[is_primary].harm[matches!(action, "delete" | "purge")] href=(form_url(view, path, action, "")) { (label) } }
}

/// A link that opens a form for one item of a resource.
pub(crate) fn item_action(
    view: &View<'_>,
    path: &[&str],
    action: &str,
    item: &str,
    label: &str,
) -> Html {
    html! { a href=(form_url(view, path, action, item)) { (label) } " " }
}

/// Links to the first and the next page of a list. `query` contains the list's filters.
pub(crate) fn pagination(
    view: &View<'_>,
    path: &[&str],
    query: &[(&str, &str)],
    next: Option<&str>,
) -> Html {
    let is_first = view.query.get("after").is_none();
    let url = |token: &str| {
        let mut query = query.to_vec();
        query.push(("after", token));
        view.link(path, &query)
    };
    html! {
        @if !is_first || next.is_some() {
            nav.pager aria-label="Pagination" {
                @if !is_first { a href=(url("")) { "← First page" } }
                @if let Some(next) = next { a rel="next" href=(url(next)) { "Next →" } }
            }
        }
    }
}

/// A form that filters a list by the query parameter `q` and by further controls.
pub(crate) fn filter(view: &View<'_>, path: &[&str], label: &str, controls: &Html) -> Html {
    html! {
        form.toolbar.filters action=(view.link(path, &[])) {
            (scope_inputs(view))
            input type="search" name="q" value=[view.query.get("q")] placeholder=(label) aria-label=(label) autocomplete="off" spellcheck="false";
            (controls)
            button { "Filter" }
        }
    }
}

/// The stored values of fields, as the entries of a description list.
pub(crate) fn settings(fields: &[Field], stored: &Attributes) -> Html {
    html! {
        @for field in fields {
            dt { (field.label) }
            dd { (setting(field, stored.get(field.name).map_or("", String::as_str))) }
        }
    }
}

fn setting(field: &Field, value: &str) -> Html {
    match (field.kind, value.parse::<u64>()) {
        _ if matches!(value, "" | "[]") => text(""),
        (Kind::Json, _) => document(value),
        (Kind::Checkbox, _) => text(if value == "true" {
            "Enabled"
        } else {
            "Disabled"
        }),
        (Kind::Select(options), _) => text(
            options
                .iter()
                .find(|option| option.0 == value)
                .map_or(value, |option| option.1),
        ),
        (Kind::Number { unit: "bytes", .. }, Ok(bytes)) => text(&words::bytes(bytes)),
        (Kind::Number { unit, .. }, Ok(number)) => html! {
            (words::of(number, unit.trim_end_matches('s'), unit))
            @if unit == "seconds" && number >= 120 { " " span.soft { "(" (words::age(number.saturating_mul(1_000))) ")" } }
        },
        (Kind::Rows { .. }, _) => {
            html! { @for row in decode_rows(value) { div { code { (row.name) "=" (text(&row.value)) } } } }
        }
        _ => text(value),
    }
}
