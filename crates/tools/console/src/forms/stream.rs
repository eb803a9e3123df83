//! Creates, edits and deletes Kinesis streams, and puts records.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use maud::html;
use serde::Deserialize;
use serde_json::json;

use crate::api::KINESIS;
use crate::documents::PageError;
use crate::form::{Field, Form, FormResult, Kind, Outcome};
use crate::notice::Notice;
use crate::resources::STREAM;
use crate::resources::stream::{self, MODE, RETENTION, SHARDS, Summary};
use crate::view::View;

/// A stream accepts one update at a time, so the form waits up to 10 s for the previous update.
const POLLS_MAX: usize = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Create stream",
        "A stream retains records in order. Any number of consumers can read and replay them.",
    );
    let name = form.text(
        Field::text("StreamName", "Name")
            .primary()
            .keywords(&["already exists"])
            .hint("Use letters, digits, hyphens, underscores and periods."),
    );
    let mode = form.text(MODE);
    let shards = form.number(SHARDS);
    form.submit()?;
    let input = json!({ "StreamName": name, "ShardCount": shards, "StreamModeDetails": { "StreamMode": mode } });
    KINESIS.run(form.view, "CreateStream", input).await?;
    form.redirect(&["streams", &name], Notice::CREATED)
}

/// Returns the stream's summary once the stream is active, or after the last poll.
async fn wait_until_active(view: &View<'_>, name: &str) -> Result<Summary, PageError> {
    for _ in 1..POLLS_MAX {
        let summary = stream::summary(view, name).await?;
        if summary.stream_status == "ACTIVE" {
            return Ok(summary);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    stream::summary(view, name).await
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.edit("Edit stream", stream::attributes(view, name))
        .await?;
    let hours = form.number(RETENTION);
    let mode = form.text(MODE);
    let shards =
        form.number(SHARDS.hint("One update can at most double or halve the number of shards."));
    form.submit()?;
    if form.is_modified(RETENTION.name) {
        let current = wait_until_active(view, name).await?.retention_period_hours;
        let action = if hours < Some(current) {
            "DecreaseStreamRetentionPeriod"
        } else {
            "IncreaseStreamRetentionPeriod"
        };
        KINESIS
            .run(
                view,
                action,
                json!({ "StreamName": name, "RetentionPeriodHours": hours }),
            )
            .await?;
        form.mark_saved(RETENTION.name);
    }
    if form.is_modified(MODE.name) {
        wait_until_active(view, name).await?;
        let input = json!({ "StreamARN": STREAM.arn(view, name), "StreamModeDetails": { "StreamMode": mode } });
        KINESIS.run(view, "UpdateStreamMode", input).await?;
        form.mark_saved(MODE.name);
    }
    if form.is_modified(SHARDS.name) {
        wait_until_active(view, name).await?;
        let input = json!({ "StreamName": name, "TargetShardCount": shards, "ScalingType": "UNIFORM_SCALING" });
        KINESIS.run(view, "UpdateShardCount", input).await?;
    }
    form.redirect(&["streams", name, "settings"], Notice::SAVED)
}

pub(super) async fn put_record(form: &mut Form<'_>, name: &str) -> FormResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Stored {
        shard_id: String,
        sequence_number: String,
    }
    form.title("Put record", "");
    let key = form.text(
        Field::text("PartitionKey", "Partition key")
            .required()
            .hint("Records with the same key go to the same shard."),
    );
    let data = form.text(Field::new("data", "Data", Kind::Multiline).primary());
    let encoding = form.text(Field::select(
        "encoding",
        "Encoding",
        &[("text", "Text (UTF-8)"), ("base64", "Binary (Base64)")],
    ));
    form.submit()?;
    let data = if encoding == "base64" {
        let decoded = BASE64_STANDARD.decode(data.split_whitespace().collect::<String>());
        decoded.map_err(|error| form.reject("data", format!("Invalid Base64: {error}")))?
    } else {
        data.into_bytes()
    };
    let input =
        json!({ "StreamName": name, "PartitionKey": key, "Data": BASE64_STANDARD.encode(data) });
    let stored: Stored = KINESIS.call(form.view, "PutRecord", input).await?;
    let link = form.view.link(
        &["streams", name],
        &[
            ("shard", &stored.shard_id),
            ("from", &stored.sequence_number),
        ],
    );
    Ok(Outcome::Repeatable(html! {
        p.done role="status" { "Record stored in " code { (stored.shard_id) } ". " a href={ (link) "#records" } { "View the record" } }
    }))
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete stream",
        &format!("This permanently deletes {name}, its records and its registered consumers."),
    );
    form.confirm_name(name);
    form.submit()?;
    KINESIS
        .run(
            form.view,
            "DeleteStream",
            json!({ "StreamName": name, "EnforceConsumerDeletion": true }),
        )
        .await?;
    form.redirect(&["streams"], Notice::DELETING)
}
