//! DynamoDB tables: their keys, indexes, stream consumers and items.

use levada_admin_model::tables::{ItemPage, TableDetails, TableList, plain_json};
use maud::{Html, html};

use super::components::{count_or_unknown, tile};
use super::routes;
use crate::api::DYNAMODB;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, time};
use crate::view::View;
use crate::widgets::{document, filter, link, pagination, payload, section, table, text};
use crate::words;

const TABLES: &str = "tables";
const PAGE_ITEMS: usize = 25;
/// The characters of a key, and of an item's other attributes, in a row.
const PREVIEW_CHARS_MAX: usize = 200;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let list: TableList = routes::load_list(view, TABLES).await?;
    let rows = list.tables.iter().map(|table| {
        let (schema, usage) = (table.schema.as_ref(), &table.usage);
        let stream = schema.and_then(|schema| schema.stream_view_type.as_deref());
        [
            link(&view.link(&[TABLES, &table.name], &[]), &table.name),
            html! { @if let Some(schema) = schema { (text(&schema.key.label())) } @else { span.soft { "access denied" } } },
            html! { @if let Some(schema) = schema { (schema.indexes.len()) } },
            text(stream.unwrap_or_default()),
            html! { (usage.total) @if usage.total > 0 { " " (routes::badge(usage.state())) } },
        ]
    });
    let placeholder = "There are no tables in this account and region. Create one with aws dynamodb create-table.";
    let rows = table(
        ["Table", "Key", "Indexes", "Stream", "Consumers"],
        rows,
        routes::placeholder(view, placeholder),
    );
    let title = (TABLES, "Tables");
    Ok(routes::list_page(view, title, &rows, list.after.as_deref()))
}

fn heading(view: &View<'_>, table: &TableDetails, is_items: bool) -> Html {
    let name = table.name.as_str();
    html! {
        (routes::heading(view, [TABLES, name], &html! { "table" }, &table.usage))
        nav.page-tabs aria-label="Tabs" {
            a href=(view.link(&[TABLES, name], &[])) aria-current=[(!is_items).then_some("page")] { "Overview" }
            a href=(view.link(&[TABLES, name, "items"], &[])) aria-current=[is_items.then_some("page")] { "Items" }
            a href=(super::trace::list_link(view, &table.arn)) { "Recent traces" }
            a href=(view.link(&["topology"], &[("focus", &table.arn)])) { "Connections" }
        }
    }
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let details: TableDetails = routes::load(view, TABLES, name).await?;
    let (schema, usage) = (&details.schema, &details.usage);
    let indexes = schema
        .indexes
        .iter()
        .map(|index| [&index.name, &index.key.label(), &index.projection].map(|value| text(value)));
    let indexes = table(
        ["Index", "Key", "Projection"],
        indexes,
        "This table has no indexes.",
    );
    let body = html! {
        (heading(view, &details, false))
        (routes::last_error(view, usage))
        dl.tiles {
            (tile("Items", &count_or_unknown(details.item_count), &html! { a href=(view.link(&[TABLES, name, "items"], &[])) { "Browse" } }))
            (tile("Size", &details.size_bytes.map_or_else(|| count_or_unknown(None), |bytes| html! { (words::bytes(bytes)) }), &html! { "held in memory" }))
            (routes::tiles("Consumers", usage))
        }
        dl.facts.card {
            @for (label, key) in ["Partition key", "Sort key"].into_iter().zip(schema.key.attributes()) {
                dt { (label) } dd { (text(&key.name)) " (" (key.data_type) ")" }
            }
            dt { "Stream" } dd { (schema.stream_view_type.as_deref().unwrap_or("Disabled")) }
            @if let Some(arn) = &details.stream_arn { dt { "Stream ARN" } dd { (copyable_command(arn)) } }
            dt { "ARN" } dd { (copyable_command(&details.arn)) }
            dt { "Deletion protection" } dd { @if details.has_deletion_protection { "Enabled" } @else { "Disabled" } }
            dt { "Created" } dd { (time(details.created_at_ms)) }
        }
        (routes::list(view, "Consumers", usage, "No pipe, function or Kinesis stream receives this table's changes, so there is nothing to pause."))
        (section("Indexes", &html! {}, Ok(indexes)))
    };
    let command = view.scoped_command(&[TABLES, "show", name]);
    Ok(Page::new(name, TABLES, command, body).live())
}

pub(crate) async fn items(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let details: TableDetails = routes::load(view, TABLES, name).await?;
    let (path, key) = ([TABLES, name, "items"], view.query.get("q"));
    let page = match details.read_request(key, view.query.get("after"), PAGE_ITEMS) {
        Ok((action, input)) => DYNAMODB.call::<ItemPage>(view, action, input).await,
        Err(error) => Err(PageError {
            status: 400,
            why: error.to_owned(),
        }),
    };
    let content = page.map(|page| {
        let next = page.cursor();
        html! {
            (item_table(&details, page))
            (pagination(view, &path, &[("q", key.unwrap_or_default())], next.as_deref()))
        }
    });
    let label = format!("Exact value of {}", details.schema.key.partition.name);
    let body = html! {
        (heading(view, &details, true))
        (filter(view, &path, &label, &html! {}))
        @match content {
            Ok(content) => { (content) }
            Err(failure) => { (super::components::section_error("Items", &failure)) }
        }
    };
    let mut command = vec![TABLES, "items", name];
    let option = key.map(|key| format!("--key={key}"));
    command.extend(option.as_deref());
    Ok(Page::new(name, TABLES, view.scoped_command(&command), body))
}

fn item_table(details: &TableDetails, page: ItemPage) -> Html {
    let key = &details.schema.key;
    let rows = page.items.into_iter().map(|mut item| {
        let whole = plain_json(&item);
        let values = Vec::from_iter(key.attributes().filter_map(|key| item.remove(&key.name)));
        [
            html! { @for (n, value) in values.iter().enumerate() {
                @if n > 0 { span.soft { " / " } }
                (text(&words::truncate_line(value.key_text(), PREVIEW_CHARS_MAX)))
            } },
            html! { details.item {
                summary.body { (payload::preview(&plain_json(&item), PREVIEW_CHARS_MAX)) }
                (document(&whole))
            } },
        ]
    });
    let names = Vec::from_iter(key.attributes().map(|key| key.name.as_str()));
    table([&names.join(" / "), "Attributes"], rows, "No items found.")
}
