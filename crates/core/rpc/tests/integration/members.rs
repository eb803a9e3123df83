//! Tests of rejecting members that have lost writes or are duplicates, and of relayed connections.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_rpc::{
    Caller, Class, Connection, Fence, Identity, Incoming, Peer, PeerHandler, PeerOptions,
    PeerServer, PeerState, Peers, RemoteError, Roster, StreamReceiver, StreamSender, Transport,
};
use levada_types::NodeId;
use tokio::net::TcpStream;

use crate::common::{ECHO, Handler, TIMEOUT, wait_for_state};

type Members = BTreeMap<NodeId, String>;

struct Member(Peers, Arc<Handler>);

impl PeerHandler for Member {
    fn peers(&self) -> Option<Peers> {
        Some(self.0.clone())
    }

    fn call(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, RemoteError>> {
        self.1.call(from, method, partition, body)
    }

    fn stream(
        &self,
        _: Caller,
        _: u32,
        _: u32,
        _: StreamReceiver,
        _: StreamSender,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

/// TCP, except that dials of one address get no response while `is_blackholed` is set.
#[derive(Debug)]
struct BlackholeTransport {
    to: String,
    is_blackholed: AtomicBool,
}

impl Transport for BlackholeTransport {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        if address == self.to && self.is_blackholed.load(Ordering::Relaxed) {
            return Box::pin(std::future::pending());
        }
        let connecting = TcpStream::connect(address.to_owned());
        Box::pin(async { Ok(Box::new(connecting.await?) as Connection) })
    }

    fn listen(&self, _: SocketAddr) -> io::Result<Incoming> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A simulated process of a cluster member.
struct Process {
    peers: Peers,
    writes: Arc<AtomicU64>,
}

impl Process {
    /// Starts a process whose unique ID is `run`. `stored_state` holds its stored roster and write count.
    fn start(
        node: u64,
        run: u64,
        stored_state: (Bytes, u64),
        members: &Members,
        options: PeerOptions,
    ) -> Self {
        let me = Identity {
            node: NodeId(node),
            cluster: Arc::new(AtomicU64::new(9)),
        };
        let writes = Arc::new(AtomicU64::new(stored_state.1));
        let roster = Roster::start(me, stored_state.0, run, writes.clone()).expect("a roster");
        roster.set_members(members.clone());
        let peers = Peers::with_roster(roster, options);
        Self { peers, writes }
    }

    fn serve(&self, server: PeerServer) -> tokio::task::JoinHandle<()> {
        let handler = Arc::new(Member(self.peers.clone(), Handler::new()));
        tokio::spawn(server.serve(handler, std::future::pending()))
    }

    fn stored_state(&self) -> (Bytes, u64) {
        (
            self.peers.roster().encode(),
            self.writes.load(Ordering::Acquire),
        )
    }

    async fn connect(&self, address: &str) -> Peer {
        let peer = self.peers.get(address);
        wait_for_state(&peer, PeerState::Up).await;
        peer
    }
}

async fn bind(count: u64) -> (Vec<PeerServer>, Members) {
    let mut servers = Vec::new();
    for _ in 0..count {
        let server = PeerServer::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await;
        servers.push(server.expect("a free port"));
    }
    let addresses = servers.iter().map(|server| server.local_addr().to_string());
    let members = (1..).map(NodeId).zip(addresses).collect();
    (servers, members)
}

async fn echo(peer: &Peer, body: Bytes) {
    let reply = peer.call(Class::Request, ECHO, 0, body.clone(), TIMEOUT);
    assert!(reply.await.expect("a response") == body);
}

/// Returns two connected members, and an outdated copy of the second one's stored state. The copy lacks a write that
/// the first member knows about.
async fn connected_pair() -> (Process, Process, (Bytes, u64), Members) {
    let (servers, members) = bind(2).await;
    let start = |node| {
        Process::start(
            node,
            node,
            Default::default(),
            &members,
            PeerOptions::default(),
        )
    };
    let (first, second) = (start(1), start(2));
    for (process, server) in [&first, &second].into_iter().zip(servers) {
        process.serve(server);
    }
    let old_disk = second.stored_state();
    let peer = second.connect(&members[&NodeId(1)]).await;
    second.writes.fetch_add(1, Ordering::Release);
    echo(&peer, Bytes::new()).await;
    (first, second, old_disk, members)
}

#[tokio::test]
async fn version_without_a_greeting_is_rejected_in_both_directions() {
    let (mut servers, members) = bind(2).await;
    let new = Process::start(1, 1, Default::default(), &members, PeerOptions::default());
    let without_greeting = |node| {
        let cluster = Arc::new(AtomicU64::new(9));
        let node = NodeId(node);
        Process {
            peers: Peers::new(Identity { node, cluster }, PeerOptions::default()),
            writes: Arc::default(),
        }
    };
    let old = without_greeting(2);
    old.serve(servers.remove(1));
    new.serve(servers.remove(0));
    for (from, to, is_outdated) in [(&new, 2, true), (&old, 1, false)] {
        let peer = from.peers.get(&members[&NodeId(to)]);
        wait_for_state(&peer, PeerState::Unreachable).await;
        assert_eq!(peer.is_outdated(), is_outdated);
    }
    // A starting node asks for a peer's identity anonymously.
    without_greeting(0).connect(&members[&NodeId(1)]).await;
}

#[tokio::test]
async fn node_that_lost_one_reported_write_is_fenced() {
    let (first, second, old_disk, members) = connected_pair().await;
    // Fencing closes the second node's connections, as a crash would.
    second.peers.roster().fence(Fence::Superseded(NodeId(1)));
    let reverted = Process::start(2, 3, old_disk, &members, PeerOptions::default());
    let _state = reverted.peers.get(&members[&NodeId(1)]).state();
    let fenced = tokio::time::timeout(TIMEOUT, reverted.peers.roster().fenced());
    assert_eq!(fenced.await, Ok(Fence::Reverted(NodeId(1))));
    assert_eq!(first.peers.roster().fence_reason(), None);
}

/// A paused peer can respond late, to a greeting that the node sent before it replicated new entries.
#[tokio::test]
async fn one_stale_rejection_does_not_fence_node_that_has_since_replicated() {
    let (first, second, old_disk, mut members) = connected_pair().await;
    second.peers.roster().fence(Fence::Superseded(NodeId(1)));
    // A listener that is not served yet simulates the paused peer.
    let (mut servers, paused) = bind(1).await;
    members.insert(NodeId(3), paused[&NodeId(1)].clone());
    wait_for_state(
        &first.peers.get(&members[&NodeId(2)]),
        PeerState::Unreachable,
    )
    .await;
    let reverted = Process::start(2, 3, old_disk, &members, PeerOptions::default());
    let peer = reverted.peers.get(&members[&NodeId(3)]);
    wait_for_state(&peer, PeerState::Silent).await;
    reverted.peers.roster().mark_replicated_since_start();
    first.serve(servers.remove(0));
    wait_for_state(&peer, PeerState::Unreachable).await;
    assert_eq!(reverted.peers.roster().fence_reason(), None);
}

#[tokio::test]
async fn duplicate_process_at_another_address_is_rejected() {
    let (_first, second, _, members) = connected_pair().await;
    let copy = Process::start(
        2,
        3,
        second.stored_state(),
        &members,
        PeerOptions::default(),
    );
    let address = &members[&NodeId(1)];
    wait_for_state(&copy.peers.get(address), PeerState::Unreachable).await;
    echo(&second.peers.get(address), Bytes::new()).await;
}

#[tokio::test]
async fn third_member_relays_until_direct_path_recovers() {
    let (servers, members) = bind(3).await;
    let link = Arc::new(BlackholeTransport {
        to: members[&NodeId(3)].clone(),
        is_blackholed: AtomicBool::new(true),
    });
    let mut processes = Vec::new();
    for (node, server) in (1..).zip(servers) {
        let options = PeerOptions {
            transport: (node == 1).then(|| link.clone() as Arc<dyn Transport>),
            ..PeerOptions::default()
        };
        let process = Process::start(node, node, Default::default(), &members, options);
        process.serve(server);
        processes.push(process);
    }
    processes[0].connect(&members[&NodeId(2)]).await;
    processes[1].connect(&link.to).await;
    let peer = processes[0].connect(&link.to).await;
    assert!(peer.relayed_duration().is_some());
    // The body is larger than the tunnel's flow control window.
    echo(&peer, vec![7; 6 << 20].into()).await;

    link.is_blackholed.store(false, Ordering::Relaxed);
    let switched = async {
        while peer.relayed_duration().is_some() {
            echo(&peer, Bytes::new()).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    assert_eq!(tokio::time::timeout(TIMEOUT, switched).await, Ok(()));
    echo(&peer, Bytes::new()).await;
}
