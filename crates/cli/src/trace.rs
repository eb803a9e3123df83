//! `levada trace`: lists traces, shows what happened to a message, and sets sampling rates.

use std::fmt::Write as _;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use levada_admin_model::topology::Node;
use levada_admin_model::trace::{
    LISTED_MAX, Sampling, StepKind, Trace, TraceList, TraceStep, duration, is_address,
    parse_percent,
};
use levada_types::calendar::utc;
use serde_json::{Value, json};

use crate::display::{one_line, print};
use crate::document::parse;
use crate::error::Error;
use crate::view::in_flight::release_command;
use crate::view::{AccountArgs, ago, format_document, table_of};

const LINE_CHARS_MAX: usize = 2_000;
/// The characters of an error in a list.
const ERROR_CHARS_MAX: usize = 240;

#[derive(Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
A single local node traces every message. Elsewhere, enable tracing before you send the message.
Without an ID, the command lists the recent traces of the account or of a resource, in all regions.
The exit status is 1 if the argument is neither a known ID, an ARN, nor a name that has traces.

Examples:
  levada trace
  levada trace orders --failed
  levada trace 0b1c7a52-6e0d-4f7c-9d55-3c1e8a7f42b9
  levada trace enable --percent 1
  levada trace enable arn:aws:sns:us-east-1:000000000000:orders"
)]
pub(crate) struct Options {
    /// A message ID, event ID, sequence number, record ID, request ID or trace ID, or the name or ARN of a resource.
    #[arg(value_name = "ID_OR_RESOURCE")]
    input: Option<String>,
    /// List only the traces that have an error.
    #[arg(long)]
    failed: bool,
    /// The number of traces to list, at most 200.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=LISTED_MAX as u64))]
    count: u64,
    #[command(flatten)]
    args: AccountArgs,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Trace new messages of the account, or of one resource.
    Enable {
        /// The percentage of messages to trace.
        #[arg(long, default_value = "100", value_parser = percent)]
        percent: f64,
        #[command(flatten)]
        scope: Scope,
    },
    /// Stop tracing new messages of the whole account, or of one resource.
    Disable(Scope),
    /// Restore the node's default for the whole account, or the account's rate for one resource.
    Reset(Scope),
    /// Show the account's sampling rates.
    Status(AccountArgs),
}

#[derive(Args)]
struct Scope {
    /// The ARN of a queue, topic, event bus, stream, delivery stream, function or bucket [default: the account]
    arn: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

fn percent(text: &str) -> Result<f64, String> {
    parse_percent(text).map_err(|expected| format!("expected {expected}"))
}

pub(crate) async fn run(options: Options) -> Result<ExitCode, Error> {
    let set = |scope: Scope, percent: Option<f64>| {
        (
            scope.args,
            "trace/set",
            json!({ "resource": scope.arn, "percent": percent }),
        )
    };
    let (args, operation, request) = match options.command {
        Some(Command::Enable { percent, scope }) => set(scope, Some(percent)),
        Some(Command::Disable(scope)) => set(scope, Some(0.0)),
        Some(Command::Reset(scope)) => set(scope, None),
        Some(Command::Status(args)) => (args, "trace/list", json!({})),
        None => return show(&options).await,
    };
    print(&format_document(
        &args.common,
        &args.query(operation, request).await?,
        rates,
    )?)?;
    Ok(ExitCode::SUCCESS)
}

/// A name can look like an ID, so a text that is not a known ID is also tried as a name.
async fn show(options: &Options) -> Result<ExitCode, Error> {
    let Options {
        input,
        failed,
        count,
        args,
        ..
    } = options;
    let request = json!({ "resource": input, "failed_only": failed, "count": count });
    let print_list = |response: &Value| {
        print(&format_document(&args.common, response, list)?)?;
        Ok(ExitCode::SUCCESS)
    };
    let Some(id) = input.as_ref().filter(|text| !failed && !is_address(text)) else {
        return print_list(&args.query("trace/recent", request).await?);
    };
    let response = args.query("trace/show", json!({ "id": id })).await?;
    let is_unknown = parse::<Trace>(&response)?.steps.is_empty();
    if is_unknown {
        let response = args.query("trace/recent", request).await?;
        if !parse::<TraceList>(&response)?.traces.is_empty() {
            return print_list(&response);
        }
    }
    print(&format_document(&args.common, &response, timeline)?)?;
    Ok(u8::from(is_unknown).into())
}

fn list(found: &TraceList) -> String {
    let line = |text: &str| one_line(text, LINE_CHARS_MAX);
    let mut out = String::new();
    if found.traces.is_empty() {
        let kind = if found.failed_only {
            "failed traces"
        } else {
            "traces"
        };
        let scope = match found.resource.as_str() {
            "" => format!("account {}", found.account),
            resource => line(resource),
        };
        // Writing to a string cannot fail.
        let _ = writeln!(out, "no {kind} found for {scope}");
    } else {
        let table = table_of(
            ["id", "last activity", "sent to", "last step"],
            &found.traces,
            |trace| {
                [
                    line(&trace.id),
                    ago(found.at_ms, trace.last.at_ms),
                    line(&label(&trace.first.resource)),
                    line(&action(&trace.last)),
                ]
            },
        );
        // An error is too long for a column, so it follows its row.
        let failures = found.traces.iter().map(|trace| trace.failure.as_ref());
        for (row, failure) in table.lines().zip([None].into_iter().chain(failures)) {
            let _ = writeln!(out, "{row}");
            if let Some(step) = failure {
                let detail = one_line(&step.detail, ERROR_CHARS_MAX);
                let _ = writeln!(out, "  └─ {}. {detail}", line(&action(step)));
            }
        }
        let more = if found.has_more {
            " Older traces exist: specify a resource or a higher --count."
        } else {
            ""
        };
        let _ = writeln!(out, "\nRun `levada trace ID` to see the steps.{more}");
    }
    for note in &found.notes {
        let _ = writeln!(out, "{}", note.message);
    }
    out
}

fn rates(sampling: &Sampling) -> String {
    let rows: Vec<_> = [(format!("account {}", sampling.account), sampling.percent)]
        .into_iter()
        .chain(sampling.resources.clone())
        .collect();
    table_of(["scope", "traced"], &rows, |(scope, percent)| {
        [
            scope.clone(),
            if *percent > 0.0 {
                format!("{percent} %")
            } else {
                "off".to_owned()
            },
        ]
    })
}

fn timeline(trace: &Trace) -> String {
    let start_ms = trace.start_ms().unwrap_or(0);
    let mut out = match trace.steps.first() {
        Some(first) => format!(
            "trace {}, started {:.3}Z\n\n",
            first.trace_id,
            utc(start_ms as i64)
        ),
        None => format!(
            "no steps found for {}\n",
            one_line(&trace.id, LINE_CHARS_MAX)
        ),
    };
    // For each open level, whether another step follows on it.
    let mut continues = Vec::new();
    let guides = |levels: &[bool]| {
        String::from_iter(
            levels
                .iter()
                .skip(1)
                .map(|is_open| if *is_open { "│  " } else { "   " }),
        )
    };
    for (index, step) in trace.steps.iter().enumerate() {
        let later = &trace.steps[index + 1..];
        let has_sibling = later
            .iter()
            .find(|other| other.depth <= step.depth)
            .is_some_and(|other| other.depth == step.depth);
        let branch = match (step.depth, has_sibling) {
            (0, _) => "",
            (_, true) => "├─ ",
            (_, false) => "└─ ",
        };
        continues.truncate(step.depth);
        // Writing to a string cannot fail.
        let _ = writeln!(
            out,
            "{:>9}  {}{branch}{}",
            step.offset(start_ms),
            guides(&continues),
            one_line(&heading(step), LINE_CHARS_MAX)
        );
        continues.extend([
            has_sibling,
            later.first().is_some_and(|next| next.depth > step.depth),
        ]);
        for line in step.repetitions(start_ms).into_iter().chain(details(step)) {
            let _ = writeln!(
                out,
                "{:11}{}{}",
                "",
                guides(&continues),
                one_line(&line, LINE_CHARS_MAX)
            );
        }
    }
    if !trace.notes.is_empty() {
        out.push('\n');
    }
    for note in &trace.notes {
        let _ = writeln!(out, "{}", note.message);
    }
    out
}

fn label(arn: &str) -> String {
    let node = Node::placeholder(arn);
    format!("{} {}", node.kind.noun(), node.name)
}

fn action(step: &TraceStep) -> String {
    let action = format!("{}: {}", step.kind.label(), label(&step.resource));
    match step.target.as_str() {
        "" => action,
        target => format!("{action} → {}", label(target)),
    }
}

fn heading(step: &TraceStep) -> String {
    let mut heading = action(step);
    if step.introduces_id() {
        heading += &format!(", ID {}", step.id);
    }
    if !step.log_group.is_empty() {
        heading += &format!(", after {}", duration(step.duration_ms));
    }
    heading
}

fn details(step: &TraceStep) -> impl Iterator<Item = String> {
    let Node { name, region, .. } = Node::placeholder(&step.resource);
    let log = (step.kind == StepKind::HandlerError).then(|| {
        format!(
            "Log: request {} in {}; see `levada functions logs {name} --region {region}`.",
            step.id, step.log_group
        )
    });
    let release = (!step.blocked_group.is_empty()).then(|| {
        format!(
            "If the consumer has stopped, run: {} --region {region}",
            release_command(&name, &step.blocked_group)
        )
    });
    step.detail
        .lines()
        .map(str::to_owned)
        .chain(log)
        .chain(release)
}
