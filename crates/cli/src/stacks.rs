//! `levada stacks`: checks CloudFormation templates.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Subcommand;
use serde_json::json;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the parts of a CloudFormation or SAM template that Levada rejects or ignores.
    ///
    /// Needs no running node. Exits with status 1 if the template cannot be deployed.
    #[command(after_help = "Examples:
  levada stacks check template.yaml
  levada stacks check cdk.out/Orders.template.json --parameter Stage=prod")]
    Check {
        /// The template, in JSON or YAML.
        file: PathBuf,
        /// Check with this parameter value instead of the default. Can be repeated.
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_parameter)]
        parameter: Vec<(String, String)>,
        /// Print the result as JSON.
        #[arg(long)]
        json: bool,
    },
}

fn parse_parameter(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

pub(crate) fn run(
    Command::Check {
        file,
        parameter,
        json,
    }: Command,
) -> io::Result<ExitCode> {
    let findings = levada_server::check_template_file(&file, &parameter.into_iter().collect())
        .map_err(io::Error::other)?;
    let mut out = io::stdout().lock();
    if json {
        writeln!(
            out,
            "{:#}",
            json!({"errors": findings.errors, "ignored": findings.ignored})
        )?;
    } else {
        for (label, lines) in [("error", &findings.errors), ("ignored", &findings.ignored)] {
            for line in lines {
                writeln!(out, "{label}: {}", line.replace(char::is_control, " "))?;
            }
        }
        let verb = if findings.errors.is_empty() {
            "can"
        } else {
            "cannot"
        };
        writeln!(out, "Levada {verb} deploy this template.")?;
    }
    Ok(ExitCode::from(u8::from(!findings.errors.is_empty())))
}
