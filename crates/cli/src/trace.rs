//! `levada trace`: shows what happened to a message, and sets sampling rates.

use std::fmt::Write as _;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use levada_admin_model::topology::Node;
use levada_admin_model::trace::{Sampling, StepKind, Trace, TraceStep, duration, parse_percent};
use levada_types::calendar::utc;
use serde_json::json;

use crate::document::parse;
use crate::error::Error;
use crate::view::in_flight::release_command;
use crate::view::{Of, shown, table_of};
use crate::words::{one_line, print};

const LINE_CHARS_MAX: usize = 2_000;

#[derive(Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "\
A single local node traces every message. Elsewhere, enable tracing before you send the message.
The exit status is 1 if the ID is unknown.

Examples:
  levada trace 0b1c7a52-6e0d-4f7c-9d55-3c1e8a7f42b9
  levada trace enable --percent 1
  levada trace enable arn:aws:sns:us-east-1:000000000000:orders"
)]
pub(crate) struct Options {
    /// A message ID, event ID, sequence number, record ID, Lambda request ID or trace ID.
    #[arg(required = true)]
    id: Option<String>,
    #[command(flatten)]
    of: Of,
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
    Status(Of),
}

#[derive(Args)]
struct Scope {
    /// The ARN of a queue, topic, event bus, stream, delivery stream or function [default: the account]
    arn: Option<String>,
    #[command(flatten)]
    of: Of,
}

fn percent(text: &str) -> Result<f64, String> {
    parse_percent(text).map_err(|expected| format!("expected {expected}"))
}

pub(crate) async fn run(options: Options) -> Result<ExitCode, Error> {
    let set = |scope: Scope, percent: Option<f64>| {
        (
            scope.of,
            "trace/set",
            json!({ "resource": scope.arn, "percent": percent }),
        )
    };
    let (of, operation, request) = match options.command {
        Some(Command::Enable { percent, scope }) => set(scope, Some(percent)),
        Some(Command::Disable(scope)) => set(scope, Some(0.0)),
        Some(Command::Reset(scope)) => set(scope, None),
        Some(Command::Status(of)) => (of, "trace/list", json!({})),
        None => {
            let response = options
                .of
                .ask("trace/show", json!({ "id": options.id }))
                .await?;
            print(&shown(&options.of.at, &response, timeline)?)?;
            return Ok(u8::from(parse::<Trace>(&response)?.steps.is_empty()).into());
        }
    };
    print(&shown(&of.at, &of.ask(operation, request).await?, rates)?)?;
    Ok(ExitCode::SUCCESS)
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
            "trace {}, started {:?}\n\n",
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
        for line in details(step) {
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

fn heading(step: &TraceStep) -> String {
    let label = |arn| {
        let node = Node::placeholder(arn);
        format!("{} {}", node.kind.noun(), node.name)
    };
    let mut heading = format!("{}: {}", step.kind.label(), label(&step.resource));
    if !step.target.is_empty() {
        heading += &format!(" → {}", label(&step.target));
    }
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
