//! Man pages and shell completions, generated from the commands' help texts: for users and for packages.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::CommandFactory as _;
use clap_complete::Shell;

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

/// Writes a man page for each command, and the completions.
pub(crate) fn write(options: &ManualOptions) -> Result<(), Error> {
    let directory: &Path = &options.directory;
    std::fs::create_dir_all(directory)?;
    clap_mangen::generate_to(Cli::command(), directory)?;
    for shell in SHELLS {
        clap_complete::generate_to(shell, &mut Cli::command(), PROGRAM, directory)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_and_every_shell_its_completions() {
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
        ] {
            let text = std::fs::read_to_string(options.directory.join(name)).unwrap();
            assert!(text.contains("levada"), "{name}");
        }
    }
}
