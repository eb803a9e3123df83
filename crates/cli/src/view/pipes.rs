//! `levada pipes`: finds, inspects and changes the pipes of EventBridge Pipes.

use clap::{Args, Subcommand};
use http::Method;
use levada_admin_model::pipes::{NewPipe, PipeDetails, PipeList};
use serde_json::{Value, json};

use super::schedule_pipe_shared::{
    check_arn, checked_name, confirmation, facts, send, short, time,
};
use super::{AccountArgs, VALUE_CHARS_MAX, ago, table_of};
use crate::display::{format_duration, one_line, print};
use crate::document::or_dash;
use crate::error::Error;

const SERVICE: &str = "pipes";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List or search pipes, with their backlog and last error.
    #[command(
        visible_alias = "search",
        after_help = "\
Columns:
  state    running, failing or stopped
  backlog  Records in the source that the pipe has not settled; - if the source is remote, missing or unavailable

Examples:
  levada pipes list --failing
  levada pipes search billing"
    )]
    List {
        /// List only the names that contain this text.
        text: Option<String>,
        /// List only running pipes whose source or destination fails.
        #[arg(long)]
        failing: bool,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show a pipe's backlog, last error, filter and other settings.
    #[command(after_help = "Example:\n  levada pipes show billing")]
    Show(Selection),
    /// Create and start a pipe. For further settings, use `aws pipes create-pipe`.
    #[command(after_help = "Example:
  levada pipes create billing --source arn:aws:sqs:us-east-1:000000000000:orders \\
    --target arn:aws:sqs:us-east-1:000000000000:invoices --role arn:aws:iam::000000000000:role/app")]
    Create(Box<Settings>),
    /// Stop a pipe. Records wait in its source until their retention period ends.
    #[command(
        visible_alias = "stop",
        after_help = "Example:\n  levada pipes pause billing"
    )]
    Pause(Selection),
    /// Start a pipe where it stopped.
    #[command(
        visible_alias = "start",
        after_help = "Example:\n  levada pipes resume billing"
    )]
    Resume(Selection),
    /// Delete a pipe. Records that it has not delivered stay in its source.
    #[command(after_help = "Example:\n  levada pipes delete billing")]
    Delete(Selection),
}

#[derive(Args)]
pub(crate) struct Selection {
    /// The pipe's name or ARN.
    name: String,
    #[command(flatten)]
    args: AccountArgs,
}

#[derive(Args)]
pub(crate) struct Settings {
    /// The pipe's name.
    name: String,
    /// The queue, stream, table stream or remote queue.
    #[arg(long, value_name = "ARN")]
    source: String,
    /// The destination of the records.
    #[arg(long, value_name = "ARN")]
    target: String,
    /// The role that reads the source and delivers to the target.
    #[arg(long, value_name = "ARN")]
    role: String,
    /// An event pattern. Can be repeated. A queue's messages that match none are deleted.
    #[arg(long, value_name = "JSON")]
    filter: Vec<String>,
    /// The function or API destination that enriches the records.
    #[arg(long, value_name = "ARN")]
    enrichment: Option<String>,
    /// The template of the target's input, such as '<$.body>' [default: an event with the record]
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    input_template: Option<String>,
    /// The message group, for a FIFO queue or topic [default: the source's group or partition key]
    #[arg(long, value_name = "ID")]
    message_group_id: Option<String>,
    /// Read a stream from its oldest record [default: only new records]
    #[arg(long)]
    from_start: bool,
    /// A description of the pipe.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

impl Selection {
    /// The name, after a check that an ARN is in the selected account and region.
    async fn resolve(&self) -> Result<&str, Error> {
        let text = self.name.trim();
        let name = checked_name(text.split_once(":pipe/").map_or(text, |(_, name)| name))?;
        check_arn(&self.args, text, "pipes/show", json!({ "name": name })).await?;
        Ok(name)
    }

    async fn change(&self, method: Method, suffix: &str, verb: &str) -> Result<String, Error> {
        let (name, client) = (self.resolve().await?, self.args.client().await?);
        let path = format!("/v1/pipes/{name}{suffix}");
        send(&client, SERVICE, (method, &path), Value::Null).await?;
        Ok(confirmation(&self.args, verb, "pipe", name))
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List {
            text,
            failing,
            args,
        } => {
            let request = json!({ "text": text, "state": failing.then_some("failing") });
            let document = args.pages("pipes/list", "pipes", &request).await?;
            if failing || text.is_some() {
                super::format_document(&args.common, &document, table)?
            } else {
                args.format_list(&document, ("pipes", None), table).await?
            }
        }
        Command::Show(selection) => {
            let name = selection.resolve().await?;
            selection.args.show("pipes/show", name, details).await?
        }
        Command::Create(settings) => create(*settings).await?,
        Command::Pause(selection) => selection.change(Method::POST, "/stop", "stopped").await?,
        Command::Resume(selection) => selection.change(Method::POST, "/start", "started").await?,
        Command::Delete(selection) => selection.change(Method::DELETE, "", "deleted").await?,
    };
    Ok(print(&out)?)
}

async fn create(settings: Settings) -> Result<String, Error> {
    let (name, args) = (checked_name(&settings.name)?, &settings.args);
    let pipe = NewPipe {
        source: settings.source,
        target: settings.target,
        role: settings.role,
        filters: settings.filter,
        enrichment: settings.enrichment,
        input_template: settings.input_template,
        description: settings.description,
        message_group_id: settings.message_group_id,
        starts_at_oldest: settings.from_start,
    };
    let path = format!("/v1/pipes/{name}");
    send(
        &args.client().await?,
        SERVICE,
        (Method::POST, &path),
        pipe.request(),
    )
    .await?;
    Ok(confirmation(args, "created", "pipe", name))
}

fn table(list: &PipeList) -> String {
    let columns = ["pipe", "state", "source", "target", "backlog", "last error"];
    table_of(columns, &list.pipes, |pipe| {
        let error = pipe.last_error.as_ref().map(|error| {
            let message = one_line(&error.message, 3 * VALUE_CHARS_MAX);
            format!("{}: {message}", ago(list.origin.at_ms, error.at_ms))
        });
        [
            pipe.name.clone(),
            pipe.state.label().to_owned(),
            short(&pipe.source),
            short(&pipe.target),
            or_dash(pipe.backlog),
            or_dash(error),
        ]
    })
}

fn details(details: &PipeDetails) -> String {
    let (pipe, error) = (&details.pipe, details.pipe.last_error.as_ref());
    let backlog = pipe.backlog.map_or_else(
        || "unknown: the source is remote, missing or unavailable".to_owned(),
        |count| count.to_string(),
    );
    let filter = match details.filters.as_slice() {
        [] => "none".to_owned(),
        patterns => patterns.join(" or "),
    };
    facts([
        ("pipe", Some(pipe.arn.clone())),
        ("state", Some(pipe.state.label().to_owned())),
        ("last error", error.map(|error| error.message.clone())),
        ("last failure", error.map(|error| time(error.at_ms))),
        ("backlog", Some(backlog)),
        ("oldest record", details.oldest_age_ms.map(format_duration)),
        ("source", Some(pipe.source.clone())),
        ("filter", Some(filter)),
        ("enrichment", details.enrichment.clone()),
        ("input template", details.input_template.clone()),
        ("target", Some(pipe.target.clone())),
        ("dead letters", details.dead_letter_target.clone()),
        ("role", Some(details.role.clone())),
        ("description", details.description.clone()),
    ])
}
