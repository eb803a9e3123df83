//! `levada queues release`, and the description of blocked FIFO groups.

use clap::Args;
use levada_admin_model::queues::{QueueDetails, Released};
use serde_json::json;

use super::{AccountArgs, format_document};
use crate::display::format_duration;
use crate::error::Error;

#[derive(Args)]
#[command(after_help = "\
A consumer that is still running may then process a message twice.

Examples:
  levada queues release orders.fifo --group customer-7
  levada queues release orders 0b1c7a52-6e0d-4f7c-9d55-3c1e8a7f42b9")]
pub(crate) struct Release {
    /// Queue name.
    name: String,
    /// The IDs of the messages.
    #[arg(required_unless_present = "group")]
    message_ids: Vec<String>,
    /// Release the in-flight messages of this FIFO group.
    #[arg(
        long,
        value_name = "ID",
        conflicts_with = "message_ids",
        allow_hyphen_values = true
    )]
    group: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

impl Release {
    pub(super) async fn run(self) -> Result<String, Error> {
        let request =
            json!({ "name": self.name, "messages": self.message_ids, "group": self.group });
        format_document(
            &self.args.common,
            &self.args.query("queues/release-messages", request).await?,
            |result: &Released| format!("released {}\n", result.released.join(", ")),
        )
    }
}

/// A group ID is printable ASCII, which includes quotes.
pub(crate) fn release_command(queue: &str, group: &str) -> String {
    format!(
        "levada queues release {queue} --group '{}'",
        group.replace('\'', r"'\''")
    )
}

pub(super) fn blocked_groups(details: &QueueDetails) -> String {
    let lines = details.blocked_groups.iter().map(|blocked| {
        let remaining = format_duration(blocked.visible_at_ms.saturating_sub(details.origin.at_ms));
        format!("group {} is blocked: {} waiting for message {}, which is in flight for another {remaining}\n  if its consumer has stopped, run: {}\n", blocked.group, blocked.blocked_messages, blocked.message_id, release_command(&details.queue.name, &blocked.group))
    });
    lines.collect()
}
