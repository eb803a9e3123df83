//! RPC between the nodes of a cluster: calls and streams over one tonic connection per peer. It carries opaque bytes,
//! and must not depend on Raft, the engine or AWS.
//!
//! `replica` uses it for Raft messages; `router` and the crates above it use it for all other requests between nodes. A
//! [`Peers`] pool dials other nodes and maintains the connections, and a [`PeerServer`] accepts theirs. Each connection
//! carries three links (gRPC streams), one per [`Class`], so that heartbeats never wait behind bulk data. Small frames
//! that queue up while the connection is busy are sent as one HTTP/2 message. A [`Roster`] decides which processes are
//! accepted as members. If the direct path to a member fails, another member relays the connection.
//!
//! Invariants: every queue is bounded in frames and in bytes (`limits`); a broken link immediately fails all its calls
//! and streams; the frame reader never waits for a stream's consumer, so one stream cannot block another.

mod active_connection;
mod connection_manager;
mod connections;
mod dial;
mod error;
mod handler;
mod handshake;
mod identity;
pub mod limits;
mod link;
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

pub use active_connection::PeerState;
pub use error::{CallError, Closed, RemoteError, code};
pub use handler::{Caller, PeerHandler};
pub use handshake::OUTDATED_PEER;
pub use identity::{Class, Identity};
pub use peer::{Peer, PeerOptions, Peers};
pub use roster::{Fence, Roster};
pub use server::{PeerServer, TransportServer};
pub use stream::{StreamReceiver, StreamSender};
pub use tls::PeerTls;
pub use transport::{ByteStream, Connection, Incoming, Transport};
