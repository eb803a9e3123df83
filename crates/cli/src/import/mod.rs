//! `levada import`: creates here the queues of an ElasticMQ configuration, or everything that another server with AWS's
//! API has. Definitions only: no message is read or sent. With source and endpoint exchanged it moves them back.
//!
//! `elasticmq` and `server_reader` read `definitions`; `importer` and `topics` create them on a server; `outcome`
//! reports the results.

mod definitions;
mod elasticmq;
mod hocon;
mod importer;
mod outcome;
mod server_reader;
mod settings;
mod topics;

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use levada_client::Endpoint;

use crate::connection::{NodeArgs, ScopeArgs};
use crate::display::print;
use crate::error::Error;
use definitions::Definitions;
use importer::Importer;
use outcome::Outcome;

/// The exit code when an existing resource differs and was not updated. `levada doctor` uses it for warnings.
const DIFFERS: u8 = 3;

/// What is brought where. `--endpoint` is the destination: a node, or another server with AWS's API.
#[derive(Args)]
#[command(after_help = "Examples:
  levada import elasticmq.conf --dry-run
  levada import elasticmq.conf

  # Import from a running ElasticMQ server
  levada import http://localhost:9324

  # Import from LocalStack into a Levada node on port 4600
  levada import http://localhost:4566 --endpoint http://127.0.0.1:4600

  # Import from AWS
  AWS_REGION=eu-west-1 levada import https://sqs.eu-west-1.amazonaws.com

  # Export from Levada to ElasticMQ
  levada import http://127.0.0.1:4566 --endpoint http://localhost:9324

Only definitions are imported, not messages. The command is safe to repeat.
The same region and credentials are used for the source and the destination (--endpoint).

Exit code: 0 on success, 3 if an existing resource differs and was not updated, 1 if a resource failed to import.")]
pub(crate) struct Options {
    /// Source to import from: an ElasticMQ configuration file, or the URL of ElasticMQ, LocalStack,
    /// AWS or Levada.
    #[arg(value_name = "FILE|URL")]
    source: String,
    #[command(flatten)]
    node: NodeArgs,
    /// Update existing resources whose settings differ from the source.
    #[arg(long)]
    update: bool,
    /// Show what would be imported, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Print the output as JSON.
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
    let desired = if options.source.contains("://") {
        let from = to.at(Endpoint::parse(&options.source)?);
        if from.endpoint().url() == to.endpoint().url() {
            return Err(Error::Message(format!(
                "{} is both the source and the destination; specify a different destination with \
                 --endpoint or LEVADA_ENDPOINT",
                to.endpoint()
            )));
        }
        // A role is assumed at the destination, not at the source.
        to.credentials().await?;
        server_reader::read_definitions(&from)
            .await
            .map_err(|error| Error::Message(error.to_string()))?
    } else {
        read_file(Path::new(&options.source))?
    };
    let mut importer = Importer {
        server: &to,
        is_update: options.update,
        is_dry_run: options.dry_run,
        rows: Vec::new(),
    };
    let made = importer.import_all(&desired).await;
    let (rows, notes) = (&importer.rows, &desired.notes);
    let said = if options.json {
        outcome::document(rows, notes, options.dry_run)
    } else {
        outcome::format_report(rows, notes, options.dry_run)
    };
    // Report the completed work after a failure, too.
    if made.is_ok() || !rows.is_empty() {
        print(&said)?;
    }
    made?;
    let any = |desired: fn(&Outcome) -> bool| rows.iter().any(|row| desired(&row.outcome));
    Ok(if any(|outcome| matches!(outcome, Outcome::Rejected(_))) {
        ExitCode::FAILURE
    } else if any(|outcome| *outcome == Outcome::Differs) {
        ExitCode::from(DIFFERS)
    } else {
        ExitCode::SUCCESS
    })
}

fn read_file(path: &Path) -> Result<Definitions, Error> {
    let wrong = |why: String| Error::Message(format!("{}: {why}", path.display()));
    let file = std::fs::File::open(path).map_err(|error| {
        wrong(format!(
            "{error}; specify an ElasticMQ configuration file, or a server URL such as \
             http://localhost:9324"
        ))
    })?;
    let text = levada_types::read_text_from(file, elasticmq::FILE_BYTES_MAX)
        .map_err(|error| wrong(error.to_string()))?;
    elasticmq::read(&text, &|name| std::env::var(name).ok()).map_err(wrong)
}
