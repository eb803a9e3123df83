//! How a node becomes a member of a cluster, exactly once.
//!
//! - If no other nodes are configured, the node creates a single-node cluster.
//! - If all configured nodes are empty, the one with the lowest address (the founder) creates the cluster, stores it,
//!   and sends the others an adopt request, which makes them members. It does so only after all of them have confirmed
//!   that they are empty, so that a founder whose directory was wiped never creates a second cluster.
//! - If some node already belongs to a cluster, this empty node joins under a new ID, either as the replacement of the
//!   member that had its address, or at an address where an operator expects a new member. It never assumes the
//!   identity of the member that it replaces.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::FORMAT;
use levada_router::method::{self, malformed};
use levada_router::proto;
use levada_rpc::{Class, Peer, Peers, RemoteError};
use levada_storage::DataDir;
use levada_types::{NodeId, boxed};
use prost::Message as _;
use tokio::sync::Notify;

use crate::stored_membership::Membership;

/// Timeout of a bootstrap request (`HELLO` or `ADOPT_MEMBER`) to another node.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between attempts to reach the other initial members. Polling is the only way to learn that another process has
/// started to listen.
const BOOTSTRAP_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Creates or joins a cluster, and owns the membership that is stored in the data directory.
pub struct Bootstrap {
    node: NodeId,
    /// Distinguishes this process from others with the same node ID.
    pub(crate) process: u64,
    pub(crate) address: String,
    peers: Peers,
    dir: Mutex<DataDir>,
    adopted: Notify,
    /// The last warning that another node responds at a member's address, so that it is logged only once.
    last_mismatch_warning: Mutex<String>,
    identity: Arc<std::sync::atomic::AtomicU64>,
}

impl Bootstrap {
    /// Creates the bootstrap state. `address` is this node's peer address. `identity` receives the cluster ID, which
    /// this node's connections report to peers.
    pub fn new(
        address: String,
        peers: Peers,
        dir: DataDir,
        identity: Arc<std::sync::atomic::AtomicU64>,
    ) -> Self {
        Self {
            node: dir.node_id(),
            process: rand::random::<u64>().max(1),
            address,
            peers,
            dir: Mutex::new(dir),
            adopted: Notify::new(),
            last_mismatch_warning: Mutex::default(),
            identity,
        }
    }

    /// This node's ID.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Whether version 0.4.0 must still be able to open the data directory.
    pub fn allows_rollback(&self) -> bool {
        self.dir().allows_rollback()
    }

    /// Makes earlier versions reject the data directory. Blocks the thread.
    pub fn end_rollback(&self) -> Result<(), String> {
        let mut dir = self.dir();
        match dir.allows_rollback() {
            true => dir.end_rollback().map_err(|error| error.to_string()),
            false => Ok(()),
        }
    }

    fn dir(&self) -> std::sync::MutexGuard<'_, DataDir> {
        self.dir.lock().unwrap_or_else(|e| e.into_inner())
    }

    /// The cluster ID and the stored membership, if this node belongs to a cluster.
    pub fn membership(&self) -> Result<Option<(u64, Membership)>, String> {
        let dir = self.dir();
        Membership::from_node_file(dir.node()).map_err(|e| format!("{}: {e}", dir.path().display()))
    }

    fn store(&self, cluster: u64, membership: &Membership) -> Result<(), String> {
        membership.store(cluster, &mut self.dir())?;
        self.identity
            .store(cluster, std::sync::atomic::Ordering::Release);
        Ok(())
    }

    /// Changes the stored membership atomically, and returns the result.
    pub(crate) fn update_membership(
        &self,
        change: impl FnOnce(&mut Membership),
    ) -> Result<Membership, String> {
        let mut dir = self.dir();
        let stored = Membership::from_node_file(dir.node())?;
        let (cluster, mut membership) = stored.ok_or("this node has not joined a cluster")?;
        change(&mut membership);
        membership.store(cluster, &mut dir)?;
        Ok(membership)
    }

    /// Waits until this node belongs to a cluster, creating or joining one if necessary.
    #[boxed]
    pub async fn join_or_create(
        &self,
        initial_members: &[String],
        partitions: u32,
    ) -> Result<(u64, Membership), String> {
        if let Some(found) = self.membership()? {
            return Ok(found);
        }
        if initial_members.is_empty() {
            let members = BTreeMap::from([(self.node.0, self.address.clone())]);
            return self.create_cluster(members, partitions, Some(FORMAT));
        }
        if !initial_members.contains(&self.address) {
            tracing::info!(
                address = self.address,
                "this node is not an initial member; requesting to join the cluster"
            );
        }
        let mut last_error = String::new();
        loop {
            match self.discover(initial_members).await {
                DiscoveryResult::AlreadyMember => {}
                DiscoveryResult::ListedAsMember(reply) => {
                    self.adopt(proto::AdoptRequest {
                        cluster: reply.cluster,
                        members: reply.members,
                        partitions: reply.partitions,
                        initial_format: reply.initial_format,
                    })?;
                }
                DiscoveryResult::Cluster(address) => self.join(&address, &mut last_error).await?,
                DiscoveryResult::AllEmpty(members, format)
                    if initial_members.iter().min() == Some(&self.address) =>
                {
                    return self.create_cluster(members, partitions, format);
                }
                DiscoveryResult::AllEmpty(..) | DiscoveryResult::Incomplete => {}
            }
            if let Some(found) = self.membership()? {
                return Ok(found);
            }
            // Wait before retrying, but wake early if the founder makes this node a member.
            let _ = tokio::time::timeout(BOOTSTRAP_RETRY_DELAY, self.adopted.notified()).await;
        }
    }

    fn create_cluster(
        &self,
        members: BTreeMap<u64, String>,
        partitions: u32,
        initial_format: Option<u32>,
    ) -> Result<(u64, Membership), String> {
        let cluster = rand::random::<u64>().max(1);
        let membership = Membership {
            partitions,
            members,
            founder: true,
            initial_format,
            ..Membership::default()
        };
        self.store(cluster, &membership)?;
        tracing::info!(
            cluster = format!("{cluster:016x}"),
            members = membership.members.len(),
            "created a cluster"
        );
        Ok((cluster, membership))
    }

    async fn discover(&self, initial_members: &[String]) -> DiscoveryResult {
        let mut members = BTreeMap::from([(self.node.0, self.address.clone())]);
        let others = initial_members
            .iter()
            .filter(|address| **address != self.address);
        let requests = others.map(|address| async move { (address, self.hello(address).await) });
        let mut complete = true;
        let mut format = Some(FORMAT);
        for (address, reply) in futures::future::join_all(requests).await {
            match reply {
                // The founder already lists this node as a member, but its adopt request has not arrived yet.
                Some(reply)
                    if only_member_at(&reply.members, &self.address) == Some(self.node.0) =>
                {
                    return DiscoveryResult::ListedAsMember(reply);
                }
                Some(reply) if reply.cluster != 0 => {
                    return DiscoveryResult::Cluster(address.clone());
                }
                Some(reply) => {
                    members.insert(reply.node, address.clone());
                    format = format.min(reply.format);
                }
                None => complete = false,
            }
        }
        match self.membership() {
            Ok(Some(_)) => DiscoveryResult::AlreadyMember,
            _ if complete => DiscoveryResult::AllEmpty(members, format),
            _ => DiscoveryResult::Incomplete,
        }
    }

    pub(crate) async fn hello(&self, address: &str) -> Option<proto::HelloReply> {
        let reply = request_identity(&self.peers.get(address)).await?;
        // A host name may still resolve to an old IP address that another node now uses.
        if reply.address.is_empty() || reply.address == address {
            return Some(reply);
        }
        let mismatch = format!(
            "the node at {address} identifies itself as {}",
            reply.address
        );
        let mut last_logged = self
            .last_mismatch_warning
            .lock()
            .unwrap_or_else(|e| e.into_inner());
        if *last_logged != mismatch {
            tracing::warn!(
                "{mismatch}; check DNS, and that all nodes are configured with the same addresses"
            );
            *last_logged = mismatch;
        }
        None
    }

    /// Sends a join request to the member at `address`. `last_error` is the previous rejection, so that it is logged
    /// only once.
    async fn join(&self, address: &str, last_error: &mut String) -> Result<(), String> {
        let join = proto::JoinRequest {
            node: self.node.0,
            address: self.address.clone(),
        };
        let body = join.encode_to_vec().into();
        let peer = self.peers.get(address);
        let Ok(reply) = peer
            .call(
                Class::Request,
                method::JOIN,
                0,
                body,
                Duration::from_secs(15),
            )
            .await
        else {
            return Ok(());
        };
        let Ok(reply) = proto::JoinReply::decode(reply) else {
            return Ok(());
        };
        if !reply.error.is_empty() {
            if *last_error != reply.error {
                tracing::info!(%address, refusal = reply.error, "the request to join the cluster was rejected; retrying");
                *last_error = reply.error;
            }
            return Ok(());
        }
        let members = reply
            .members
            .into_iter()
            .map(|m| (m.node, m.address))
            .collect();
        let membership = Membership {
            partitions: reply.partitions,
            members,
            joined: true,
            ..Membership::default()
        };
        self.store(reply.cluster, &membership)?;
        tracing::info!(
            cluster = format!("{:016x}", reply.cluster),
            "joined the cluster as a new member"
        );
        Ok(())
    }

    /// On the founder: tells the other initial members to join the new cluster, and retries until each has responded.
    pub(crate) async fn send_adopt_requests(&self, cluster: u64, membership: &Membership) {
        let request = proto::AdoptRequest {
            cluster,
            members: members_to_proto(&membership.members),
            partitions: membership.partitions,
            initial_format: membership.initial_format,
        };
        let body: Bytes = request.encode_to_vec().into();
        let others = membership
            .members
            .iter()
            .filter(|(node, _)| **node != self.node.0);
        let requests = others.map(|(_, address)| {
            let (peer, body) = (self.peers.get(address), body.clone());
            async move {
                while peer
                    .call(
                        Class::Request,
                        method::ADOPT_MEMBER,
                        0,
                        body.clone(),
                        RPC_TIMEOUT,
                    )
                    .await
                    .is_err()
                {
                    tokio::time::sleep(BOOTSTRAP_RETRY_DELAY).await;
                }
            }
        });
        futures::future::join_all(requests).await;
    }

    /// Responds with this node's identity and membership.
    ///
    /// # Errors
    /// Fails if the stored membership cannot be read.
    pub fn handle_hello(&self) -> Result<Bytes, RemoteError> {
        let known = self.membership().map_err(malformed)?;
        let (cluster, membership) = known.unwrap_or_default();
        let reply = proto::HelloReply {
            node: self.node.0,
            cluster,
            members: members_to_proto(&membership.members),
            partitions: membership.partitions,
            format: Some(FORMAT),
            initial_format: membership.initial_format,
            address: self.address.clone(),
            process: self.process,
        };
        Ok(reply.encode_to_vec().into())
    }

    /// Handles the founder's request to make this node a member.
    ///
    /// # Errors
    /// Fails if the request cannot be decoded or the membership cannot be stored.
    pub fn handle_adopt(&self, body: Bytes) -> Result<Bytes, RemoteError> {
        let request = proto::AdoptRequest::decode(body).map_err(malformed)?;
        let reply = self.adopt(request).map_err(malformed)?;
        Ok(reply.encode_to_vec().into())
    }

    fn adopt(&self, request: proto::AdoptRequest) -> Result<proto::AdoptReply, String> {
        if let Some((cluster, _)) = self.membership()? {
            return Ok(proto::AdoptReply {
                adopted: cluster == request.cluster,
                cluster,
            });
        }
        let members: BTreeMap<u64, String> = request
            .members
            .into_iter()
            .map(|m| (m.node, m.address))
            .collect();
        if !members.contains_key(&self.node.0) {
            return Err("this node is not in the cluster's member list".into());
        }
        let membership = Membership {
            partitions: request.partitions,
            initial_format: request.initial_format,
            members,
            ..Membership::default()
        };
        self.store(request.cluster, &membership)?;
        self.adopted.notify_one();
        Ok(proto::AdoptReply {
            adopted: true,
            cluster: request.cluster,
        })
    }
}

/// Sends a hello request, and returns the peer's identity. The body is empty, because no version reads it.
pub(crate) async fn request_identity(peer: &Peer) -> Option<proto::HelloReply> {
    let reply = peer.call(Class::Request, method::HELLO, 0, Bytes::new(), RPC_TIMEOUT);
    proto::HelloReply::decode(reply.await.ok()?).ok()
}

enum DiscoveryResult {
    /// The founder has meanwhile made this node a member.
    AlreadyMember,
    /// A member of a cluster lists this node as a member.
    ListedAsMember(proto::HelloReply),
    /// The node at this address belongs to a cluster.
    Cluster(String),
    /// Every configured node responded, and none belongs to a cluster. Includes the newest format that all support.
    AllEmpty(BTreeMap<u64, String>, Option<u32>),
    /// Some node did not respond.
    Incomplete,
}

/// The member at an address, if there is exactly one. Two members share an address while a replacement has been added
/// but the old member has not been removed yet. The replacement must then repeat its join request.
fn only_member_at(members: &[proto::Member], address: &str) -> Option<u64> {
    let mut here = members.iter().filter(|member| member.address == address);
    let first = here.next()?.node;
    here.next().is_none().then_some(first)
}

pub(crate) fn members_to_proto(members: &BTreeMap<u64, String>) -> Vec<proto::Member> {
    members
        .iter()
        .map(|(node, address)| proto::Member {
            node: *node,
            address: address.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_has_no_unique_member_while_old_and_replacement_node_share_it() {
        let member = |node, address: &str| proto::Member {
            node,
            address: address.into(),
        };
        let mut members = vec![member(1, "a:7100"), member(2, "b:7100")];
        assert_eq!(only_member_at(&members, "b:7100"), Some(2));
        assert_eq!(only_member_at(&members, "c:7100"), None);
        // Node 3 replaces node 2. It has been added, but node 2 has not been removed yet.
        members.push(member(3, "b:7100"));
        assert_eq!(only_member_at(&members, "b:7100"), None);
    }
}
