//! The peer protocol: calls and streams between the nodes of a cluster, over one tonic connection
//! per peer. It carries opaque bytes and must know neither Raft nor the engine nor AWS.
//!
//! `replica` sends Raft's messages through it, `router` and the crates above it everything else that nodes ask each
//! other. A [`Peers`] pool dials other nodes and keeps each connection up; a [`PeerServer`] accepts their connections.
//! On each connection run three links, one per [`Class`], so that no heartbeat waits behind bulk data. Small frames
//! that are queued while the connection is busy are sent as one HTTP/2 message. A [`Roster`] decides which processes
//! are accepted as members. If the direct path to a member fails, the connection is relayed by another member.
//!
//! Invariants: every queue is bounded in frames and in bytes (`limits`); a link that breaks ends
//! every call and stream on it at once; a reader of frames never waits for the consumer of a
//! stream, so no stream can hold up another.

mod connections;
mod dial;
mod error;
mod handler;
mod handshake;
mod identity;
mod keeper;
pub mod limits;
mod link;
mod live;
mod outbox;
mod peer;
mod proto;
mod relay;
mod roster;
mod serve;
mod server;
mod stream;
mod timeline;
mod tls;
mod transport;

pub use error::{CallError, Closed, RemoteError, code};
pub use handler::{Caller, PeerHandler};
pub use identity::{Class, Identity};
pub use live::PeerState;
pub use peer::{Peer, PeerOptions, Peers};
pub use roster::{Fence, Roster};
pub use server::{PeerServer, TransportServer};
pub use stream::{StreamReceiver, StreamSender};
pub use tls::PeerTls;
pub use transport::{ByteStream, Connection, Incoming, Transport};
