//! The list of stream applications, and an application's state, errors and live results.

use levada_admin_model::applications::{Application, ApplicationDetails, ApplicationList};
use maud::html;
use serde_json::json;

use super::components::{age, count_or_unknown, tile};
use super::query_result;
use super::topics::next_page_link;
use crate::documents::PageError;
use crate::layout::{Page, empty};
use crate::view::View;
use crate::words;

/// Maximum output streams that a page charts.
const OUTPUTS_MAX: usize = 3;
/// Maximum recent operations that a page lists.
const OPERATIONS_MAX: usize = 8;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let after = view.query.get("after");
    let pending = view.fetch::<ApplicationList>("applications/list", json!({ "after": after }));
    let found = view.or_cached("applications", pending).await?;
    let body = html! {
        h1 { "Applications" }
        @if found.applications.is_empty() {
            (empty("There are no stream processing applications in this account and region.", &[view.aws(&["kinesisanalyticsv2", "create-application", "help"])]))
        } @else {
            @if !found.has_flink { p.stale { "Applications cannot run because no Flink cluster is configured. Set flink.rest (LEVADA_FLINK_REST)." } }
            div.table { table {
                thead { tr { th { "Application" } th { "State" } th.number { "Lag" } th.number { "Time in state" } th { "Last error" } } }
                tbody { @for one in &found.applications {
                    @let name = &one.name;
                    tr data-row {
                        td.name { a href=(view.link(&["applications", name], &[])) { (name) } }
                        td data-label="State" { (state(one)) }
                        td.number data-label="Lag" { (age(one.lag_ms)) }
                        td.number data-label="Time in state" { (since(view, one)) }
                        td data-label="Last error" { @if let Some(error) = &one.last_error { span.refused { (words::truncate_line(&error.message, 200)) } } }
                    }
                } }
            } }
            (next_page_link(view, &["applications"], found.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Applications".to_owned(),
        section: "applications",
        commands: vec![view.aws(&["kinesisanalyticsv2", "list-applications"])],
        is_live: true,
        body,
    })
}

fn state(one: &Application) -> String {
    one.status.to_lowercase().replace('_', " ")
}

fn since(view: &View<'_>, one: &Application) -> maud::Html {
    let since = one.since_ms;
    age(since.map(|since_ms| view.now_ms.saturating_sub(since_ms)))
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let pending = view.fetch::<ApplicationDetails>("applications/show", json!({ "name": name }));
    let found = view
        .or_cached(&format!("application {name}"), pending)
        .await?;
    let outputs = &found.outputs;
    let mut results = Vec::new();
    for stream in outputs.iter().take(OUTPUTS_MAX) {
        results.push(query_result::section(view, stream).await);
    }
    let snapshots = found.snapshots.len() as u64;
    let body = html! {
        h1 { (name) " " small { (found.application.code.as_deref().unwrap_or_default()) ", " (found.application.runtime) ", " (state(&found.application)) } }
        @if let Some(error) = &found.application.last_error {
            div.reason {
                p.soft { (words::age(view.now_ms.saturating_sub(error.at_ms))) " ago:" }
                p.what { bdi { (error.message) } }
            }
        }
        dl.tiles {
            (tile("State", &html! { (state(&found.application)) }, &html! { "for " (since(view, &found.application)) }))
            (tile("Lag", &age(found.application.lag_ms), &html! { "on input streams, reported by Flink" }))
            (tile("Snapshots", &count_or_unknown(Some(snapshots)), &html! { @if let Some(last) = found.snapshots.first() { "latest " (words::age(view.now_ms.saturating_sub(last.at_ms))) " ago" } }))
        }
        @for section in &results { (section) }
        section aria-labelledby="operations" {
            h2 id="operations" { "Recent operations" }
            div.table { table {
                thead { tr { th { "Operation" } th.number { "Age" } th { "Status" } } }
                tbody { @for operation in found.operations.iter().take(OPERATIONS_MAX) {
                    tr {
                        td.name { (operation.name) }
                        td.number data-label="Age" { (age(Some(view.now_ms.saturating_sub(operation.at_ms)))) }
                        td data-label="Status" {
                            @if let Some(error) = &operation.error { span.refused { (words::truncate_line(error, 300)) } }
                            @else if operation.is_finished { "succeeded" } @else { "in progress" }
                        }
                    }
                } }
            } }
        }
    };
    Ok(Page {
        title: name.to_owned(),
        section: "applications",
        commands: vec![view.aws(&[
            "kinesisanalyticsv2",
            "describe-application",
            "--application-name",
            name,
        ])],
        is_live: true,
        body,
    })
}
