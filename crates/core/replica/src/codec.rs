//! Converts openraft's types to and from the messages of `proto/levada/v1/raft.proto`, for the log and for peers.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use levada_types::Timestamp;
use openraft::impls::BasicNode;
use openraft::{EntryPayload, Membership, StoredMembership};
use prost::Message as _;

use crate::config::{Command, TypeConfig};
use crate::proto;

pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
pub(crate) type RaftMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
type LeaderId = openraft::type_config::alias::LeaderIdOf<TypeConfig>;

/// The error for bytes from the disk or a peer that do not decode to a valid message.
pub(crate) fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed {what}"))
}

/// Wraps an error from loading a replica. Only data corruption gets the kind `InvalidData`.
pub(crate) fn load_error(
    is_damage: bool,
    error: impl std::error::Error + Send + Sync + 'static,
) -> io::Error {
    if is_damage {
        return io::Error::new(io::ErrorKind::InvalidData, error);
    }
    io::Error::other(error)
}

pub(crate) fn decode<M: prost::Message + Default>(bytes: Bytes, what: &str) -> io::Result<M> {
    M::decode(bytes)
        .map_err(|e| io::Error::new(io::ErrorKind::InvalidData, format!("malformed {what}: {e}")))
}

pub(crate) fn log_id_to_proto(id: &LogId) -> proto::LogId {
    proto::LogId {
        term: id.leader_id.term,
        node: id.leader_id.node_id,
        index: id.index,
    }
}

pub(crate) fn log_id_from_proto(id: &proto::LogId) -> LogId {
    LogId::new(
        LeaderId {
            term: id.term,
            node_id: id.node,
        },
        id.index,
    )
}

pub(crate) fn vote_to_proto(vote: &Vote) -> proto::Vote {
    proto::Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

pub(crate) fn vote_from_proto(vote: &proto::Vote) -> Vote {
    if vote.committed {
        Vote::new_committed(vote.term, vote.node)
    } else {
        Vote::new(vote.term, vote.node)
    }
}

pub(crate) fn required_vote(vote: Option<proto::Vote>) -> io::Result<Vote> {
    vote.as_ref()
        .map(vote_from_proto)
        .ok_or_else(|| malformed("message: no vote"))
}

pub(crate) fn membership_to_proto(m: &Membership<u64, BasicNode>) -> proto::Membership {
    proto::Membership {
        configs: m
            .get_joint_config()
            .iter()
            .map(|c| proto::Voters {
                nodes: c.iter().copied().collect(),
            })
            .collect(),
        addresses: m
            .nodes()
            .map(|(id, node)| (*id, node.addr.clone()))
            .collect(),
    }
}

pub(crate) fn membership_from_proto(
    m: proto::Membership,
) -> io::Result<Membership<u64, BasicNode>> {
    let configs: Vec<BTreeSet<u64>> = m
        .configs
        .into_iter()
        .map(|c| c.nodes.into_iter().collect())
        .collect();
    let nodes: BTreeMap<u64, BasicNode> = m
        .addresses
        .into_iter()
        .map(|(id, addr)| (id, BasicNode { addr }))
        .collect();
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    Membership::new(configs, nodes).map_err(|e| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("malformed membership: {e}"),
        )
    })
}

pub(crate) fn stored_membership_to_proto(m: &RaftMembership) -> proto::StoredMembership {
    proto::StoredMembership {
        log_id: m.log_id().as_ref().map(log_id_to_proto),
        membership: Some(membership_to_proto(m.membership())),
    }
}

pub(crate) fn stored_membership_from_proto(
    m: Option<proto::StoredMembership>,
) -> io::Result<RaftMembership> {
    let Some(m) = m else {
        return Ok(RaftMembership::default());
    };
    let membership = membership_from_proto(m.membership.unwrap_or_default())?;
    Ok(StoredMembership::new(
        m.log_id.as_ref().map(log_id_from_proto),
        membership,
    ))
}

pub(crate) fn entry_to_proto(entry: &Entry) -> proto::Entry {
    use proto::entry::Payload;
    let payload = match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(c) => Some(Payload::Command(proto::Command {
            timestamp: c.timestamp.as_millis(),
            proposals: c.proposals.clone(),
        })),
        EntryPayload::Membership(m) => Some(Payload::Membership(membership_to_proto(m))),
    };
    proto::Entry {
        log_id: Some(log_id_to_proto(&entry.log_id)),
        payload,
    }
}

pub(crate) fn entry_from_proto(entry: proto::Entry) -> io::Result<Entry> {
    use proto::entry::Payload;
    let log_id = entry
        .log_id
        .as_ref()
        .map(log_id_from_proto)
        .ok_or_else(|| malformed("entry: no log id"))?;
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(Payload::Command(c)) => EntryPayload::Normal(Command {
            timestamp: Timestamp::from_millis(c.timestamp),
            proposals: c.proposals,
        }),
        Some(Payload::Membership(m)) => EntryPayload::Membership(membership_from_proto(m)?),
    };
    Ok(Entry { log_id, payload })
}

pub(crate) fn entry_bytes(entry: &Entry) -> Bytes {
    entry_to_proto(entry).encode_to_vec().into()
}

pub(crate) fn entry_from_bytes(bytes: Bytes) -> io::Result<Entry> {
    entry_from_proto(decode(bytes, "log entry")?)
}
