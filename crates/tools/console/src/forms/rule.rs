//! Creates, edits and deletes rules and their targets, and sends events.

use maud::html;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{Attributes, EVENTS};
use crate::documents::PageError;
use crate::form::{Field, Form, FormResult, Outcome};
use crate::navigation::qualifiers;
use crate::notice::Notice;
use crate::pages::trace;
use crate::resources::rule::{self, bus};
use crate::resources::sqs::DEAD_LETTER_QUEUE;
use crate::resources::{QUEUE, RESOURCE_TYPES, unique_id, values};
use crate::view::View;

const SETTINGS: [Field; 4] = [
    Field::json("EventPattern", "Event pattern")
        .keywords(&["EventPattern or ScheduleExpression"])
        .hint(r#"For example, {"source": ["shop"]}. A rule needs an event pattern or a schedule."#),
    Field::text("ScheduleExpression", "Schedule")
        .hint("For example, rate(5 minutes) or cron(0 8 * * ? *), in UTC."),
    Field::text("Description", "Description"),
    Field::select(
        "State",
        "State",
        &[("ENABLED", "Enabled"), ("DISABLED", "Disabled")],
    ),
];
const TARGET_TYPE: Field = Field::select(
    "target-type",
    "Target type",
    &[
        ("sqs", "Queue"),
        ("sns", "Topic"),
        ("lambda", "Function"),
        ("kinesis", "Stream"),
        ("firehose", "Delivery stream"),
        ("logs", "Log group"),
    ],
);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct BatchResponse {
    #[serde(alias = "FailedEntries")]
    entries: Vec<Entry>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    event_id: String,
    error_code: Option<String>,
    error_message: Option<String>,
}

/// Calls a batch action with one entry. These actions report a failed entry in a successful response.
async fn call_batch(view: &View<'_>, action: &str, input: Value) -> Result<Entry, PageError> {
    let mut response: BatchResponse = EVENTS.call(view, action, input).await?;
    let mut entry = response.entries.pop().unwrap_or_default();
    let Some(code) = entry.error_code.take() else {
        return Ok(entry);
    };
    let status = match code.as_str() {
        "AccessDeniedException" => 403,
        "InternalException" | "InternalFailure" => 500,
        _ => 400,
    };
    Err(PageError {
        status,
        why: entry.error_message.unwrap_or(code),
    })
}

async fn stored(view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
    let rule = rule::describe(view, name).await?;
    Ok(values([
        ("EventPattern", rule.event_pattern.unwrap_or_default()),
        (
            "ScheduleExpression",
            rule.schedule_expression.unwrap_or_default(),
        ),
        ("Description", rule.description.unwrap_or_default()),
        ("RoleArn", rule.role_arn.unwrap_or_default()),
        ("State", rule.state),
    ]))
}

async fn put_rule(view: &View<'_>, name: &str, mut members: Attributes) -> Result<(), PageError> {
    members.retain(|_, value| !value.is_empty());
    members.extend(values([
        ("Name", name.to_owned()),
        ("EventBusName", bus(view).to_owned()),
    ]));
    EVENTS.run(view, "PutRule", json!(members)).await
}

fn show(form: &Form<'_>, name: &str, notice: Notice) -> FormResult {
    form.redirect_with(&["rules", name], &qualifiers(form.view), notice)
}

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    let view = form.view;
    form.title("Create rule", &format!("The rule sends matching events from the {} bus to its targets. You add targets in the next step.", bus(view)));
    let name = form.text(Field::text("name", "Name").primary());
    let members = form.attributes(&SETTINGS);
    form.submit()?;
    // PutRule would overwrite an existing rule.
    if crate::api::if_exists(rule::describe(view, &name).await)?.is_some() {
        return Err(form.reject("name", "A rule with this name already exists."));
    }
    put_rule(view, &name, members).await?;
    show(form, &name, Notice::CREATED)
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.edit("Edit rule", stored(view, name)).await?;
    let modified = form.attributes(&SETTINGS);
    form.submit()?;
    // PutRule clears the members that a request omits.
    let mut members = stored(view, name).await?;
    members.extend(modified);
    put_rule(view, name, members).await?;
    show(form, name, Notice::SAVED)
}

pub(super) async fn add_target(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.title("Add target", "");
    let service = form.text(TARGET_TYPE);
    let target = form.text(Field::text("target", "Target name or ARN").primary());
    form.advanced();
    let input = form.optional(
        Field::json("Input", "Constant input")
            .keywords(&["input for target"])
            .hint("The target receives this JSON document instead of the event."),
    );
    let group = form.optional(
        Field::text("SqsParameters", "Message group ID")
            .when(TARGET_TYPE.name, &["sqs"])
            .hint("Required for a FIFO queue."),
    );
    let role = form.optional(Field::text("RoleArn", "Role ARN"));
    let dead_letter_queue = form.optional(DEAD_LETTER_QUEUE);
    form.submit()?;
    let resource_type = RESOURCE_TYPES
        .into_iter()
        .find(|kind| kind.service == service);
    let target = json!({
        "Id": unique_id(),
        "Arn": resource_type.map(|kind| kind.arn(view, &target)),
        "Input": input,
        "RoleArn": role,
        "SqsParameters": group.map(|group| json!({ "MessageGroupId": group })),
        "DeadLetterConfig": dead_letter_queue.map(|queue| json!({ "Arn": QUEUE.arn(view, &queue) })),
    });
    call_batch(
        view,
        "PutTargets",
        json!({ "Rule": name, "EventBusName": bus(view), "Targets": [target] }),
    )
    .await?;
    show(form, name, Notice::SAVED)
}

pub(super) async fn remove_target(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    let id = view.item()?;
    form.destructive(
        "Remove target",
        &format!("The target {id} will no longer receive events from {name}."),
    );
    form.submit()?;
    call_batch(
        view,
        "RemoveTargets",
        json!({ "Rule": name, "EventBusName": bus(view), "Ids": [id] }),
    )
    .await?;
    show(form, name, Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.destructive(
        "Delete rule",
        &format!("This permanently deletes {name}. Remove the rule's targets first."),
    );
    form.confirm_name(name);
    form.submit()?;
    EVENTS
        .run(
            view,
            "DeleteRule",
            json!({ "Name": name, "EventBusName": bus(view) }),
        )
        .await?;
    form.redirect_with(&["rules"], &qualifiers(view), Notice::DELETED)
}

pub(super) async fn send_event(form: &mut Form<'_>) -> FormResult {
    let view = form.view;
    form.title(
        "Send event",
        &format!(
            "The event is matched against every enabled rule on the {} bus.",
            bus(view)
        ),
    );
    let source = form.text(
        Field::text("Source", "Source")
            .required()
            .hint("For example, shop."),
    );
    let detail_type = form.text(
        Field::text("DetailType", "Detail type")
            .required()
            .hint("For example, Order Placed."),
    );
    let detail = form.text(Field::json("Detail", "Detail").initial("{}").primary());
    form.submit()?;
    let entry = json!({ "EventBusName": bus(view), "Source": source, "DetailType": detail_type, "Detail": detail });
    let sent = call_batch(view, "PutEvents", json!({ "Entries": [entry] })).await?;
    Ok(Outcome::Repeatable(
        html! { p.done role="status" { "Event sent with ID " code { (sent.event_id) } ". " a href=(trace::link(view, &sent.event_id)) { "Trace the event" } } },
    ))
}
