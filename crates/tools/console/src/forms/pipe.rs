//! Creates, stops, starts and deletes pipes.

use http::Method;
use levada_admin_model::pipes::NewPipe;
use serde_json::Value;

use crate::api::rest;
use crate::form::{Field, Form, FormResult, Kind};
use crate::notice::Notice;
use crate::request::in_path;
use crate::resources::{FUNCTION, ROLE_FIELD, arn_of_service, role_arn};

const SOURCE_TYPE: Field = Field::select(
    "source-type",
    "Source type",
    &[
        ("sqs", "Queue"),
        ("kinesis", "Stream"),
        ("dynamodb", "Table stream"),
    ],
);
const STARTING_POSITION: Field = Field::select(
    "StartingPosition",
    "Starting position",
    &[("LATEST", "New records"), ("TRIM_HORIZON", "Oldest record")],
)
.when(SOURCE_TYPE.name, &["kinesis", "dynamodb"]);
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
        ("logs", "Log group"),
    ],
);
const FILTER: Field = Field::json("Filter", "Filter pattern")
    .keywords(&["filter pattern"])
    .hint(r#"For example, {"body": {"status": ["paid"]}}. A queue's messages that do not match are deleted."#);
const INPUT_TEMPLATE: Field = Field::new("InputTemplate", "Input template", Kind::Multiline)
    .hint("For example, <$.body>. By default, the target receives an event with the record and its metadata.");

fn path(name: &str, suffix: &str) -> String {
    format!("/v1/pipes/{}{suffix}", in_path(name))
}

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    let view = form.view;
    form.title(
        "Create pipe",
        "The pipe moves records from a source to a target. It starts at once.",
    );
    let name = form.text(Field::text("name", "Name").primary());
    let source_type = form.text(SOURCE_TYPE);
    let source = Field::text("source", "Source name or ARN").required();
    let source = form.text(source.hint("A table's stream or a remote queue requires its ARN."));
    let starts_at_oldest = form.text(STARTING_POSITION) == "TRIM_HORIZON";
    let filters = Vec::from_iter(form.optional(FILTER));
    let target_type = form.text(TARGET_TYPE);
    let target = Field::text("target", "Target name or ARN").required();
    let target = form.text(target.hint("An API destination or a remote target requires its ARN."));
    let role = form.text(ROLE_FIELD);
    form.advanced();
    let enrichment = Field::text("Enrichment", "Enrichment")
        .hint("The name or ARN of a function, or the ARN of an API destination.");
    let message_group = Field::text("MessageGroupId", "Message group ID")
        .when(TARGET_TYPE.name, &["sqs", "sns"])
        .hint("Required for a FIFO target if the source has no groups or partition keys.");
    let pipe = NewPipe {
        source: arn_of_service(view, &source_type, &source),
        target: arn_of_service(view, &target_type, &target),
        role: role_arn(view, &role),
        filters,
        starts_at_oldest,
        enrichment: form
            .optional(enrichment)
            .map(|name| FUNCTION.arn(view, &name)),
        input_template: form.optional(INPUT_TEMPLATE),
        message_group_id: form.optional(message_group),
        description: form.optional(Field::text("Description", "Description")),
    };
    form.submit()?;
    rest(view, Method::POST, &path(&name, ""), pipe.request()).await?;
    form.redirect(&["pipes", &name], Notice::CREATED)
}

pub(super) async fn set_state(form: &mut Form<'_>, name: &str, is_running: bool) -> FormResult {
    let suffix = if is_running {
        form.title(
            "Start pipe",
            &format!("{name} will continue where it stopped."),
        );
        "/start"
    } else {
        form.title("Stop pipe", &format!("{name} will stop reading its source. Records wait there until you start the pipe, or until their retention period ends."));
        "/stop"
    };
    form.submit()?;
    rest(form.view, Method::POST, &path(name, suffix), Value::Null).await?;
    form.redirect(&["pipes", name], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete pipe",
        &format!(
            "This permanently deletes {name}. Records that it has not delivered stay in its source."
        ),
    );
    form.confirm_name(name);
    form.submit()?;
    rest(form.view, Method::DELETE, &path(name, ""), Value::Null).await?;
    form.redirect(&["pipes"], Notice::DELETED)
}
