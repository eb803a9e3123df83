//! The Subscriptions tab of a topic. It uses the SNS API, because the admin API does not expose subscription ARNs.

use maud::html;
use serde::Deserialize;

use super::header;
use crate::api::SNS;
use crate::documents::PageError;
use crate::layout::Page;
use crate::resources::{TOPIC, sns};
use crate::view::View;
use crate::widgets::{arn_link, item_action, pagination, table, text};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Subscriptions {
    subscriptions: Vec<Subscription>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Subscription {
    /// An ARN, `PendingConfirmation` or `Deleted`.
    subscription_arn: String,
    protocol: String,
    endpoint: String,
}

pub(crate) async fn page(view: &View<'_>, topic: &str) -> Result<Page, PageError> {
    let params = sns::topic(view, topic).optional("NextToken", view.query.get("after"));
    let list: Subscriptions = SNS.call(view, "ListSubscriptionsByTopic", params).await?;
    let path = ["topics", topic];
    let rows = list.subscriptions.iter().map(|subscription| {
        let (status, actions) = match subscription.subscription_arn.rsplit_once(':') {
            Some((_, id)) => (
                html! { span.badge.good title=(subscription.subscription_arn) { "confirmed" } },
                html! { (item_action(view, &path, "edit-subscription", id, "Edit")) (item_action(view, &path, "unsubscribe", id, "Delete")) },
            ),
            None => (html! { span.badge { "pending confirmation" } }, item_action(view, &path, "confirm", "", "Confirm")),
        };
        [arn_link(view, &subscription.endpoint), text(&subscription.protocol), status, actions]
    });
    let body = html! {
        (header::resource(view, "topics", topic, &html! { "topic" }))
        (table(["Endpoint", "Protocol", "Status", ""], rows, "This topic has no subscriptions."))
        (pagination(view, &["topics", topic, "subscriptions"], &[], list.next_token.as_deref()))
    };
    let command = view.aws(&[
        "sns",
        "list-subscriptions-by-topic",
        "--topic-arn",
        &TOPIC.arn(view, topic),
    ]);
    Ok(Page::new(topic, "topics", command, body))
}
