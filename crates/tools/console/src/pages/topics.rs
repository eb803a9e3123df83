//! The list of topics, and a topic's subscriptions, delivery errors and filter test.

use levada_admin_model::topics::{Failing, FilterTest, Subscription, TopicDetails, TopicList};
use levada_admin_model::topology::Kind;
use maud::{Html, html};
use serde_json::{Value, json};

use super::components::{age, count_or_unknown, section_error};
use super::header;
use crate::documents::PageError;
use crate::layout::{Page, empty, scope_inputs};
use crate::view::View;
use crate::{chart, words};

/// Maximum characters of an endpoint's response.
const RESPONSE_CHARS_MAX: usize = 2_000;

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let pending =
        view.fetch::<TopicList>("topics/list", json!({ "after": view.query.get("after") }));
    let (topics, failing) =
        futures::join!(pending, view.fetch::<Failing>("topics/failing", json!({})));
    let topics = topics?;
    let fails = |name: &str| {
        let failing = failing.as_ref().ok();
        failing.map_or(0, |failing| {
            failing
                .subscriptions
                .iter()
                .filter(|one| one.topic.as_deref() == Some(name))
                .count()
        })
    };
    let mut found: Vec<_> = topics
        .topics
        .iter()
        .map(|topic| (fails(&topic.name), &topic.name, topic))
        .collect();
    found.sort_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));
    let body = html! {
        (header::list(view, "topics", "Topics", "Create topic"))
        @if let Err(error) = &failing { (section_error("Subscription delivery status", error)) }
        @if found.is_empty() {
            (empty("There are no topics in this account and region.", &[view.aws(&["sns", "create-topic", "--name", "news"])]))
        } @else {
            div.table { table {
                thead { tr { th { "Topic" } th.number { "Failing subscriptions" } th.number { "Subscriptions" } th.number { "Pending confirmation" } } }
                tbody { @for (failing, name, topic) in &found {
                    tr data-row {
                        td.name { a href=(view.link(&["topics", name], &[])) { (name) } @if topic.fifo { " " span.badge { "FIFO" } } }
                        td.number data-label="Failing subscriptions" { span class=[(*failing > 0).then_some("dead")] { (failing) } }
                        td.number data-label="Subscriptions" { (count_or_unknown(Some(topic.confirmed))) }
                        td.number data-label="Pending confirmation" { (count_or_unknown(Some(topic.pending))) }
                    }
                } }
            } }
            (next_page_link(view, &["topics"], topics.after.as_deref()))
        }
    };
    Ok(Page {
        title: "Topics".to_owned(),
        section: "topics",
        commands: vec![view.scoped_command(&["topics", "list"])],
        is_live: true,
        body,
    })
}

/// The link to the next page of a list that is sorted by name.
pub(crate) fn next_page_link(view: &View<'_>, path: &[&str], after: Option<&str>) -> Html {
    html! {
        @if let Some(after) = after {
            nav.pager aria-label="Pagination" { a rel="next" href=(view.link(path, &[("after", after)])) { "Next →" } }
        }
    }
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let question = json!({ "name": name, "after": view.query.get("after") });
    let topic = view
        .or_cached(name, view.fetch::<TopicDetails>("topics/show", question))
        .await?;
    let sample = view.query.get("message").is_some() || view.query.get("attributes").is_some();
    let tried = if sample {
        Some(test_filters(view, name).await)
    } else {
        None
    };
    let mut found: Vec<&Subscription> = topic.subscriptions.iter().collect();
    found.sort_by_key(|one| {
        (
            !one.is_failing(),
            one.confirmed,
            std::cmp::Reverse(one.backlog),
        )
    });
    let count = topic.topic.confirmed;
    let charts = chart::resource::section(view, Kind::Topic, name).await;
    let body = html! {
        (header::resource(view, "topics", name, &html! { @if topic.topic.fifo { "FIFO topic" } @else { "topic" } " with " (words::of(count, "subscription", "subscriptions")) }))
        @if topic.topic.pending > 0 {
            p.stale {
                "A subscription receives messages only after it is confirmed. If no mail server is configured, "
                a href=(view.link(&["outbox"], &[])) { "open the outbox" } " to read the confirmation email. You can also "
                a href=(view.link(&["topics", name], &[("do", "confirm")])) { "enter a confirmation link" } "."
            }
        }
        @if found.is_empty() { (empty("This topic has no subscriptions, so published messages are not delivered.", &[])) }
        @for subscription in found { (render_subscription(view, subscription, tried.as_ref().and_then(|tried| tried.as_ref().ok()))) }
        (next_page_link(view, &["topics", name], topic.after.as_deref()))
        (charts)
        (sample_form(view, name, tried.as_ref()))
    };
    Ok(Page {
        title: name.to_owned(),
        section: "topics",
        commands: vec![view.scoped_command(&["topics", "show", name])],
        is_live: !sample,
        body,
    })
}

fn render_subscription(
    view: &View<'_>,
    subscription: &Subscription,
    tried: Option<&FilterTest>,
) -> Html {
    let is_failing = subscription.is_failing();
    let endpoint = &subscription.endpoint;
    let queue =
        (subscription.protocol == "sqs").then(|| endpoint.rsplit(':').next().unwrap_or_default());
    let passes = tried.and_then(|tried| {
        let number = &subscription.number;
        tried.subscriptions.iter().find(|one| one.number == *number)
    });
    html! {
        section.subscription.problem[is_failing] {
            h2 {
                (subscription.protocol) " "
                @match queue {
                    Some(queue) => a href=(view.link(&["queues", queue], &[])) { (queue) },
                    None => bdi { (endpoint) },
                }
                @if !subscription.confirmed { " " span.badge { "pending confirmation" } }
                @if is_failing { " " span.badge.refused { "failing" } }
                @if let Some(passes) = passes {
                    @if passes.passes { " " span.badge.good { "matches the test message" } } @else { " " span.badge { "does not match the test message" } }
                    @if let Some(reason) = &passes.reason { " " bdi.soft { (reason) } }
                }
            }
            @if subscription.is_pushed {
                p { @if subscription.backlog == Some(0) { "No pending messages" } @else { (count_or_unknown(subscription.backlog)) " pending" } @if let Some(ms) = subscription.oldest_age_ms { ", oldest " (age(Some(ms))) } }
            }
            @if let Some(error) = &subscription.last_error {
                @let ago = words::age(view.now_ms.saturating_sub(error.at_ms));
                p.soft {
                    @if is_failing { "Last error" } @else { "Delivery has recovered. Last error" }
                    ", " (ago) " ago"
                    @if let Some(status) = error.status { ", with HTTP status " b { (status) } }
                    ":"
                }
                pre dir="auto" tabindex="0" aria-label="Last error" { (words::cut(&error.detail, RESPONSE_CHARS_MAX)) }
            }
            @if let Some(filter) = subscription.filter.as_deref() {
                details id=(format!("filter-{}", subscription.number)) { summary { "Filter policy" } (crate::widgets::document(filter)) }
            }
        }
    }
}

/// Tests which subscriptions would receive the sample message in the URL.
async fn test_filters(view: &View<'_>, name: &str) -> Result<FilterTest, PageError> {
    let attributes = view.query.get("attributes").unwrap_or("{}");
    let attributes: Value = serde_json::from_str(attributes).map_err(|error| PageError {
        status: 400,
        why: format!(
            "the message attributes must be a JSON object such as {{\"kind\": \"order\"}}: {error}"
        ),
    })?;
    let question = json!({
        "name": name,
        "record": view.query.get("message").unwrap_or_default(),
        "attributes": attributes,
        "policy": view.query.get("policy"),
        "policy_scope": view.query.get("scope"),
    });
    view.fetch("topics/try", question).await
}

fn sample_form(view: &View<'_>, name: &str, tried: Option<&Result<FilterTest, PageError>>) -> Html {
    let said = |member: &str| view.query.get(member).unwrap_or_default().to_owned();
    let is_body = view.query.get("scope") == Some("MessageBody");
    html! {
        section aria-labelledby="sample" {
            h2 id="sample" { "Test filter policies " small { "the test message is not published" } }
            @match tried {
                Some(Err(error)) => { p.refused role="alert" { (error.why) } }
                Some(Ok(tried)) => {
                    @let getting = tried.subscriptions.iter().filter(|one| one.passes).count();
                    p.done role="status" {
                        "Of " (words::of(tried.subscriptions.len() as u64, "subscription", "subscriptions")) ", " (getting) " would receive the message. Each result is shown above."
                        @match tried.passes {
                            Some(true) => " The draft policy matches the message.",
                            Some(false) => " The draft policy does not match the message.",
                            None => "",
                        }
                        @if let Some(reason) = &tried.reason { " " bdi { (reason) } }
                    }
                }
                None => {}
            }
            form action=(view.link(&["topics", name], &[])) {
                (scope_inputs(view))
                p { label for="attributes" { "Message attributes (JSON object)" } textarea id="attributes" name="attributes" rows="2" placeholder="{\"kind\": \"order\", \"price\": 12}" spellcheck="false" { (said("attributes")) } }
                p { label for="message" { "Message" } textarea id="message" name="message" rows="3" spellcheck="false" { (said("message")) } }
                details id="policy" open[!said("policy").is_empty()] {
                    summary { "Test a draft filter policy" }
                    p { label for="own-policy" { "Filter policy" } textarea id="own-policy" name="policy" rows="3" placeholder="{\"kind\": [\"order\"]}" spellcheck="false" { (said("policy")) } }
                    p { label for="scope" { "Filter policy scope " } select id="scope" name="scope" { option value="" { "Message attributes" } option value="MessageBody" selected[is_body] { "Message body (JSON)" } } }
                }
                button { "Test" }
            }
        }
    }
}
