//! Man pages and shell completions, generated from the commands' help texts: for users and for packages.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Arg, Command, CommandFactory as _};
use clap_complete::Shell;
use serde_json::{Value, json};

use super::Cli;
use crate::error::Error;

/// The program's name in the shell.
const PROGRAM: &str = "levada";

/// The shells whose completions are written to files.
const SHELLS: [Shell; 3] = [Shell::Bash, Shell::Zsh, Shell::Fish];

#[derive(clap::Args)]
pub(crate) struct CompletionOptions {
    /// Shell to generate the completion script for.
    shell: Shell,
}

#[derive(clap::Args)]
pub(crate) struct ManualOptions {
    /// Output directory; created if it does not exist.
    directory: PathBuf,
}

/// Prints the completion script of a shell.
pub(crate) fn complete(options: &CompletionOptions) -> Result<(), Error> {
    let mut script = Vec::new();
    clap_complete::generate(options.shell, &mut Cli::command(), PROGRAM, &mut script);
    std::io::stdout().write_all(&script)?;
    Ok(())
}

/// Writes a man page for each command, the completions, and `commands.json` for `scripts/reference`.
pub(crate) fn write(options: &ManualOptions) -> Result<(), Error> {
    let directory: &Path = &options.directory;
    std::fs::create_dir_all(directory)?;
    clap_mangen::generate_to(Cli::command(), directory)?;
    for shell in SHELLS {
        clap_complete::generate_to(shell, &mut Cli::command(), PROGRAM, directory)?;
    }
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();
    let description = describe_command(&command).to_string();
    std::fs::write(directory.join("commands.json"), description)?;
    Ok(())
}

/// The help of a built command and of its visible subcommands.
fn describe_command(command: &Command) -> Value {
    let arguments = command.get_arguments().filter(|each| !each.is_hide_set());
    let commands = command.get_subcommands().filter(|each| !each.is_hide_set());
    let about = command.get_long_about().or(command.get_about());
    let after_help = command.get_after_long_help().or(command.get_after_help());
    json!({
        "name": command.get_bin_name().unwrap_or(PROGRAM),
        "about": about.map(ToString::to_string),
        "usage": command.clone().render_usage().to_string(),
        "after_help": after_help.map(ToString::to_string),
        "arguments": arguments.map(describe_argument).collect::<Value>(),
        "commands": commands.map(describe_command).collect::<Value>(),
    })
}

fn describe_argument(argument: &Arg) -> Value {
    let help = argument.get_long_help().or(argument.get_help());
    let defaults = argument.get_default_values().iter();
    let values = argument.get_possible_values();
    let values = values.iter().filter(|value| !value.is_hide_set());
    let values =
        values.map(|value| json!([value.get_name(), value.get_help().map(ToString::to_string)]));
    json!({
        "syntax": argument.to_string(),
        "short": argument.get_short(),
        "aliases": argument.get_visible_aliases(),
        "help": help.map(ToString::to_string),
        "takes_value": argument.get_action().takes_values(),
        "defaults": defaults.map(|value| value.to_string_lossy()).collect::<Value>(),
        "variable": argument.get_env().map(|name| name.to_string_lossy()),
        "values": values.collect::<Value>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn man_pages_and_completions_are_generated() {
        let directory = tempfile::tempdir().unwrap();
        let options = ManualOptions {
            directory: directory.path().join("manual"),
        };
        write(&options).unwrap();
        for name in [
            "levada.1",
            "levada-serve.1",
            "levada-queues-peek.1",
            "levada.bash",
            "_levada",
            "levada.fish",
            "commands.json",
        ] {
            let text = std::fs::read_to_string(options.directory.join(name)).unwrap();
            assert!(text.contains("levada"), "{name}");
        }
    }
}
