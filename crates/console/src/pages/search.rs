//! Everything whose name has something in it: queues, topics, streams, delivery streams and functions.

use levada_admin_model::alarms::AlarmList;
use levada_admin_model::firehose::DeliveryStreamList;
use levada_admin_model::functions::FunctionList;
use levada_admin_model::streams::StreamList;
use levada_admin_model::topics::TopicList;
use maud::{Markup, html};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::queues::has;
use crate::documents::Refusal;
use crate::inventory::Inventories;
use crate::layout::{Page, empty};
use crate::view::View;

/// Things of one kind that are shown.
const SHOWN_MAX: usize = 50;
/// Pages of a list that are looked through.
const PAGES_MAX: usize = 10;

pub(crate) async fn page(view: &View<'_>, inventories: &Inventories) -> Result<Page, Refusal> {
    let wanted = view.query.get("q").unwrap_or_default().trim();
    let queues = async {
        let inventory = inventories.of(view).await?;
        let found = inventory
            .lines
            .iter()
            .filter(|line| has(&line.name, wanted));
        Ok::<_, Refusal>(found.map(|line| line.name.clone()).collect::<Vec<_>>())
    };
    let (queues, topics, streams, delivery, functions, alarms) = futures::join!(
        queues,
        names(view, "topics/list", wanted, |page: TopicList| (
            page.topics.into_iter().map(|t| t.name),
            page.after
        )),
        names(view, "streams/list", wanted, |page: StreamList| (
            page.streams.into_iter().map(|s| s.name),
            page.after
        )),
        names(view, "firehose/list", wanted, |page: DeliveryStreamList| (
            page.streams.into_iter().map(|s| s.name),
            page.after
        )),
        names(view, "functions/list", wanted, |page: FunctionList| (
            page.functions.into_iter().map(|f| f.name),
            page.after
        )),
        names(view, "alarms/list", wanted, |page: AlarmList| (
            page.alarms.into_iter().map(|a| a.name),
            page.after
        )),
    );
    let kinds = [
        ("Queues", "queues", queues),
        ("Topics", "topics", topics),
        ("Streams", "streams", streams),
        ("Delivery streams", "delivery", delivery),
        ("Functions", "functions", functions),
        ("Alarms", "alarms", alarms),
    ];
    let is_none = kinds
        .iter()
        .all(|(.., found)| found.as_ref().is_ok_and(Vec::is_empty));
    let body = html! {
        h1 { "Search results for “" bdi { (wanted) } "”" }
        @if is_none { (empty("No matching resources in this account and region.", &[])) }
        @for (title, section, found) in &kinds { (kind(view, title, section, found)) }
    };
    Ok(Page {
        title: format!("Search for {wanted}"),
        section: "search",
        commands: vec![
            view.command_of(&["queues", "list"]),
            view.command_of(&["topics", "list"]),
        ],
        is_live: false,
        body,
    })
}

fn kind(
    view: &View<'_>,
    title: &str,
    section: &str,
    found: &Result<Vec<String>, Refusal>,
) -> Markup {
    html! {
        @match found {
            Err(refusal) => { (super::parts::refused(title, refusal)) }
            Ok(found) if found.is_empty() => {}
            Ok(found) => {
                h2 { (title) " " small { (found.len()) } }
                ul.found { @for name in found.iter().take(SHOWN_MAX) { li data-row { a href=(view.link(&[section, name], &[])) { (name) } } } }
                @if found.len() > SHOWN_MAX { p.soft { "and " (found.len() - SHOWN_MAX) " more" } }
            }
        }
    }
}

/// The matching names in a list. `split` returns a page's names and its cursor.
async fn names<T: DeserializeOwned, I: Iterator<Item = String>>(
    view: &View<'_>,
    list_of: &str,
    wanted: &str,
    split: fn(T) -> (I, Option<String>),
) -> Result<Vec<String>, Refusal> {
    let mut found = Vec::new();
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let page = view.ask(list_of, json!({ "after": after })).await?;
        let (names, next) = split(page);
        found.extend(names.filter(|name| has(name, wanted)));
        after = next;
        if after.is_none() {
            break;
        }
    }
    Ok(found)
}
