//! Waits for changes that the cluster carries out by itself, and writes a line to the standard error for each step.

use std::io::Write as _;
use std::time::{Duration, Instant};

use levada_admin_model::report::Report;
use levada_admin_model::status::{Change, Member, Partition, Status};
use serde_json::json;

use crate::connection::NodeArgs;
use crate::document::{or_dash, parse};
use crate::error::Error;

/// The number of replicas of a partition.
const REPLICAS: usize = 3;
/// How often the status is read.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How long a command waits. The cluster continues the change afterwards.
const WATCH_MAX: Duration = Duration::from_secs(1_800);
/// How long the queried node may be unreachable.
const UNREACHABLE_MAX: Duration = Duration::from_secs(20);

/// One line of progress.
pub(super) fn print_progress(line: &str) -> Result<(), Error> {
    writeln!(std::io::stderr(), "{line}")?;
    Ok(())
}

/// Returns when the node leads nothing.
pub(super) async fn until_drained(via: &NodeArgs, node: &str) -> Result<(), Error> {
    watch(async || {
        let document = parse::<Status>(&via.status().await?)?;
        let leads = document
            .members
            .iter()
            .find(|member| member.node == node)
            .map_or(0, |member| member.leads);
        let names = document.names();
        Ok((leads > 0).then(|| format!("{} still leads {leads} partitions", names.name(node))))
    })
    .await
}

/// Returns when every partition has its target leader.
pub(super) async fn until_balanced(via: &NodeArgs) -> Result<(), Error> {
    watch(async || {
        let left = misplaced(&parse::<Status>(&via.status().await?)?, |p| {
            p.preferred.as_ref()
        })
        .len();
        Ok((left > 0).then(|| format!("waiting for {left} leaders to move")))
    })
    .await
}

/// Returns when no membership change is in progress and every replica is on a node of its partition's replica set.
pub(super) async fn until_settled(via: &NodeArgs) -> Result<(), Error> {
    watch(async || {
        let document = parse::<Status>(&via.status().await?)?;
        // A new cluster of this size starts with a replica on every node, and then assigns the sets.
        let has_sets =
            document.members.len() > REPLICAS || document.partitions.iter().any(|p| p.placed);
        if document.change.is_none() && !has_sets {
            return Ok(None);
        }
        let report: Report = parse(&via.admin("report", &json!({})).await?)?;
        let line = match &document.change {
            Some(change) => Some(progress(change, &document.members, &report)),
            None => report.unfinished,
        };
        Ok(line.map(|line| document.names().replace_ids(&line)))
    })
    .await
}

/// The partitions that `target` does not lead, each with its leader and its target.
pub(super) fn misplaced(
    status: &Status,
    target: fn(&Partition) -> Option<&String>,
) -> Vec<(u32, String, String)> {
    let moves = status.partitions.iter().filter_map(|p| {
        let to = target(p).filter(|to| Some(*to) != p.leader.as_ref())?;
        Some((p.partition, or_dash(p.leader.as_ref()), to.clone()))
    });
    moves.collect()
}

/// Formats the progress of a membership change as one line.
fn progress(change: &Change, members: &[Member], report: &Report) -> String {
    let (kind, address) = (&change.kind, &change.address);
    let node = or_dash(change.node.as_ref());
    let count = report.partition_count;
    let votes = |node: &String| {
        let partitions = report.partitions.iter();
        partitions.filter(|p| p.voters.contains(node)).count()
    };
    let member = members
        .iter()
        .find(|m| m.peer_address == *address && m.node != node);
    match (kind.as_str(), member) {
        ("add", _) if change.node.is_none() => {
            format!("waiting for a node with an empty data directory to start at {address}")
        }
        ("add", _) => format!(
            "{node} at {address} votes in {} of {count} partitions",
            votes(&node)
        ),
        ("remove", _) => format!(
            "{node} at {address} still votes in {} of {count} partitions",
            votes(&node)
        ),
        (_, Some(member)) => format!(
            "{} at {address} votes in {} of {count} partitions",
            member.node,
            votes(&member.node)
        ),
        (_, None) => format!(
            "waiting for a node with an empty data directory to start at {address} and replace \
             {node}"
        ),
    }
}

/// Polls until nothing is left to do. `poll` returns what is left, which is printed whenever it changes.
async fn watch(mut poll: impl AsyncFnMut() -> Result<Option<String>, Error>) -> Result<(), Error> {
    let started = Instant::now();
    let (mut said, mut seen) = (String::new(), Instant::now());
    loop {
        match poll().await {
            Ok(None) => return Ok(()),
            Ok(Some(line)) => {
                seen = Instant::now();
                if line != said {
                    print_progress(&line)?;
                    said = line;
                }
            }
            Err(error) if seen.elapsed() > UNREACHABLE_MAX => return Err(error),
            // Retry if the node is busy or restarting.
            Err(_) => {}
        }
        if started.elapsed() > WATCH_MAX {
            return Err(Error::Message(format!(
                "timed out after {} minutes (last status: {said}). The operation continues in \
                 the background; run `levada doctor` to see what is blocking it",
                WATCH_MAX.as_secs() / 60
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn progress_is_formatted_as_one_line() {
        let report = json!({
            "partition_count": 2,
            "partitions": [{ "voters": ["n1", "n4"] }, { "voters": ["n1"] }],
        });
        let line = |kind: &str, node: Value, member: &str| {
            let document = json!({
                "change": { "kind": kind, "address": "d:1", "node": node },
                "members": [{ "node": member, "peer_address": "d:1" }],
            });
            let status: Status = parse(&document).unwrap();
            progress(
                &status.change.unwrap(),
                &status.members,
                &parse(&report).unwrap(),
            )
        };
        assert_eq!(
            line("add", Value::Null, "n1"),
            "waiting for a node with an empty data directory to start at d:1"
        );
        assert_eq!(
            line("add", json!("n4"), "n4"),
            "n4 at d:1 votes in 1 of 2 partitions"
        );
        assert_eq!(
            line("remove", json!("n1"), "n1"),
            "n1 at d:1 still votes in 2 of 2 partitions"
        );
        assert_eq!(
            line("replace", json!("n3"), "n3"),
            "waiting for a node with an empty data directory to start at d:1 and replace n3"
        );
        assert_eq!(
            line("replace", json!("n3"), "n4"),
            "n4 at d:1 votes in 1 of 2 partitions"
        );
    }

    #[test]
    fn only_misplaced_leaders_are_listed() {
        let document = json!({ "partitions": [
            { "partition": 0, "leader": "n1", "preferred": "n1" },
            { "partition": 1, "leader": "n1", "preferred": "n2" },
            { "partition": 2, "leader": null, "preferred": "n3" },
        ]});
        let moves = misplaced(&parse(&document).unwrap(), |p| p.preferred.as_ref());
        assert_eq!(moves.len(), 2);
        assert_eq!(moves[0], (1, "n1".to_owned(), "n2".to_owned()));
    }
}
