//! The identity of a link's caller, and the traffic classes of the three links between two nodes.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use levada_types::ids::NodeId;

/// The traffic class of a call or stream. Each class has its own link, so classes do not block each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Class {
    /// Raft messages and pings: small and latency-sensitive.
    Raft,
    /// Client requests that are forwarded to another node.
    Request,
    /// Snapshots and everything else that is large and not urgent.
    Bulk,
}

impl Class {
    /// Every class, in the order of [`Class::index`].
    pub const ALL: [Self; 3] = [Self::Raft, Self::Request, Self::Bulk];

    /// The index of the class in [`Class::ALL`].
    pub const fn index(self) -> usize {
        match self {
            Self::Raft => 0,
            Self::Request => 1,
            Self::Bulk => 2,
        }
    }

    /// The class's name in a link's metadata and in logs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Request => "request",
            Self::Bulk => "bulk",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }
}

/// How a node identifies itself when it opens a link.
#[derive(Clone, Debug)]
pub struct Identity {
    /// This node.
    pub node: NodeId,
    /// This node's cluster ID, or 0 until it has joined one. Read on each dial, so it can be set later. Links that are
    /// already open retain the old value.
    pub cluster: Arc<AtomicU64>,
}
