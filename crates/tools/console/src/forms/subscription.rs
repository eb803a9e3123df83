//! Creates, confirms, edits and deletes subscriptions.

use serde_json::json;

use crate::api::{Attributes, Params, SNS};
use crate::documents::PageError;
use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;
use crate::request::Parameters;
use crate::resources::sqs::{self, DEAD_LETTER_QUEUE};
use crate::resources::{DELIVERY_STREAM, FUNCTION, QUEUE, ResourceType, TOPIC, sns};
use crate::view::View;

const PROTOCOL: Field = Field::select(
    "protocol",
    "Protocol",
    &[
        ("sqs", "SQS"),
        ("email", "Email"),
        ("email-json", "Email (JSON)"),
        ("https", "HTTPS"),
        ("http", "HTTP"),
        ("lambda", "Lambda"),
        ("firehose", "Firehose"),
        ("sms", "SMS"),
        ("application", "Mobile push"),
    ],
);
/// The endpoint field of each protocol, and the type of resource that the field names.
const ENDPOINTS: [(Field, Option<ResourceType>); 7] = [
    (endpoint("queue", "Queue", &["sqs"]).hint("A name or ARN."), Some(QUEUE)),
    (endpoint("email", "Email address", &["email", "email-json"]).hint("The recipient must confirm the subscription. If no mail server is configured, email is stored in the outbox."), None),
    (endpoint("url", "URL", &["http", "https"]).hint("The endpoint must confirm the subscription."), None),
    (endpoint("function", "Function", &["lambda"]).hint("A name or ARN."), Some(FUNCTION)),
    (endpoint("stream", "Delivery stream", &["firehose"]).hint("A name or ARN."), Some(DELIVERY_STREAM)),
    (endpoint("phone", "Phone number", &["sms"]).hint("Include the country code, as in +12025550123."), None),
    (endpoint("device", "Platform endpoint ARN", &["application"]), None),
];
const ROLE: Field = Field::text("SubscriptionRoleArn", "Subscription role ARN")
    .required()
    .when(PROTOCOL.name, &["firehose"]);
const RAW: Field = Field::checkbox("RawMessageDelivery", "Raw message delivery")
    .hint("Delivers the message body without the JSON envelope.");
const FILTER: Field = Field::json("FilterPolicy", "Filter policy")
    .hint(r#"Delivers only matching messages, for example {"state": ["placed"]}."#);
const SCOPE: Field = Field::select(
    "FilterPolicyScope",
    "Filter policy scope",
    &[
        ("MessageAttributes", "Message attributes"),
        ("MessageBody", "Message body"),
    ],
);

const fn endpoint(
    name: &'static str,
    label: &'static str,
    protocols: &'static [&'static str],
) -> Field {
    Field::text(name, label)
        .primary()
        .keywords(&["endpoint", "endpoint must match"])
        .when(PROTOCOL.name, protocols)
}

fn settings(form: &mut Form<'_>, raw: Field) -> Attributes {
    let mut attributes = form.attributes(&[raw, FILTER, SCOPE]);
    form.advanced();
    let target = form.optional(DEAD_LETTER_QUEUE);
    if form.is_modified(DEAD_LETTER_QUEUE.name) {
        let policy = target.map(|target| {
            json!({ "deadLetterTargetArn": QUEUE.arn(form.view, &target) }).to_string()
        });
        attributes.insert("RedrivePolicy".to_owned(), policy.unwrap_or_default());
    }
    attributes.extend(form.attributes(&[sns::DELIVERY_POLICY]));
    attributes
}

pub(super) async fn create(form: &mut Form<'_>, topic: &str) -> FormResult {
    let view = form.view;
    form.title("Create subscription", "");
    let protocol = form.text(PROTOCOL);
    let mut endpoint = String::new();
    for (field, resource_type) in ENDPOINTS {
        if let Some(value) = form.optional(field) {
            endpoint = resource_type
                .map(|kind| kind.arn(view, &value))
                .unwrap_or(value);
        }
        if field.name == "queue" {
            form.suggest(sqs::suggestions(view).await);
        }
    }
    let mut attributes = form.attributes(&[ROLE]);
    attributes.extend(settings(
        form,
        RAW.when(PROTOCOL.name, &["sqs", "http", "https", "firehose"]),
    ));
    form.submit()?;
    // Subscribe accepts a queue that does not exist, so a typo would go unnoticed.
    if let Some(queue) = QUEUE.name(view, &endpoint).filter(|_| protocol == "sqs")
        && sqs::attributes(view, queue)
            .await
            .is_err_and(|error| error.status == 404)
    {
        return Err(form.reject("queue", "This queue does not exist."));
    }
    let params = sns::topic(view, topic)
        .with("Protocol", &protocol)
        .with("Endpoint", &endpoint);
    SNS.run(view, "Subscribe", params.attributes(&attributes))
        .await?;
    form.redirect(&["topics", topic], Notice::SUBSCRIBED)
}

pub(super) async fn confirm(form: &mut Form<'_>, topic: &str) -> FormResult {
    form.title("Confirm subscription", "");
    let link = form.text(
        Field::text("link", "Confirmation link or token")
            .primary()
            .hint("Copy it from the confirmation message that the endpoint received."),
    );
    form.submit()?;
    let query = Parameters::parse(link.split_once('?').unwrap_or_default().1.as_bytes());
    let params = sns::topic(form.view, topic).with("Token", query.get("Token").unwrap_or(&link));
    SNS.run(form.view, "ConfirmSubscription", params).await?;
    form.redirect(&["topics", topic], Notice::CONFIRMED)
}

fn selected(view: &View<'_>, topic: &str) -> Result<Params, PageError> {
    Ok(Params::of(
        "SubscriptionArn",
        &format!("{}:{}", TOPIC.arn(view, topic), view.item()?),
    ))
}

pub(super) async fn edit(form: &mut Form<'_>, topic: &str) -> FormResult {
    let view = form.view;
    let subscription = selected(view, topic)?;
    form.edit(
        "Edit subscription",
        sns::subscription_attributes(view, subscription.clone()),
    )
    .await?;
    let mut attributes: Vec<_> = settings(form, RAW).into_iter().collect();
    form.submit()?;
    // A nested filter policy is valid only after the scope has changed to the message body.
    attributes.sort_by_key(|(name, value)| name != SCOPE.name || value != "MessageBody");
    for (attribute, value) in attributes {
        let params = subscription
            .clone()
            .with("AttributeName", &attribute)
            .with("AttributeValue", &value);
        SNS.run(view, "SetSubscriptionAttributes", params).await?;
        form.mark_saved(&attribute);
    }
    form.redirect(&["topics", topic, "subscriptions"], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, topic: &str) -> FormResult {
    let subscription = selected(form.view, topic)?;
    let attributes = sns::subscription_attributes(form.view, subscription.clone())
        .await
        .unwrap_or_default();
    let endpoint = attributes
        .get("Endpoint")
        .map_or("The endpoint", String::as_str);
    form.destructive(
        "Delete subscription",
        &format!("{endpoint} will no longer receive messages from {topic}."),
    );
    form.submit()?;
    SNS.run(form.view, "Unsubscribe", subscription).await?;
    form.redirect(&["topics", topic, "subscriptions"], Notice::DELETED)
}
