//! `levada import`: creates here the queues of an ElasticMQ configuration, or everything that another server with AWS's
//! API has. Definitions only: no message is read or sent. With source and endpoint exchanged it moves them back.
//!
//! `elasticmq` and `reading` read `definitions`; `making` and `topics` create them on a server, and `outcome` reports
//! what was done.

mod definitions;
mod elasticmq;
mod hocon;
mod making;
mod outcome;
mod reading;
mod settings;
mod topics;

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use levada_client::Endpoint;

use crate::connection::{NodeArgs, ScopeArgs};
use crate::error::Error;
use crate::words::print;
use definitions::Definitions;
use making::Importer;
use outcome::Outcome;

/// The exit code when something existing differs and was left. `levada doctor` has the same for warnings.
const DIFFERS: u8 = 3;

/// What is brought where. `--endpoint` is the destination: a node, or another server with AWS's API.
#[derive(Args)]
#[command(after_help = "\
Examples:
  levada import elasticmq.conf --dry-run        what would be made
  levada import elasticmq.conf
  levada import http://localhost:9324           queues of a running ElasticMQ
  levada import http://localhost:4566 --endpoint http://127.0.0.1:4600
                                                queues, topics and streams of LocalStack, when Levada has another port
  AWS_REGION=eu-west-1 levada import https://sqs.eu-west-1.amazonaws.com
  levada import http://127.0.0.1:4566 --endpoint http://localhost:9324
                                                and back

The region and the keys are for both ends: AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN belong to the access key, and who checks no
signature takes any. No message is brought over. A second time nothing changes. docs/guides/migration.md tells the whole way.
Exit code: 0 if all is there as wanted, 3 if something differs and was left, 1 if something was refused.")]
pub(crate) struct Options {
    /// A configuration of ElasticMQ, or the URL of a server: ElasticMQ, LocalStack, AWS, or Levada.
    #[arg(value_name = "FILE|URL")]
    source: String,
    #[command(flatten)]
    node: NodeArgs,
    /// Change what is there and differs.
    #[arg(long)]
    update: bool,
    /// Say what would be done, and do nothing.
    #[arg(long)]
    dry_run: bool,
    /// Answer with a JSON document.
    #[arg(long)]
    json: bool,
    /// For both ends.
    #[command(flatten)]
    scope: ScopeArgs,
}

/// Runs the command.
pub(crate) async fn run(options: Options) -> Result<ExitCode, Error> {
    let to = options
        .scope
        .apply(options.node.aws_client().await?)
        .with_retries();
    let wanted = if options.source.contains("://") {
        let from = to.at(Endpoint::parse(&options.source)?);
        if from.endpoint().url() == to.endpoint().url() {
            return Err(Error::Message(format!(
                "{} is where things are and where they are to be made; --endpoint or LEVADA_ENDPOINT names another",
                to.endpoint()
            )));
        }
        // A role is assumed at the destination, not at the source.
        to.credentials().await?;
        reading::everything(&from)
            .await
            .map_err(|error| Error::Message(error.to_string()))?
    } else {
        of_file(Path::new(&options.source))?
    };
    let mut importer = Importer {
        server: &to,
        is_update: options.update,
        is_dry_run: options.dry_run,
        rows: Vec::new(),
    };
    let made = importer.make(&wanted).await;
    let (rows, notes) = (&importer.rows, &wanted.notes);
    let said = if options.json {
        outcome::document(rows, notes, options.dry_run)
    } else {
        outcome::words(rows, notes, options.dry_run)
    };
    // After a failure, too: this much was done.
    if made.is_ok() || !rows.is_empty() {
        print(&said)?;
    }
    made?;
    let any = |wanted: fn(&Outcome) -> bool| rows.iter().any(|row| wanted(&row.outcome));
    Ok(if any(|outcome| matches!(outcome, Outcome::Refused(_))) {
        ExitCode::FAILURE
    } else if any(|outcome| *outcome == Outcome::Differs) {
        ExitCode::from(DIFFERS)
    } else {
        ExitCode::SUCCESS
    })
}

fn of_file(path: &Path) -> Result<Definitions, Error> {
    let wrong = |why: String| Error::Message(format!("{}: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| {
        wrong(format!(
            "{error}; name a configuration of ElasticMQ, or a server by a URL such as http://localhost:9324"
        ))
    })?;
    elasticmq::read(bytes, &|name| std::env::var(name).ok()).map_err(wrong)
}
