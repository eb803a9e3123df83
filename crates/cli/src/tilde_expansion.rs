//! Expands `~` in every path argument. A shell leaves it unchanged in `--option=~/path`, and so does a service manager.

use std::any::TypeId;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{Command, Parser};

/// Parses the command line, or exits with a usage error.
pub(crate) fn parse<T: Parser>() -> T {
    let mut command = expanding(T::command());
    let mut matches = command.get_matches_mut();
    T::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.format(&mut command).exit())
}

fn expanding(command: Command) -> Command {
    let parser = PathBufValueParser::new().try_map(|path| {
        levada_client::expand_home(&path).map_err(|expected| format!("expected {expected}"))
    });
    command.mut_subcommands(expanding).mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(parser.clone())
        } else {
            argument
        }
    })
}
