//! `levada rules test` and `levada functions test-filter`.

use clap::{Args, Subcommand};
use levada_admin_model::patterns::PatternTest;
use serde_json::json;

use super::{AccountArgs, format_document, table_of};
use crate::display::one_line;
use crate::error::Error;

/// The size of the largest message.
const INPUT_BYTES_MAX: u64 = 1 << 20;
const REASON_CHARS_MAX: usize = 1_000;

#[derive(Subcommand)]
pub(crate) enum RulesCommand {
    /// Show which rules match an event and why the others do not, without sending it.
    #[command(
        after_help = r#"Specify the event as a target receives it, or as an entry of PutEvents.

Example:
  levada rules test '{"source": "shop", "detail-type": "Order", "detail": {"total": 12}}'"#
    )]
    Test {
        /// Event bus name.
        #[arg(long, default_value = "default")]
        bus: String,
        #[command(flatten)]
        sample: Sample,
    },
}

#[derive(Args)]
pub(crate) struct Sample {
    /// The event or message body, or `-` to read it from standard input.
    event: String,
    /// Also test this draft pattern.
    #[arg(long, value_name = "JSON")]
    pattern: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

pub(crate) async fn run(RulesCommand::Test { bus, sample }: RulesCommand) -> Result<(), Error> {
    Ok(crate::display::print(
        &sample.test("rules/try", &bus, "rule").await?,
    )?)
}

impl Sample {
    /// `noun` says what the resource `name` has patterns for.
    pub(crate) async fn test(
        self,
        operation: &str,
        name: &str,
        noun: &str,
    ) -> Result<String, Error> {
        let event = if self.event == "-" {
            read_input()?
        } else {
            self.event
        };
        let response = self
            .args
            .query(
                operation,
                json!({ "name": name, "record": event, "policy": self.pattern }),
            )
            .await?;
        format_document(&self.args.common, &response, |test: &PatternTest| {
            if test.results.is_empty() {
                return format!(
                    "{name} has no {noun} to test in this region; specify a draft with --pattern\n"
                );
            }
            table_of([noun, "matches", "reason"], &test.results, |result| {
                [
                    result.name.clone(),
                    if result.matches { "yes" } else { "no" }.to_owned(),
                    one_line(result.reason.as_deref().unwrap_or("-"), REASON_CHARS_MAX),
                ]
            })
        })
    }
}

fn read_input() -> Result<String, Error> {
    levada_types::read_text_from(std::io::stdin(), INPUT_BYTES_MAX)
        .map_err(|error| Error::Message(format!("failed to read standard input: {error}")))
}
