//! `levada auth`: manages the authentication mode and root keys, on a node's machine.

use clap::Subcommand;
use levada_admin_model::auth::{Mode, RootKey};
use serde_json::{Value, json};

use crate::cluster::CommonArgs;
use crate::display::print;
use crate::document::parse;
use crate::error::Error;

/// What can be said of keys.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show or change the cluster's authentication mode.
    #[command(after_help = "Examples:
  levada auth mode           # show the current mode
  levada auth mode report    # allow all requests, but log those that would be denied
  levada auth mode enforce   # deny requests without valid credentials and permissions")]
    Mode {
        /// New mode: `open` (allow all requests), `report` (allow all, but log those that would be
        /// denied) or `enforce`. Omit it to show the current mode.
        mode: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Create an access key for an account's root user. The secret key is shown only once.
    #[command(after_help = "Examples:
  levada auth root-key                          # for the default account, even if all its keys are lost
  levada auth root-key --account 111122223333   # for another account")]
    RootKey {
        /// 12-digit account ID [default: the node's default account]
        #[arg(long, value_name = "ACCOUNT")]
        account: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Mode { mode, common } => {
            let client = common.node.client().await?;
            let response = client
                .admin::<Value>("auth/mode", &json!({ "mode": mode }))
                .await?;
            if common.json {
                return Ok(print(&format!("{response}\n"))?);
            }
            Ok(print(&match parse::<Mode>(&response)?.mode {
                Some(mode) => format!("{mode}\n"),
                None => "no cluster-wide mode is set; each node uses the mode in its own \
                     configuration\n"
                    .to_owned(),
            })?)
        }
        Command::RootKey { account, common } => {
            let client = common.node.client().await?;
            let response = client
                .admin::<Value>("auth/root-key", &json!({ "account": account }))
                .await?;
            if common.json {
                return Ok(print(&format!("{response}\n"))?);
            }
            let key: RootKey = parse(&response)?;
            Ok(print(&format!(
                "export AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={}\n",
                key.access_key_id, key.secret_access_key
            ))?)
        }
    }
}
