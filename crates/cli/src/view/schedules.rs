//! `levada schedules`: finds, inspects and changes the schedules of EventBridge Scheduler.

use clap::{Args, Subcommand};
use http::Method;
use levada_admin_model::schedules::{
    DEFAULT_GROUP, NewSchedule, ScheduleDetails, ScheduleList, display_name, split_name,
    update_state_request,
};
use serde_json::{Value, json};

use super::schedule_pipe_shared::{
    check_arn, checked_name, confirmation, facts, send, short, time,
};
use super::{AccountArgs, VALUE_CHARS_MAX, ago, format_document, table_of};
use crate::connection::{PAGES_MAX, warn};
use crate::display::{one_line, print};
use crate::document::{or_dash, parse};
use crate::error::Error;

const SERVICE: &str = "scheduler";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List or search schedules, with their next attempt and last result.
    #[command(
        visible_alias = "search",
        after_help = "\
Columns:
  schedule     The name, after its group unless that is the default group
  state        enabled, failing, disabled or completed
  next         The time of the next attempt, which can be a retry
  last result  delivered, failed, dead-lettered or dropped, with the error

Examples:
  levada schedules list --failing
  levada schedules search order-1036"
    )]
    List(Filter),
    /// Show a schedule's next times, last result and settings.
    #[command(after_help = "Example:\n  levada schedules show order-1036")]
    Show(Selection),
    /// Create a schedule. For further settings, use `aws scheduler create-schedule`.
    #[command(after_help = "Example:
  levada schedules create hourly --expression 'rate(1 hour)' \\
    --target arn:aws:sqs:us-east-1:000000000000:reminders --role arn:aws:iam::000000000000:role/app")]
    Create(Box<Settings>),
    /// Disable a schedule, and retain its settings. A recurring schedule skips the invocations that it misses.
    #[command(
        visible_alias = "disable",
        after_help = "Example:\n  levada schedules pause hourly"
    )]
    Pause(Selection),
    /// Enable a schedule. A one-time schedule that missed its time fires at once.
    #[command(
        visible_alias = "enable",
        after_help = "Example:\n  levada schedules resume hourly"
    )]
    Resume(Selection),
    /// Delete a schedule, and cancel its pending invocation.
    #[command(after_help = "Example:\n  levada schedules delete hourly")]
    Delete(Selection),
}

#[derive(Args)]
pub(crate) struct Filter {
    /// List the names that start with this text or, if there are none, those that contain it.
    text: Option<String>,
    /// List only this group [default: all groups]
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// List only enabled schedules whose last attempt failed.
    #[arg(long)]
    failing: bool,
    /// The largest number of schedules to list.
    #[arg(long, value_name = "COUNT", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=500_000))]
    limit: u32,
    #[command(flatten)]
    args: AccountArgs,
}

#[derive(Args)]
pub(crate) struct Selection {
    /// The schedule's name, GROUP/NAME, or ARN.
    name: String,
    /// The schedule's group [default: default]
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

#[derive(Args)]
pub(crate) struct Settings {
    #[command(flatten)]
    selection: Selection,
    /// When it fires: at(...), rate(...) or cron(...).
    #[arg(long)]
    expression: String,
    /// The time zone of the expression, such as Europe/Lisbon [default: UTC]
    #[arg(long, value_name = "ZONE")]
    timezone: Option<String>,
    /// The queue, topic, stream, delivery stream, function or event bus.
    #[arg(long, value_name = "ARN")]
    target: String,
    /// The role that delivers to the target.
    #[arg(long, value_name = "ARN")]
    role: String,
    /// The text that the target receives [default: a Scheduled Event]
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    input: Option<String>,
    /// A description of the schedule.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The queue for invocations that cannot be delivered.
    #[arg(long, value_name = "ARN")]
    dead_letter_queue: Option<String>,
    /// The message group, for a FIFO queue.
    #[arg(long, value_name = "ID")]
    message_group_id: Option<String>,
    /// The partition key, for a stream.
    #[arg(long, value_name = "KEY")]
    partition_key: Option<String>,
    /// The event's source, for an event bus.
    #[arg(long, value_name = "TEXT", requires = "detail_type")]
    event_source: Option<String>,
    /// The event's detail type, for an event bus.
    #[arg(long, value_name = "TEXT", requires = "event_source")]
    detail_type: Option<String>,
    /// Delete the schedule after its last invocation.
    #[arg(long)]
    delete_after_completion: bool,
}

impl Selection {
    /// The group and the name.
    fn group_and_name(&self) -> Result<(&str, &str), Error> {
        let (in_name, name) = split_name(self.name.trim());
        let flag = self.group.as_deref();
        if in_name.zip(flag).is_some_and(|(a, b)| a != b) {
            let why = "the name and --group specify different groups; omit --group";
            return Err(Error::Message(why.to_owned()));
        }
        let group = in_name.or(flag).unwrap_or(DEFAULT_GROUP);
        Ok((checked_name(group)?, checked_name(name)?))
    }

    /// Like [`Self::group_and_name`], and checks that an ARN is in the selected account and region.
    async fn resolve(&self) -> Result<(&str, &str), Error> {
        let (group, name) = self.group_and_name()?;
        let request = json!({ "name": name, "group": group });
        check_arn(&self.args, self.name.trim(), "schedules/show", request).await?;
        Ok((group, name))
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List(filter) => list(&filter).await?,
        Command::Show(selection) => {
            let (args, (group, name)) = (&selection.args, selection.resolve().await?);
            let request = json!({ "name": name, "group": group });
            format_document(
                &args.common,
                &args.query("schedules/show", request).await?,
                details,
            )?
        }
        Command::Create(settings) => create(*settings).await?,
        Command::Pause(selection) => set_state(&selection, false).await?,
        Command::Resume(selection) => set_state(&selection, true).await?,
        Command::Delete(selection) => {
            let (args, (group, name)) = (&selection.args, selection.resolve().await?);
            let path = format!("/schedules/{name}?groupName={group}");
            send(
                &args.client().await?,
                SERVICE,
                (Method::DELETE, &path),
                Value::Null,
            )
            .await?;
            confirmation(args, "deleted", "schedule", name)
        }
    };
    Ok(print(&out)?)
}

async fn list(filter: &Filter) -> Result<String, Error> {
    let (args, limit, mut all) = (&filter.args, filter.limit as usize, ScheduleList::default());
    for _ in 0..PAGES_MAX {
        let request = json!({
            "text": filter.text, "group": filter.group, "state": filter.failing.then_some("failing"),
            "after": all.after, "count": limit.saturating_sub(all.schedules.len()),
        });
        let page: ScheduleList = parse(&args.query("schedules/list", request).await?)?;
        all.schedules.extend(page.schedules);
        (all.origin, all.after) = (page.origin, page.after);
        if all.after.is_none() || all.schedules.len() >= limit {
            break;
        }
    }
    if all.after.is_some() {
        warn(
            "more schedules may follow; narrow the list with a name, --group or --failing, or raise --limit",
        );
    } else if all.schedules.is_empty() && !args.common.json {
        let is_filtered = filter.failing || filter.text.is_some();
        let what = if is_filtered {
            "matching schedules"
        } else {
            "schedules"
        };
        args.print_empty_hint(what).await?;
    }
    format_document(&args.common, &json!(all), table)
}

async fn create(settings: Settings) -> Result<String, Error> {
    let (selection, args) = (&settings.selection, &settings.selection.args);
    if selection.name.contains(':') {
        let why = "a new schedule needs a name, not an ARN";
        return Err(Error::Message(why.to_owned()));
    }
    let (group, name) = selection.group_and_name()?;
    let schedule = NewSchedule {
        group: Some(group.to_owned()),
        expression: settings.expression,
        timezone: settings.timezone,
        target: settings.target,
        role: settings.role,
        input: settings.input,
        description: settings.description,
        dead_letter_queue: settings.dead_letter_queue,
        message_group_id: settings.message_group_id,
        partition_key: settings.partition_key,
        event_source: settings.event_source,
        detail_type: settings.detail_type,
        is_deleted_after_completion: settings.delete_after_completion,
    };
    let path = format!("/schedules/{name}");
    send(
        &args.client().await?,
        SERVICE,
        (Method::POST, &path),
        schedule.request(),
    )
    .await?;
    Ok(confirmation(args, "created", "schedule", name))
}

async fn set_state(selection: &Selection, is_enabled: bool) -> Result<String, Error> {
    let (args, (group, name)) = (&selection.args, selection.resolve().await?);
    let (client, path) = (args.client().await?, format!("/schedules/{name}"));
    let in_group = format!("{path}?groupName={group}");
    let stored = send(&client, SERVICE, (Method::GET, &in_group), Value::Null).await?;
    let request = update_state_request(stored, is_enabled);
    send(&client, SERVICE, (Method::PUT, &path), request).await?;
    let verb = if is_enabled { "enabled" } else { "disabled" };
    Ok(confirmation(args, verb, "schedule", name))
}

fn table(list: &ScheduleList) -> String {
    let columns = [
        "schedule",
        "state",
        "expression",
        "target",
        "next",
        "last result",
    ];
    table_of(columns, &list.schedules, |schedule| {
        let last = schedule.last_attempt.as_ref().map(|last| {
            let result = format!(
                "{} {}",
                last.outcome.label(),
                ago(list.origin.at_ms, last.at_ms)
            );
            match &last.error {
                Some(error) => format!("{result}: {}", one_line(error, 2 * VALUE_CHARS_MAX)),
                None => result,
            }
        });
        [
            display_name(&format!("{}/{}", schedule.group, schedule.name)).to_owned(),
            schedule.state.label().to_owned(),
            one_line(&or_dash(schedule.expression.as_ref()), VALUE_CHARS_MAX),
            short(&schedule.target),
            or_dash(schedule.next_at_ms.map(time)),
            or_dash(last),
        ]
    })
}

fn details(details: &ScheduleDetails) -> String {
    let (schedule, last) = (&details.schedule, details.schedule.last_attempt.as_ref());
    let result = last.map_or_else(
        || "no attempt has been recorded".to_owned(),
        |last| format!("{} at {}", last.outcome.label(), time(last.at_ms)),
    );
    let times = Vec::from_iter(details.next_times_ms.iter().copied().map(time));
    let is_retrying = details.failed_attempts > 0;
    let retries = format!(
        "up to {}, for up to {} s",
        details.retries_max, details.event_age_secs_max
    );
    let completion = details
        .is_deleted_after_completion
        .then(|| "deleted".to_owned());
    facts([
        ("schedule", Some(schedule.arn.clone())),
        ("state", Some(schedule.state.label().to_owned())),
        ("last result", Some(result)),
        ("last error", last.and_then(|last| last.error.clone())),
        (
            "failed attempts",
            is_retrying.then(|| details.failed_attempts.to_string()),
        ),
        (
            "next retry",
            schedule.next_at_ms.filter(|_| is_retrying).map(time),
        ),
        (
            "next times",
            Some(if times.is_empty() {
                "none".to_owned()
            } else {
                times.join(", ")
            }),
        ),
        ("expression", schedule.expression.clone()),
        ("time zone", schedule.timezone.clone()),
        ("start", details.start_ms.map(time)),
        ("end", details.end_ms.map(time)),
        (
            "flexible window",
            details
                .window_minutes
                .map(|minutes| format!("{minutes} min")),
        ),
        ("target", Some(schedule.target.clone())),
        ("input", details.input.clone()),
        ("role", Some(details.role.clone())),
        ("retries", Some(retries)),
        ("dead-letter queue", details.dead_letter_queue.clone()),
        ("after completion", completion),
        ("description", details.description.clone()),
    ])
}
