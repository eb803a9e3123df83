//! `levada upgrade`: decides when an upgrade can no longer be rolled back.

use clap::Subcommand;
use levada_admin_model::status::Status;
use levada_admin_model::upgrade::Upgrade;
use serde_json::{Value, json};

use crate::cluster::{CommonArgs, align};
use crate::display::print;
use crate::document::{or_dash, parse};
use crate::error::Error;

/// The subcommands for upgrades.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the cluster's data format, the nodes' versions, and whether a rollback is possible.
    Status(CommonArgs),
    /// Hold the current data format until `levada upgrade finalize`, so that a rollback remains
    /// possible.
    ///
    /// Run it before or during an upgrade. To hold every upgrade, set upgrade.hold instead.
    Hold {
        /// Cancel the hold. If the rollback window has passed, the upgrade is then finalized
        /// automatically.
        #[arg(long)]
        cancel: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Switch to the new version's data format. After that, the upgrade cannot be rolled back.
    Finalize(CommonArgs),
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let (operation, input, common) = match command {
        Command::Status(common) => ("upgrade/status", json!({}), common),
        Command::Hold { cancel, common } if cancel => {
            ("upgrade/hold", json!({ "cancel": true }), common)
        }
        Command::Hold { common, .. } => ("upgrade/hold", json!({}), common),
        Command::Finalize(common) => ("upgrade/finalize", json!({}), common),
    };
    let document: Value = common.node.admin(operation, &input).await?;
    if common.json {
        return Ok(print(&format!("{document:#}\n"))?);
    }
    let upgrade: Upgrade = parse(&document)?;
    let status = common.node.status::<Status>().await.unwrap_or_default();
    let names = status.names();
    let heads = ["node", "version", "newest format", "upgrade.hold"];
    let mut rows = vec![heads.map(str::to_owned).to_vec()];
    for member in &upgrade.members {
        let version = member.version.as_deref();
        rows.push(vec![
            names.name(&member.node).to_owned(),
            version.unwrap_or("not responding").to_owned(),
            or_dash(member.format),
            or_dash(version.map(|_| member.holds)),
        ]);
    }
    let mut text = format!("{}\n\n", upgrade.summary());
    align(&mut text, &rows);
    Ok(print(&text)?)
}
