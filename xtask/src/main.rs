//! Repository maintenance commands: `verify`, `fix` and `tidy`.
//!
//! `verify` only reads, `fix` writes, and `tidy` is the step of `verify` that checks this repository's own rules. CI
//! and developers run the same commands, as `cargo xtask <name>` (an alias in `.cargo/config.toml`).
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line tool prints its output"
)]

mod steps;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <verify|fix|tidy>

  verify   formatting, clippy, tidy, and cargo-deny's offline checks; changes no file
           --all: run clippy with the default features, and also on clients/rust
  fix      compile proto/, format, apply clippy's fixes
  tidy     check repository rules: crate layers, file headers, lengths, paths, modes
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let root = root();
    let passed = match arguments
        .iter()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .as_slice()
    {
        ["verify"] => steps::verify(&root, false),
        ["verify", "--all"] => steps::verify(&root, true),
        ["fix"] => steps::fix(&root),
        ["tidy"] => tidy::report(&root),
        ["help" | "--help" | "-h"] => {
            print!("{USAGE}");
            true
        }
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// The repository root, which is the parent of this package's directory.
fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().unwrap_or(package).to_path_buf()
}
