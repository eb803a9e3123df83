//! The consumers of a stream, with their lag.

use levada_admin_model::streams::{ConsumerKind, ConsumerLag, ConsumerList, Risk, StreamDetails};
use levada_admin_model::topology::{Kind, Node};
use maud::{Html, html};

use crate::documents::PageError;
use crate::pages::components::{age, section_error};
use crate::view::View;
use crate::{chart, topology, words};

const ERROR_CHARS_MAX: usize = 200;

pub(super) async fn section(
    view: &View<'_>,
    stream: &StreamDetails,
    list: Result<ConsumerList, PageError>,
) -> Html {
    let (list, error) = match list {
        Ok(list) => (list, None),
        Err(error) => (ConsumerList::default(), Some(error)),
    };
    let charts = chart::lag::charts(view, &stream.stream.name, &list.consumers).await;
    let is_empty =
        list.consumers.is_empty() && stream.consumers.is_empty() && stream.queues.is_empty();
    html! {
        section aria-labelledby="readers" {
            h2 id="readers" { "Consumers and lag" }
            @if let Some(error) = &error { (section_error("Consumer lag", error)) }
            @if !is_empty {
                div.table { table {
                    thead { tr { th { "Consumer" } th { "Type" } th.number { "Records behind" } th.number { "Lag" } th { "State" } } }
                    tbody {
                        @for consumer in &list.consumers { (row(view, stream, consumer)) }
                        @for consumer in &stream.consumers { (untracked(&consumer.name, "enhanced fan-out", if consumer.active { "registered" } else { "registering" })) }
                        @for queue in &stream.queues { (untracked(&queue.name, "stream queue", &queue.status.to_lowercase())) }
                    }
                } }
            } @else if error.is_none() && list.caveats().next().is_none() {
                p.soft { "This stream has no known consumers. Clients that only call GetRecords are not tracked." }
            }
            @for caveat in list.caveats() { p.soft { (caveat) } }
            (charts)
        }
    }
}

fn row(view: &View<'_>, stream: &StreamDetails, consumer: &ConsumerLag) -> Html {
    let lag = &consumer.lag;
    let value = |text: Option<String>| {
        html! { @match text {
            Some(text) => { @if lag.unknown_shards > 0 { "at least " } (text) }
            None => "unknown",
        } }
    };
    let age = lag.age_ms.map(|ms| match lag.records {
        Some(0) => "up to date".to_owned(),
        _ => words::age(ms),
    });
    let node = Node::placeholder(&consumer.arn);
    let link = (node.kind != Kind::External).then(|| topology::links::resource(view, &node));
    html! {
        tr data-row[link.is_some()] {
            td.name { @match &link { Some(link) => { a href=(link) { (consumer.name) } } None => { bdi { (consumer.name) } } } }
            td data-label="Type" { (consumer.kind.noun()) @if let Some(count) = consumer.workers { div.soft { (words::of(count, "worker", "workers")) } } }
            td.number data-label="Records behind" { (value(lag.records.map(words::count))) }
            td.number data-label="Lag" { (value(age)) }
            td data-label="State" { (state(stream, consumer)) }
        }
    }
}

fn state(stream: &StreamDetails, consumer: &ConsumerLag) -> Html {
    let lag = &consumer.lag;
    let retention_ms = stream.stream.retention_hours * 3_600_000;
    let remaining_ms = retention_ms.saturating_sub(lag.age_ms.unwrap_or(0));
    html! {
        @match &consumer.error {
            _ if !consumer.is_enabled => { div { "paused" } }
            Some(error) => { div.refused { (words::truncate_line(error, ERROR_CHARS_MAX)) } }
            None if lag.unknown_reason.is_some() => {}
            // The leases of a worker that has crashed still name it.
            None if consumer.kind == ConsumerKind::Kcl => { div { "all shards assigned" } }
            None => { div { "active" } }
        }
        @match consumer.risk {
            Some(Risk::Lost) => { div.dead { (words::of(lag.expired_records, "record", "records")) " expired unprocessed" } }
            Some(_) => { div.dead { "loses records in " (words::age(remaining_ms)) } }
            None => {}
        }
        @if let Some(reason) = &lag.unknown_reason { div.soft { (reason) } }
    }
}

/// A consumer whose position the cluster does not know.
fn untracked(name: &str, kind: &str, state: &str) -> Html {
    html! {
        tr {
            td.name { (name) }
            td data-label="Type" { (kind) }
            td.number data-label="Records behind" { (age(None)) }
            td.number data-label="Lag" { span.soft { "not measured" } }
            td data-label="State" { (state) }
        }
    }
}
