//! Admits a node with an empty data directory to the cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_engine::proto::{MemberRow, MembersChangeKind, RemoveMember, SetMember, catalog};
use levada_router::method::malformed;
use levada_router::{Router, proto};
use levada_rpc::RemoteError;
use levada_types::NodeId;
use prost::Message as _;

use crate::bootstrap::{Bootstrap, members_to_proto};

/// Handles a join request. `router` is `None` while this member is starting.
///
/// # Errors
/// Fails if the request cannot be decoded.
pub async fn handle_join(
    bootstrap: &Bootstrap,
    router: Option<&Router>,
    body: Bytes,
) -> Result<Bytes, RemoteError> {
    let request = proto::JoinRequest::decode(body).map_err(malformed)?;
    let reply = match router {
        Some(router) => admit_node(bootstrap, router, request).await,
        None => rejected("the node that received the join request is still starting"),
    };
    Ok(reply.encode_to_vec().into())
}

/// Admits a node with an empty data directory, either as the replacement of the member that had its address, or as the
/// new member that an operator has announced there.
async fn admit_node(
    bootstrap: &Bootstrap,
    router: &Router,
    request: proto::JoinRequest,
) -> proto::JoinReply {
    // Verify that the new node responds at the address, which proves that the old member no longer does.
    match bootstrap.hello(&request.address).await {
        Some(hello) if hello.node == request.node && hello.cluster == 0 => {}
        Some(hello) if hello.node == request.node => {
            return rejected("the joining node already belongs to a cluster");
        }
        _ => {
            return rejected(
                "the joining node is not responding at its advertised address; check peers.address",
            );
        }
    }
    if router.catch_up_catalog().await.is_err() {
        return rejected(
            "the cluster's metadata partition has no leader; check that a majority of the nodes are running",
        );
    }
    if !router.is_cluster_created() {
        return rejected(
            "the cluster is still being created; if an initial member lost its data directory during the first start, erase the data directories of all members and start them again",
        );
    }
    let members = router.members().all();
    let new = NodeId(request.node);
    let old: Vec<NodeId> = members
        .iter()
        .filter(|(node, address)| **address == request.address && **node != new)
        .map(|(n, _)| *n)
        .collect();
    if old.is_empty()
        && !members.contains_key(&new)
        && !is_address_announced(router, &request.address)
    {
        return rejected(&format!(
            "the joining node's address has not been added to the cluster; run `levada cluster add {}` on an existing member",
            request.address
        ));
    }
    let member = MemberRow {
        node: new.0,
        peer_address: request.address,
        ..MemberRow::default()
    };
    let mut changes = vec![catalog::Kind::SetMember(SetMember {
        member: Some(member),
    })];
    changes.extend(
        old.iter()
            .map(|node| catalog::Kind::RemoveMember(RemoveMember { node: node.0 })),
    );
    for change in changes {
        if router.change_catalog(change).await.is_err() {
            return rejected("the membership change was not confirmed by a majority of the nodes");
        }
    }
    if router.catch_up_catalog().await.is_err() {
        return rejected(
            "the membership change has not been applied yet on the node that received the join request",
        );
    }
    let rows: BTreeMap<u64, String> = router.catalog().read(|c| {
        c.members()
            .map(|m| (m.node, m.peer_address.clone()))
            .collect()
    });
    proto::JoinReply {
        cluster: router.members().cluster(),
        members: members_to_proto(&rows),
        partitions: router.partition_count() as u32,
        error: String::new(),
    }
}

/// Whether an operator has announced a new member at this address.
fn is_address_announced(router: &Router, address: &str) -> bool {
    router.catalog().read(|catalog| {
        catalog.members_change().is_some_and(|change| {
            change.kind() == MembersChangeKind::Add && change.address == address
        })
    })
}

fn rejected(reason: &str) -> proto::JoinReply {
    proto::JoinReply {
        error: reason.into(),
        ..proto::JoinReply::default()
    }
}
