//! `levada agent`: tails files and sends their records. `levada agent check` only validates the configuration.

use std::io::Write as _;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use levada_agent::{Config, ConfigError, RunError};
use thiserror::Error;

use crate::connection::ProfileArgs;

/// What is to be followed.
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    file: Option<ConfigArgs>,
    #[command(flatten)]
    aws: ProfileArgs,
}

/// Whose configuration, and where its state is.
#[derive(Args)]
pub(crate) struct ConfigArgs {
    /// Agent configuration: a TOML file, or an Amazon Kinesis Agent agent.json file.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Directory for the checkpoints that record how much of each file was sent. Overrides
    /// state_dir in the configuration.
    #[arg(long, value_name = "DIRECTORY")]
    state_dir: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Command {
    /// Validate an agent configuration and list the files that it matches, without sending
    /// anything.
    Check {
        #[command(flatten)]
        common: ConfigArgs,
        #[command(flatten)]
        aws: ProfileArgs,
    },
}

/// Why the agent failed to start, or stopped.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error("the agent needs a configuration file; specify --config FILE")]
    NoConfig,
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Logs(#[from] levada_server::ConfigError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Runs the command.
pub(crate) async fn run(options: Options) -> Result<(), Error> {
    let variable = |name: &str| std::env::var(name).ok();
    let load = |common: ConfigArgs, aws: ProfileArgs| {
        Config::load(&common.config, common.state_dir, aws.options(), variable)
    };
    if let Some(Command::Check { common, aws }) = options.command {
        let said = load(common, aws)?.describe();
        return Ok(std::io::stdout().write_all(said.as_bytes())?);
    }
    let config = load(options.file.ok_or(Error::NoConfig)?, options.aws)?;
    // Logging uses the same variables as a node.
    let of_log = |name: &str| variable(name).filter(|_| name.starts_with("LEVADA_LOG"));
    levada_server::start_logs(&levada_server::Config::load(None, of_log)?.log)?;
    Ok(levada_agent::run(config).await?)
}
