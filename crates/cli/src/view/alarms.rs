//! `levada alarms`: shows alarm states, and creates the recommended queue alarms.

use clap::Subcommand;
use levada_admin_model::alarms::{AlarmDetails, AlarmList, CreatedAlarms};
use serde_json::json;

use super::{AccountArgs, VALUE_CHARS_MAX, ago, format_document, table_of};
use crate::display::{one_line, print};
use crate::error::Error;

/// The subcommands for alarms.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// List alarms with their current state and the reason for it.
    #[command(after_help = "Columns:
  state    OK, ALARM or INSUFFICIENT_DATA
  since    Time of the last state change
  reason   Why the alarm is in this state

Examples:
  levada alarms list
  levada alarms list --json | jq '.alarms[] | select(.state == \"ALARM\")'")]
    List {
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Show an alarm's state, condition, actions and history.
    #[command(after_help = "\
Example:
  levada alarms show orders-wait")]
    Show {
        /// Alarm name.
        name: String,
        #[command(flatten)]
        args: AccountArgs,
    },
    /// Create recommended queue alarms, for old messages and for messages in dead-letter queues.
    #[command(after_help = "\
Examples:
  levada alarms ready --tell arn:aws:sns:us-east-1:000000000000:on-call
  levada alarms ready --tell arn:aws:sns:us-east-1:000000000000:on-call --queue orders --wait 30

The command is safe to repeat: it updates existing alarms of the same name and preserves their state.")]
    Ready {
        /// ARN of the SNS topic or Lambda function that the alarms notify.
        #[arg(long, value_name = "ARN")]
        tell: String,
        /// Create alarms only for this queue and its dead-letter queue [default: all queues]
        #[arg(long, value_name = "NAME")]
        queue: Option<String>,
        /// Alarm threshold for the age of a queue's oldest message, in seconds.
        #[arg(long, value_name = "SECS", default_value_t = 300)]
        wait: u32,
        #[command(flatten)]
        args: AccountArgs,
    },
}

/// Runs a command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let out = match command {
        Command::List { args } => args.list(("alarms/list", "alarms"), table).await?,
        Command::Show { name, args } => args.show("alarms/show", &name, page).await?,
        Command::Ready {
            tell: notify_arn,
            queue,
            wait,
            args,
        } => {
            let question = json!({ "name": queue, "to": notify_arn, "count": wait });
            let document = args.query("alarms/ready", question).await?;
            format_document(&args.common, &document, |CreatedAlarms { names }| {
                format!("{} alarms: {}\n", names.len(), names.join(", "))
            })?
        }
    };
    Ok(print(&out)?)
}

fn page(document: &AlarmDetails) -> String {
    let mut out = String::new();
    let mut say = |line: String| out.push_str(&(line + "\n"));
    say(format!(
        "{} is {}: {}",
        document.alarm.name,
        document.alarm.state,
        one_line(&document.alarm.reason, VALUE_CHARS_MAX * 2)
    ));
    say(match document.alarm.condition() {
        Some(condition) => format!("metric {}: {condition}", document.alarm.metric),
        None => format!("rule: {}", document.alarm.metric),
    });
    let alarm_actions = &document.alarm.actions;
    say(match (&alarm_actions[..], document.alarm.actions_enabled) {
        ([], _) => "actions: none".to_owned(),
        (_, false) => "actions: disabled".to_owned(),
        (alarm_actions, true) => format!("actions: {}", alarm_actions.join(", ")),
    });
    for item in &document.history {
        let when = ago(document.origin.at_ms, item.at_ms);
        say(format!(
            "{when}: {}",
            one_line(&item.summary, VALUE_CHARS_MAX)
        ));
    }
    out
}

fn table(document: &AlarmList) -> String {
    let columns = ["alarm", "state", "since", "reason"];
    table_of(columns, &document.alarms, |alarm| {
        [
            alarm.name.clone(),
            alarm.state.clone(),
            ago(document.origin.at_ms, alarm.since_ms),
            one_line(&alarm.reason, VALUE_CHARS_MAX),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::parse;

    #[test]
    fn alarms_are_formatted_as_table() {
        let document = json!({ "at_ms": 20_000, "alarms": [
            { "name": "orders-wait", "state": "ALARM", "since_ms": 2_000, "reason": "too old\u{1b}" },
        ]});
        let expected = "\
alarm        state  since     reason
orders-wait  ALARM  18 s ago  too old\\u{1b}
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }
}
