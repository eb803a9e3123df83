//! The list of delivery streams, and a delivery stream's backlog and destination errors.

use levada_admin_model::firehose::{DeliveryStreamDetails, DeliveryStreamList};
use levada_admin_model::topology::Kind;
use maud::html;
use serde_json::json;

use super::components::{age, count_or_unknown, tile};
use super::topics::next_page_link;
use crate::chart;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, empty, token};
use crate::request::Parameters;
use crate::view::View;
use crate::words;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let streams = view
        .fetch::<DeliveryStreamList>("firehose/list", json!({ "after": view.query.get("after") }))
        .await?;
    let body = html! {
        h1 { "Delivery streams" }
        @if streams.streams.is_empty() {
            (empty("There are no delivery streams in this account and region.", &[view.scoped_command(&["firehose", "--help"])]))
        } @else {
            div.table { table {
                thead { tr { th { "Delivery stream" } th { "Destination" } th.number { "Pending records" } th.number { "Oldest record" } th { "State" } } }
                tbody { @for stream in &streams.streams {
                    @let name = &stream.name;
                    tr data-row {
                        td.name { a href=(view.link(&["delivery", name], &[])) { (name) } }
                        td data-label="Destination" { bdi { (stream.destination) } }
                        td.number data-label="Pending records" { (count_or_unknown(stream.waiting)) }
                        td.number data-label="Oldest record" { (age(stream.oldest_age_ms)) }
                        td data-label="State" { @if stream.last_error.is_some() { span.refused { "failing" } } @else { "active" } }
                    }
                } }
            } }
            (next_page_link(view, &["delivery"], streams.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Delivery streams".to_owned(),
        section: "delivery",
        commands: vec![view.scoped_command(&["firehose", "list"])],
        is_live: true,
        body,
    })
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let details = view
        .or_cached(
            name,
            view.fetch::<DeliveryStreamDetails>("firehose/show", json!({ "name": name })),
        )
        .await?;
    let (stream, failed) = (&details.stream, &details.error_output);
    let after = words::age(stream.buffer_interval_ms);
    let at = words::bytes(stream.buffer_bytes);
    let charts = chart::resource::section(view, Kind::DeliveryStream, name).await;
    let body = html! {
        nav.breadcrumbs aria-label="Breadcrumbs" { a href=(view.link(&["delivery"], &[])) { "Delivery streams" } }
        div.head {
            h1 { (name) " " small { "delivers to " bdi { (stream.destination) } } }
            (super::trace::list_button(view, &crate::resources::DELIVERY_STREAM.arn(view, name)))
        }
        @if let Some(error) = &stream.last_error {
            div.reason {
                p.soft { "Delivery failed " (words::age(view.now_ms.saturating_sub(error.at_ms))) " ago:" }
                p.what { bdi { (error.message) } }
                p.soft { "Pending records are retained, and delivery is retried." }
            }
        }
        dl.tiles {
            (tile("Pending records", &count_or_unknown(stream.waiting), &html! { "not yet delivered" }))
            (tile("Oldest record", &age(stream.oldest_age_ms), &html! { "buffer flushes after " (after) " or at " (at) }))
            @if let Some(upload) = &stream.upload {
                (tile("Uploading", &html! { (words::bytes(upload.bytes)) }, &html! { "for " (age(Some(upload.age_ms))) }))
            }
        }
        (charts)
        dl.facts {
            @if let Some(source) = &stream.source { dt { "Source" } dd { bdi { (source) } } }
            @if let Some(upload) = &stream.upload { dt { "Current upload" } dd { bdi { (upload.object) } } }
            dt { "Error output location" } dd { bdi { (failed.bucket) "/" (failed.prefix) } }
        }
        @if view.may_change {
            form.actions method="post" { (token(view)) button name="do" value="flush" { "Flush now" } span.soft { "Delivers pending records immediately, ignoring the buffering hints." } }
        } @else { (copyable_command(&view.scoped_command(&["firehose", "flush", name]))) }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "delivery",
        commands: vec![view.scoped_command(&["firehose", "show", name])],
        is_live: true,
        body,
    })
}

pub(crate) async fn change(
    view: &View<'_>,
    name: &str,
    form: &Parameters,
) -> Result<String, PageError> {
    if form.get("do") == Some("flush") {
        view.fetch::<DeliveryStreamDetails>("firehose/flush", json!({ "name": name }))
            .await?;
    }
    Ok(view.link(&["delivery", name], &[]))
}
