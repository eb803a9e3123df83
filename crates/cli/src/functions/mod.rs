//! `levada functions`: runs and inspects Lambda functions and their event sources.

mod host;
mod processes;
mod run;
mod view;

use std::io;

use clap::Subcommand;
use levada_runner::{RunError, SourceError};
use thiserror::Error;

pub(crate) use self::processes::launcher;

/// What is to be done.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Run the uploaded code of all Lambda functions in an account, until interrupted.
    #[command(after_help = host::EXAMPLES)]
    Host(host::Options),
    /// Run a Lambda function as local processes, without containers, until interrupted.
    #[command(after_help = run::EXAMPLES)]
    Run(run::Options),
    #[command(flatten)]
    View(view::Command),
    /// Internal launcher for the processes that `levada functions run` starts.
    #[command(hide = true)]
    Child(run::ChildOptions),
}

/// Why the command failed.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Client(#[from] levada_client::Error),
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The command cannot be executed, such as a script without a shebang line.
    #[error("failed to run {command}: {error}")]
    Child { command: String, error: io::Error },
    #[error(transparent)]
    View(#[from] crate::error::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Runs a command.
pub(crate) fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Host(options) => Ok(host::run(options, crate::RUNTIME_SHUTDOWN_MAX)?),
        Command::Run(options) => run::run(options),
        Command::View(command) => Ok(crate::run(view::run(command))?),
        Command::Child(options) => Err(run::become_child(&options)),
    }
}
