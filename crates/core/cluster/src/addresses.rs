//! Ties a data directory to its member's address, and changes the addresses of a stopped cluster (ADR 83).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use levada_rpc::Peers;
use levada_storage::DataDir;
use levada_types::{NodeId, boxed};
use tokio::time::Instant;

use crate::StartError;
use crate::bootstrap::{Bootstrap, request_identity};
use crate::stored_membership::Membership;

/// If the configured address differs from the stored one, the node tries for this long to connect to itself at the
/// stored address.
const SELF_DIAL_TIMEOUT: Duration = Duration::from_secs(3);
const SELF_DIAL_INTERVAL: Duration = Duration::from_millis(100);

const COPIED_DIRECTORY_ADVICE: &str = "To run a copy as a separate cluster, use `levada recover`; see docs/operations/moving-and-copying.md";

impl Bootstrap {
    /// Checks that this process is the member that owns the data directory. A configured address that differs from the
    /// stored one is accepted if the stored one still reaches this process. The only member of a cluster can change its
    /// address freely. `anonymous` is a connection pool without this node's identity. Returns the membership to use.
    #[boxed]
    pub async fn check_address(
        &self,
        membership: Membership,
        anonymous: &Peers,
    ) -> Result<Membership, StartError> {
        let (node, configured) = (self.node(), &self.address);
        let stored = membership.members.get(&node.0);
        let Some(stored) = stored.filter(|stored| *stored != configured) else {
            return Ok(membership);
        };
        if membership.members.len() == 1 {
            if configured.is_empty() {
                return Ok(membership);
            }
            let changed = self.update_membership(|membership| {
                membership.members.insert(node.0, configured.clone());
                membership.moved.insert(node.0, configured.clone());
            });
            return changed.map_err(StartError::DataDir);
        }
        let deadline = Instant::now() + SELF_DIAL_TIMEOUT;
        while !configured.is_empty() && Instant::now() < deadline {
            match request_identity(&anonymous.get(stored)).await {
                Some(reply) if reply.process == self.process => return Ok(membership),
                Some(_) => break,
                None => tokio::time::sleep(SELF_DIAL_INTERVAL).await,
            }
        }
        let setting = match configured.as_str() {
            "" => "has no [peers] settings".to_owned(),
            address => format!("is configured as {address}"),
        };
        Err(StartError::Address(format!(
            "the data directory belongs to the cluster member at {stored}, but this node {setting}. If this is that member, set peers.address to {stored}. If the addresses have changed, stop all nodes and run `levada cluster readdress` on each. {COPIED_DIRECTORY_ADVICE}"
        )))
    }

    /// Returns an error if another process with this node's ID responds at this node's address. Otherwise it never
    /// completes.
    #[boxed]
    pub async fn detect_duplicate_node(&self, anonymous: &Peers) -> StartError {
        let (node, address) = (self.node(), &self.address);
        let reply = request_identity(&anonymous.get(address)).await;
        if !reply.is_some_and(|reply| reply.node == node.0 && reply.process != self.process) {
            std::future::pending::<()>().await;
        }
        StartError::Address(format!(
            "{node} is already running at {address}, so this data directory is a copy. {COPIED_DIRECTORY_ADVICE}"
        ))
    }
}

/// Changes members' addresses in the directory of a stopped node. `changes` maps old addresses to new ones, and must be
/// the same on every node. Returns this node's ID and the addresses of all members.
pub fn readdress(
    path: &Path,
    changes: &[(String, String)],
) -> Result<(NodeId, BTreeMap<NodeId, String>), String> {
    let not_a_member = || {
        format!(
            "{} is not the data directory of a cluster member",
            path.display()
        )
    };
    // Check with `peek` first, because `DataDir::open` would initialize an empty directory.
    let found = DataDir::peek(path).map_err(|e| e.to_string())?;
    found.ok_or_else(not_a_member)?;
    let mut dir = DataDir::open(path).map_err(|e| e.to_string())?;
    let (cluster, mut membership) =
        Membership::from_node_file(dir.node())?.ok_or_else(not_a_member)?;
    change_addresses(&mut membership, changes)?;
    membership.store(cluster, &mut dir)?;
    Ok((dir.node_id(), membership.members()))
}

fn change_addresses(
    membership: &mut Membership,
    changes: &[(String, String)],
) -> Result<(), String> {
    let before = membership.members.clone();
    let member_at = |address: &String| before.iter().find(|(_, at)| *at == address);
    let mut changed = BTreeSet::new();
    for (old, new) in changes {
        // Swaps and chains of addresses are rejected: if the operator repeated the command, a member would move twice.
        if changes.iter().any(|(other, to)| other == new && to != new) {
            return Err(format!(
                "{new} is both an old and a new address; change the addresses in two steps, through unused ones"
            ));
        }
        let was_moved = |(node, _): &(&u64, &String)| membership.moved.get(node) == Some(new);
        let Some((node, _)) = member_at(old).or_else(|| member_at(new).filter(was_moved)) else {
            let all: Vec<&str> = before.values().map(String::as_str).collect();
            return Err(format!(
                "no member has the address {old}; the members are {}",
                all.join(", ")
            ));
        };
        if !changed.insert(*node) {
            return Err(format!("the address of {old} is changed twice"));
        }
        membership.members.insert(*node, new.clone());
        membership.moved.insert(*node, new.clone());
    }
    let members = &membership.members;
    membership
        .moved
        .retain(|node, _| members.contains_key(node));
    let mut seen = BTreeSet::new();
    match members.values().find(|address| !seen.insert(*address)) {
        Some(address) => Err(format!("two members would have the address {address}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(membership: &mut Membership, changes: &str) -> Result<String, String> {
        let pairs = changes.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs: Vec<_> = pairs.map(|(a, b)| (a.to_owned(), b.to_owned())).collect();
        change_addresses(membership, &pairs)?;
        Ok(membership.members.values().cloned().collect())
    }

    fn members() -> Membership {
        Membership {
            members: (1..).zip(["a", "b", "c"].map(str::to_owned)).collect(),
            ..Membership::default()
        }
    }

    #[test]
    fn repeating_an_address_change_is_idempotent() {
        let mut membership = members();
        for _ in 0..2 {
            assert_eq!(change(&mut membership, "a=x b=b c=z").as_deref(), Ok("xbz"));
        }
    }

    #[test]
    fn invalid_or_ambiguous_address_change_is_rejected() {
        for (changes, error) in [
            ("d=x", "no member has the address d"),
            ("d=a", "no member has the address d"),
            ("a=b", "two members would have the address b"),
            ("a=b b=a", "both an old and a new address"),
            ("a=x a=y", "changed twice"),
        ] {
            let found = change(&mut members(), changes).unwrap_err();
            assert!(found.contains(error), "{changes}: {found}");
        }
    }
}
