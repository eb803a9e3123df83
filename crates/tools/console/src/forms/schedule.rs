//! Creates, disables, enables and deletes schedules.

use http::Method;
use levada_admin_model::schedules::{NewSchedule, update_state_request};
use serde_json::Value;

use crate::api::rest;
use crate::form::{Field, Form, FormResult, Kind};
use crate::navigation::qualifiers;
use crate::notice::Notice;
use crate::pages::schedules::group;
use crate::request::in_path;
use crate::resources::sqs::DEAD_LETTER_QUEUE;
use crate::resources::{QUEUE, ROLE_FIELD, arn_of_service, role_arn};
use crate::view::View;

const TARGET_TYPE: Field = Field::select(
    "target-type",
    "Target type",
    &[
        ("sqs", "Queue"),
        ("sns", "Topic"),
        ("lambda", "Function"),
        ("kinesis", "Stream"),
        ("firehose", "Delivery stream"),
        ("events", "Event bus"),
    ],
);
const EXPRESSION: Field = Field::text("ScheduleExpression", "Expression")
    .required()
    .hint("For example, rate(5 minutes), cron(0 8 ? * MON-FRI *) or at(2030-06-01T09:00:00).");

fn path(name: &str) -> String {
    format!("/schedules/{}", in_path(name))
}

fn path_in_group(view: &View<'_>, name: &str) -> String {
    format!("{}?groupName={}", path(name), in_path(group(view)))
}

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    let view = form.view;
    form.title(
        "Create schedule",
        &format!(
            "The schedule sends a message once or repeatedly. Its group is “{}”, unless you enter another one in the advanced settings.",
            group(view)
        ),
    );
    let name = form.text(Field::text("name", "Name").primary());
    let of_type = |name, label, service| Field::text(name, label).when(TARGET_TYPE.name, service);
    let (expression, timezone) = (
        form.text(EXPRESSION),
        form.optional(
            Field::text("timezone", "Time zone")
                .hint("For example, Europe/Lisbon. The default is UTC."),
        ),
    );
    let service = form.text(TARGET_TYPE);
    let target = form.text(Field::text("target", "Target name or ARN").required());
    let schedule = NewSchedule {
        expression,
        timezone,
        target: arn_of_service(view, &service, &target),
        partition_key: form
            .optional(of_type("PartitionKey", "Partition key", &["kinesis"]).required()),
        event_source: form.optional(of_type("Source", "Event source", &["events"]).required()),
        detail_type: form.optional(of_type("DetailType", "Detail type", &["events"]).required()),
        input: form.optional(
            Field::new("Input", "Input", Kind::Multiline)
                .hint("The target receives this text instead of the default event."),
        ),
        role: role_arn(view, &form.text(ROLE_FIELD)),
        ..NewSchedule::default()
    };
    form.advanced();
    let group = form
        .optional(Field::text("GroupName", "Group").keywords(&["Schedule group"]))
        .unwrap_or_else(|| group(view).to_owned());
    let schedule = NewSchedule {
        group: Some(group.clone()),
        description: form.optional(Field::text("Description", "Description")),
        message_group_id: form.optional(
            of_type("MessageGroupId", "Message group ID", &["sqs"])
                .hint("Required for a FIFO queue."),
        ),
        dead_letter_queue: form
            .optional(DEAD_LETTER_QUEUE)
            .map(|queue| QUEUE.arn(view, &queue)),
        is_deleted_after_completion: form.text(Field::checkbox(
            "ActionAfterCompletion",
            "Delete after the last invocation",
        )) == "true",
        ..schedule
    };
    form.submit()?;
    rest(view, Method::POST, &path(&name), schedule.request()).await?;
    form.redirect_with(&["schedules", &name], &[("group", &group)], Notice::CREATED)
}

pub(super) async fn set_state(form: &mut Form<'_>, name: &str, is_enabled: bool) -> FormResult {
    let view = form.view;
    if is_enabled {
        form.title("Enable schedule", &format!("{name} will fire at its next time. A one-time schedule that missed its time fires at once."));
    } else {
        form.title("Disable schedule", &format!("{name} will not fire until you enable it. A recurring schedule skips the invocations that it misses, including one that is being retried."));
    }
    form.submit()?;
    let stored = rest(view, Method::GET, &path_in_group(view, name), Value::Null).await?;
    let request = update_state_request(stored, is_enabled);
    rest(view, Method::PUT, &path(name), request).await?;
    form.redirect_with(&["schedules", name], &qualifiers(view), Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.destructive(
        "Delete schedule",
        &format!("This permanently deletes {name}, and cancels its pending invocation."),
    );
    form.confirm_name(name);
    form.submit()?;
    rest(
        view,
        Method::DELETE,
        &path_in_group(view, name),
        Value::Null,
    )
    .await?;
    form.redirect_with(&["schedules"], &qualifiers(view), Notice::DELETED)
}
