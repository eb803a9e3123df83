//! `levada quotas`: shows and changes the quotas of accounts.

use clap::{Args, Subcommand};
use levada_admin_model::quotas::{AccountQuotas, LimitInput, Quota, QuotaList, SetQuotas};
use levada_types::AccountId;
use serde_json::{Value, json};

use crate::cluster::CommonArgs;
use crate::display::print;
use crate::document::parse;
use crate::error::Error;
use crate::view::table_of;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the default limits, and the usage and limits of each account.
    #[command(after_help = "\
Examples:
  levada quotas list
  levada quotas list --json")]
    List {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show the usage and limits of one account.
    #[command(after_help = "\
Examples:
  levada quotas show                 # your own account
  levada quotas show 111122223333    # another account (operators only)")]
    Show {
        /// The 12-digit account ID [default: the account of your access key]
        #[arg(value_parser = |text: &str| text.trim().replace('-', "").parse::<AccountId>())]
        account: Option<AccountId>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Set cluster-wide limits for one account, or the default for all accounts.
    #[command(after_help = "\
Limits that you omit are unchanged. `unlimited` exempts an account from the default.

Examples:
  levada quotas set default --stored-bytes 10GB --requests-per-second 1000
  levada quotas set 111122223333 --bytes-per-second 20MiB --connections 200
  levada quotas set 111122223333 --stored-bytes unlimited")]
    Set {
        /// The 12-digit account ID, or `default`.
        account: String,
        #[command(flatten)]
        limits: NewLimits,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Remove an account's overrides, or the default limits.
    #[command(after_help = "\
Examples:
  levada quotas unset 111122223333 --connections    # use the default connection limit
  levada quotas unset 111122223333                  # use all default limits
  levada quotas unset default                       # remove all default limits")]
    Unset {
        /// The 12-digit account ID, or `default`.
        account: String,
        #[command(flatten)]
        selection: Selection,
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Args)]
#[group(required = true, multiple = true)]
pub(crate) struct NewLimits {
    /// Maximum data stored across all services and regions, before replication, such as 10GB or 1.5TiB.
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    stored_bytes: Option<String>,
    /// Maximum API requests per second. A batch counts as one request.
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    requests_per_second: Option<String>,
    /// Maximum bytes of request and response bodies per second, such as 20MB.
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    bytes_per_second: Option<String>,
    /// Maximum number of open connections.
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    connections: Option<String>,
    /// Maximum memory that the account's resource definitions take on each node. Unless you set it, the limit is 384MiB.
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    metadata_bytes: Option<String>,
}

#[derive(Args)]
pub(crate) struct Selection {
    /// Remove the storage limit.
    #[arg(long)]
    stored_bytes: bool,
    /// Remove the request rate limit.
    #[arg(long)]
    requests_per_second: bool,
    /// Remove the byte rate limit.
    #[arg(long)]
    bytes_per_second: bool,
    /// Remove the connection limit.
    #[arg(long)]
    connections: bool,
    /// Restore the default metadata limit.
    #[arg(long)]
    metadata_bytes: bool,
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let (common, operation, request) = match command {
        Command::List { common } => (common, "quotas/list", json!({})),
        Command::Show { account, common } => {
            let access_key = match account {
                Some(account) => account.to_string(),
                None => {
                    let credentials = common.node.client().await?.credentials().await?;
                    credentials.map(|keys| keys.access_key).unwrap_or_default()
                }
            };
            (common, "quotas/show", json!({ "access_key": access_key }))
        }
        Command::Set {
            account,
            limits,
            common,
        } => {
            let values = [
                limits.stored_bytes,
                limits.requests_per_second,
                limits.bytes_per_second,
                limits.connections,
                limits.metadata_bytes,
            ];
            let limits = Quota::ALL.into_iter().zip(values);
            let limits = limits
                .filter_map(|(quota, text)| Some((quota, Some(LimitInput::Text(text?)))))
                .collect();
            (common, "quotas/set", json!(SetQuotas { account, limits }))
        }
        Command::Unset {
            account,
            selection,
            common,
        } => {
            let flags = [
                selection.stored_bytes,
                selection.requests_per_second,
                selection.bytes_per_second,
                selection.connections,
                selection.metadata_bytes,
            ];
            let selected = Quota::ALL
                .into_iter()
                .filter(|quota| flags[*quota as usize] || !flags.contains(&true));
            let limits = selected.map(|quota| (quota, None)).collect();
            (common, "quotas/set", json!(SetQuotas { account, limits }))
        }
    };
    let response: Value = common.node.admin(operation, &request).await?;
    Ok(print(&if common.json {
        format!("{response}\n")
    } else {
        render(&parse(&response)?)
    })?)
}

fn render(list: &QuotaList) -> String {
    let mut rows = Vec::new();
    if let Some(default) = list.default {
        for quota in Quota::ALL {
            let limit = amount(quota, default[quota], "unlimited");
            rows.push(["default", quota.name(), "-", &limit, "-", "-"].map(str::to_owned));
        }
    }
    for AccountQuotas { account, quotas } in &list.accounts {
        for quota in Quota::ALL {
            let status = quotas[quota];
            let is_full =
                quota.is_capacity() && status.limit.is_some() && status.usage >= status.limit;
            let state = match (is_full, status.throttled) {
                (true, _) => "full",
                (false, true) => "recently throttled",
                (false, false) => "ok",
            };
            let (usage, limit) = (
                amount(quota, status.usage, "-"),
                amount(quota, status.limit, "unlimited"),
            );
            let source = if status.overridden {
                "override"
            } else {
                "default"
            };
            rows.push(
                [
                    account.as_str(),
                    quota.name(),
                    &usage,
                    &limit,
                    source,
                    state,
                ]
                .map(str::to_owned),
            );
        }
    }
    let mut text = table_of(
        ["ACCOUNT", "QUOTA", "USAGE", "LIMIT", "SOURCE", "STATUS"],
        &rows,
        Clone::clone,
    );
    if list.unmeasured_partitions > 0 {
        text += &format!(
            "\nStored bytes may be out of date: failed to measure {} of the partitions. See `levada cluster status`.\n",
            list.unmeasured_partitions
        );
    }
    text
}

/// Round decimal sizes are printed in decimal units, so that a limit appears as it was entered.
fn amount(quota: Quota, value: Option<u64>, absent: &str) -> String {
    match value {
        None => absent.to_owned(),
        Some(count) if !quota.is_in_bytes() => count.to_string(),
        Some(bytes) => {
            let exponent = bytes.max(1).ilog10();
            let is_decimal = bytes.is_multiple_of(10_u64.pow(exponent.saturating_sub(2)));
            let (base, units) = if is_decimal {
                (1_000_u64, ["B", "kB", "MB", "GB", "TB", "PB", "EB"])
            } else {
                (1_024, ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"])
            };
            let power = bytes.max(1).ilog(base);
            let scaled = bytes as f64 / base.pow(power) as f64;
            format!(
                "{} {}",
                (scaled * 100.0).round() / 100.0,
                units[power as usize]
            )
        }
    }
}
