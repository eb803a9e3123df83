//! Creates and deletes log groups, and edits their retention.

use serde_json::json;

use crate::api::LOGS;
use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;
use crate::resources::{logs, values};

const RETENTION: Field = Field::select(
    "retention",
    "Retention period",
    &[
        ("", "Never expire"),
        ("1", "1 day"),
        ("3", "3 days"),
        ("7", "7 days"),
        ("14", "14 days"),
        ("30", "30 days"),
        ("90", "90 days"),
        ("180", "180 days"),
        ("365", "1 year"),
        ("1827", "5 years"),
    ],
)
.hint("Reducing the period deletes older log events.");

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title("Create log group", "");
    let name = form.text(
        Field::text("name", "Name")
            .primary()
            .hint("For example, /shop/checkout."),
    );
    form.submit()?;
    LOGS.run(form.view, "CreateLogGroup", json!({ "logGroupName": name }))
        .await?;
    form.redirect(&["logs", &name], Notice::CREATED)
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    let stored = async {
        let days = logs::describe(view, name).await?.retention_in_days;
        Ok(values([(
            RETENTION.name,
            days.map(|days| days.to_string()).unwrap_or_default(),
        )]))
    };
    form.edit("Edit log group", stored).await?;
    let days = form.number(RETENTION);
    form.submit()?;
    if form.is_modified(RETENTION.name) {
        let action = if days.is_some() {
            "PutRetentionPolicy"
        } else {
            "DeleteRetentionPolicy"
        };
        LOGS.run(
            view,
            action,
            json!({ "logGroupName": name, "retentionInDays": days }),
        )
        .await?;
    }
    form.redirect(&["logs", name, "settings"], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete log group",
        &format!("This permanently deletes {name} and all of its log events."),
    );
    form.confirm_name(name);
    form.submit()?;
    LOGS.run(form.view, "DeleteLogGroup", json!({ "logGroupName": name }))
        .await?;
    form.redirect(&["logs"], Notice::DELETED)
}
