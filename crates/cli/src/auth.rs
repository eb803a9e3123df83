//! `levada auth`: manages the authentication mode and root keys, on a node's machine.

use clap::Subcommand;
use levada_admin_model::auth::{Mode, Revocation, RootKey};
use serde_json::{Value, json};

use crate::cluster::CommonArgs;
use crate::connection::warn;
use crate::display::print;
use crate::document::parse;
use crate::error::Error;

/// The subcommands of `levada auth`.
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
  levada auth root-key --account 111122223333   # for another account
  levada auth root-key --replace                # also revoke the existing keys and their sessions")]
    RootKey {
        /// 12-digit account ID [default: the node's default account]
        #[arg(long, value_name = "ACCOUNT")]
        account: Option<String>,
        /// Revoke the root's other keys, and end the sessions that they have issued.
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Revoke all access keys of an account's root user, and end the sessions that they have issued.
    #[command(after_help = "Example:
  levada auth revoke-root-keys --account 111122223333

The account's IAM users and roles keep their access.")]
    RevokeRootKeys {
        /// 12-digit account ID.
        #[arg(long, value_name = "ACCOUNT")]
        account: String,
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
        Command::RootKey {
            account,
            replace,
            common,
        } => {
            let client = common.node.client().await?;
            let mut request = json!({ "account": account });
            // Nodes up to version 0.4.0 reject this member.
            if replace {
                request["replace"] = json!(true);
            }
            let response = client.admin::<Value>("auth/root-key", &request).await?;
            let key: RootKey = parse(&response)?;
            print(&if common.json {
                format!("{response}\n")
            } else {
                format!(
                    "export AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={}\n",
                    key.access_key_id, key.secret_access_key
                )
            })?;
            key.revocation.as_ref().map_or(Ok(()), report)
        }
        Command::RevokeRootKeys { account, common } => {
            let client = common.node.client().await?;
            let response = client
                .admin::<Value>("auth/revoke-root-keys", &json!({ "account": account }))
                .await?;
            if common.json {
                print(&format!("{response}\n"))?;
            }
            report(&parse(&response)?)
        }
    }
}

/// Lists the revoked keys. Fails if the root still has an old key.
fn report(revocation: &Revocation) -> Result<(), Error> {
    let (account, ids) = (&revocation.account, &revocation.revoked_key_ids);
    warn(&match ids.is_empty() {
        true => {
            format!("ended the root sessions of account {account}, which had no stored root keys")
        }
        false => format!(
            "revoked the root keys {} of account {account}, and ended its root sessions",
            ids.join(", ")
        ),
    });
    match &revocation.configured_key_id {
        None => Ok(()),
        Some(id) => Err(Error::Message(format!(
            "the root key {id} is still valid, because it is in the node's configuration; change or remove root.access_key and root.secret_key on every node, restart them, and run this command again"
        ))),
    }
}
