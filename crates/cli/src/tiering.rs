//! `levada tiering`: the state of tiered storage.

use clap::Subcommand;
use levada_admin_model::tiering::{NodeTiering, Tiering};
use serde_json::{Value, json};

use crate::cluster::CommonArgs;
use crate::display::{format_bytes, one_line, print};
use crate::document::or_dash;
use crate::error::Error;
use crate::view::{format_document, table_of};

/// The length at which a store's error message is cut.
const ERROR_CHARS_MAX: usize = 600;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show how much data is in the object store and on each node, and any errors.
    #[command(after_help = "\
Examples:
  levada tiering status
  levada tiering status --json | jq .object_bytes")]
    Status {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Let a cluster whose data directories were moved upload and delete tiered objects again.
    #[command(after_help = "\
Examples:
  levada tiering adopt

A copy of a data directory does not write to the original's tiering prefix. Run this command only if the
original will never run again: this cluster will delete objects that the original may need.")]
    Adopt {
        #[command(flatten)]
        common: CommonArgs,
    },
}

pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let (common, operation) = match &command {
        Command::Status { common } => (common, "tiering/status"),
        Command::Adopt { common } => (common, "tiering/adopt"),
    };
    let client = common.node.client().await?;
    let document: Value = client.admin(operation, &json!({})).await?;
    let text = match command {
        Command::Status { .. } => format_document(common, &document, render)?,
        Command::Adopt { .. } if common.json => format!("{document}\n"),
        Command::Adopt { .. } => {
            "this cluster now owns its tiering prefix; any previous owner stops writing to it\n"
                .to_owned()
        }
    };
    Ok(print(&text)?)
}

fn render(tiering: &Tiering) -> String {
    if !tiering.is_in_use() {
        return "Tiered storage is off. To enable it, set tiering.url on every node.\n".to_owned();
    }
    let mut out = format!(
        "Objects: {} ({})\nPending deletes: {}\n",
        tiering.objects,
        format_bytes(tiering.object_bytes),
        tiering.pending_deletes
    );
    if tiering.inherited_objects > 0 {
        out += &format!("Inherited objects: {}\n", tiering.inherited_objects);
    }
    out.push('\n');
    out += &table_of(
        ["node", "store", "local", "limit", "status"],
        &tiering.nodes,
        |node| {
            [
                node.label().to_owned(),
                or_dash(node.url.as_ref()),
                or_dash(node.url.is_some().then(|| format_bytes(node.local_bytes))),
                or_dash(node.local_bytes_limit.map(format_bytes)),
                one_line(status(node), ERROR_CHARS_MAX),
            ]
        },
    );
    out
}

fn status(node: &NodeTiering) -> &str {
    match node.error.as_ref().or(node.damage.as_ref()) {
        Some(error) => error,
        None if !node.reachable => "unreachable",
        None if node.url.is_none() => "not configured",
        None => "ok",
    }
}
