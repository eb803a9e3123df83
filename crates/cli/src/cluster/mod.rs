//! `levada cluster`: inspects and manages a cluster.
//!
//! Each change is one request, which the cluster then carries out by itself, so interrupting a command only stops the
//! watching. Progress goes to standard error and results to standard output.

mod readdress;
mod status;
mod watch;

use clap::{Args, Subcommand};
use levada_admin_model::cluster::{AffectedNode, PartitionCount, PeerAddresses, Transfer};
use levada_admin_model::status::Status;
use serde_json::{Value, json};

use crate::connection::NodeArgs;
use crate::display::print;
use crate::document::parse;
use crate::error::Error;
pub(crate) use status::align;

/// The node to query, and the output format.
#[derive(Args)]
pub(crate) struct CommonArgs {
    #[command(flatten)]
    pub(crate) node: NodeArgs,
    /// Print the output as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The subcommands for a cluster.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the cluster's nodes, partitions, leaders and replication lag, as seen by one node.
    #[command(after_help = "Node columns:
  node        Host name, or the ID if several nodes share a host
  peers       Address for traffic between nodes
  clients     Address for API requests
  leads       Number of partitions that the node leads
  replicas    Number of partition replicas on the node (omitted if every node has all partitions)

Partition columns:
  term        Current Raft term
  last        Index of the last Raft log entry
  applied     Index of the last applied log entry
  lag         Followers that are behind the leader, as NODE:ENTRIES
  replicas    Nodes that store the partition (omitted if every node has all partitions)

Examples:
  levada cluster status
  levada cluster status --endpoint http://10.0.0.2:4566
  levada cluster status --json | jq '.partitions[] | select(.leader == null)'")]
    Status {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Transfer leadership of a partition to a node. The node remains the preferred leader until
    /// the next `levada cluster rebalance`.
    #[command(after_help = "\
Example:
  levada cluster transfer --partition 3 --to 10.0.0.2:7100")]
    Transfer {
        /// Partition number, as shown by `levada cluster status`.
        #[arg(long, value_name = "P")]
        partition: u32,
        /// Name, ID or peer address of the new leader.
        #[arg(long, value_name = "NODE")]
        to: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Spread partition leaders across the nodes, undoing manual leadership transfers.
    #[command(after_help = "\
Examples:
  levada cluster rebalance --dry-run
  levada cluster rebalance")]
    Rebalance {
        /// Show which leaders would move, without moving them.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Move all partition leaders off a node, for example before maintenance.
    ///
    /// The node keeps its replicas and still votes, but leads no partitions until you run `levada
    /// cluster undrain`.
    #[command(after_help = "Examples:
  levada cluster drain 10.0.0.2:7100     # before maintenance
  levada cluster undrain 10.0.0.2:7100   # after maintenance")]
    Drain {
        /// Name, ID or peer address of the node to drain.
        node: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Allow a drained node to lead partitions again.
    Undrain {
        /// Name, ID or peer address of the drained node.
        node: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Add a node to the cluster. Run this command first, then start the node with an empty data
    /// directory.
    #[command(after_help = "Example:
  levada cluster add 10.0.0.4:7100

  # On the new machine, list all nodes including the new one in peers.members, then start it
  levada serve --config /etc/levada.toml

  # Wait until the new node has received its replicas
  levada cluster wait")]
    Add {
        /// Peer address (HOST:PORT) of the new node, as in its peers.address setting.
        address: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Permanently remove a node from the cluster. Other nodes take over its partitions, then its
    /// process exits.
    #[command(after_help = "Example:
  levada cluster remove 10.0.0.4:7100

Point --endpoint at a node that stays in the cluster.
You can remove a node that is down if the remaining nodes form a majority.")]
    Remove {
        /// Name, ID or peer address of the node to remove.
        node: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Replace a node whose disk has failed or will be erased. Prints the steps to follow, then
    /// waits for the replacement to finish.
    #[command(after_help = "\
Example:
  levada cluster replace 10.0.0.2:7100")]
    Replace {
        /// Name, ID or peer address of the node to replace.
        node: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Increase the number of partitions. New resources use them, and busy standard queues and topics can gain them.
    #[command(after_help = "Example:
  levada cluster partitions 48

The number of partitions cannot be decreased. Existing data is not moved.")]
    Partitions {
        /// New total number of partitions.
        #[arg(value_name = "COUNT")]
        count: u32,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Change peer addresses in a stopped node's data directory.
    ///
    /// Stop all nodes, run the same command on each, update peers.members, and start the nodes.
    #[command(after_help = "Example:
  levada cluster readdress --data /data 10.0.0.1:7100=10.1.0.1:7100 10.0.0.2:7100=10.1.0.2:7100 10.0.0.3:7100=10.1.0.3:7100

The cluster retains its identity. To run a copy beside the original, use `levada recover` instead.")]
    Readdress(readdress::Options),
    /// Wait for the current membership change and all replica moves to finish.
    Wait {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Cancel the current membership change, if the node has not yet joined or left.
    Cancel {
        #[command(flatten)]
        common: CommonArgs,
    },
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Status { common } => {
            let document = common.node.status::<Value>().await?;
            let text = if common.json {
                format!("{document:#}\n")
            } else {
                status::table(&parse(&document)?)
            };
            print(&text)?;
            Ok(())
        }
        Command::Transfer {
            partition,
            to,
            common,
        } => {
            let body = json!({ "partition": partition, "to": to });
            let done = operate(&common, "cluster/transfer", &body).await?;
            let Transfer { leader, .. } = parse(&done)?;
            let leader = name_of(&common, &leader).await;
            let said = format!("partition {partition} is led by {leader}");
            print_result(&common, &done, &said)
        }
        Command::Readdress(options) => readdress::run(&options),
        Command::Rebalance { dry_run, common } => rebalance(dry_run, &common).await,
        Command::Drain { node, common } => {
            let done = operate(&common, "cluster/drain", &json!({ "node": node })).await?;
            let AffectedNode { node } = parse(&done)?;
            watch::until_drained(&common.node, &node).await?;
            let node = name_of(&common, &node).await;
            print_result(
                &common,
                &done,
                &format!(
                    "{node} is drained and leads no partitions; undo with `levada cluster \
                     undrain {node}`"
                ),
            )
        }
        Command::Undrain { node, common } => {
            let done = operate(&common, "cluster/undrain", &json!({ "node": node })).await?;
            let AffectedNode { node } = parse(&done)?;
            let node = name_of(&common, &node).await;
            print_result(
                &common,
                &done,
                &format!(
                    "{node} is no longer drained; it will resume leading partitions in a few \
                     seconds"
                ),
            )
        }
        Command::Add { address, common } => {
            let done = operate(&common, "cluster/add", &json!({ "address": address })).await?;
            let PeerAddresses { mut members } = parse(&done)?;
            members.push(address.clone());
            let members = members.join(",");
            print_result(
                &common,
                &done,
                &format!(
                    "the cluster is waiting for a new node at {address}. Start the node with an \
                     empty data directory,\n  LEVADA_PEERS_MEMBERS={members} \
                     LEVADA_PEERS_ADDRESS={address}\nthe cluster's peer secret or a certificate, and its \
                     own http.listen, peers.listen and data_dir; then run `levada cluster wait`"
                ),
            )
        }
        Command::Remove { node, common } => {
            let done = operate(&common, "cluster/remove", &json!({ "node": node })).await?;
            let AffectedNode { node } = parse(&done)?;
            let node = name_of(&common, &node).await;
            watch::until_settled(&common.node).await?;
            let left = parse::<Status>(&common.node.status().await?)?.members.len();
            print_result(
                &common,
                &done,
                &format!(
                    "{node} was removed and its process will exit. Remaining nodes: {left}; node \
                     failures tolerated: {}. Remove its address from peers.members on the other \
                     nodes before restarting them",
                    left.saturating_sub(1) / 2
                ),
            )
        }
        Command::Replace { node, common } => {
            let done = operate(&common, "cluster/replace", &json!({ "node": node })).await?;
            let AffectedNode { node } = parse(&done)?;
            let node = name_of(&common, &node).await;
            watch::print_progress(&format!(
                "stop {node} if it is running, erase or replace its data directory, then start \
                 it with the same configuration"
            ))?;
            watch::until_settled(&common.node).await?;
            print_result(
                &common,
                &done,
                &format!("{node} was replaced, and the new node has caught up"),
            )
        }
        Command::Partitions { count, common } => {
            let done = operate(&common, "cluster/partitions", &json!({ "count": count })).await?;
            watch::until_settled(&common.node).await?;
            print_result(
                &common,
                &done,
                &format!(
                    "the cluster has {count} partitions (previously {}); only new queues use the \
                     added partitions",
                    parse::<PartitionCount>(&done)?.before
                ),
            )
        }
        Command::Wait { common } => {
            watch::until_settled(&common.node).await?;
            print_result(
                &common,
                &json!({}),
                "no membership change or replica move is in progress",
            )
        }
        Command::Cancel { common } => {
            let done = operate(&common, "cluster/cancel", &json!({})).await?;
            print_result(&common, &done, "the membership change was cancelled")
        }
    }
}

async fn rebalance(dry_run: bool, common: &CommonArgs) -> Result<(), Error> {
    let status: Status = parse(&common.node.status().await?)?;
    let moves = watch::misplaced(&status, |p| p.default_leader.as_ref());
    if !dry_run {
        operate(common, "cluster/rebalance", &json!({})).await?;
    }
    let names = status.names();
    for (partition, from, to) in &moves {
        let (from, to) = (names.name(from), names.name(to));
        watch::print_progress(&format!("partition {partition}: {from} -> {to}"))?;
    }
    if !dry_run {
        watch::until_balanced(&common.node).await?;
    }
    let document = json!({
        "moves": moves.iter().map(|(p, from, to)| json!({ "partition": p, "from": from, "to": to })).collect::<Vec<_>>(),
    });
    let said = match (moves.len(), dry_run) {
        (0, _) => "every partition has its preferred leader".to_owned(),
        (count, true) => format!("{count} leaders would move"),
        (count, false) => {
            format!("{count} leaders moved; every partition has its preferred leader")
        }
    };
    print_result(common, &document, &said)
}

/// The name of a member. Falls back to its ID, so that a completed operation is not reported as failed.
async fn name_of(common: &CommonArgs, id: &str) -> String {
    let status = common.node.status::<Status>().await.unwrap_or_default();
    status.names().name(id).to_owned()
}

/// Calls an admin operation on the selected node.
async fn operate(common: &CommonArgs, name: &str, body: &Value) -> Result<Value, Error> {
    Ok(common.node.admin(name, body).await?)
}

/// Prints the result of a command as JSON or text.
fn print_result(common: &CommonArgs, document: &Value, words: &str) -> Result<(), Error> {
    let text = if common.json {
        format!("{document:#}\n")
    } else {
        format!("{words}\n")
    };
    print(&text)?;
    Ok(())
}
