//! Starts nodes in this process, with real sockets and disks.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use levada_node::{Node, NodeOptions};

/// How long a test waits for the cluster to reach a state. It is generous, to allow for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Below the ephemeral range, so that the kernel cannot assign a stopped node's port to another socket. The benchmarks
/// and the Python tests use other ranges.
const PORTS: Range<u16> = 6_000..8_000;

/// Returns addresses that are free, and that no other test of this process uses.
pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static TRIED: AtomicUsize = AtomicUsize::new(0);
    // Concurrent processes start at different ports.
    let first = std::process::id() as usize * 101;
    let addresses: Vec<SocketAddr> = PORTS
        .filter_map(|_| {
            let index = first + TRIED.fetch_add(1, Ordering::Relaxed);
            PORTS.clone().nth(index % PORTS.len())
        })
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .filter(|address| TcpListener::bind(address).is_ok())
        .take(count)
        .collect();
    assert_eq!(addresses.len(), count, "too few free ports in {PORTS:?}");
    addresses
}

/// Returns the options of the member at `addresses[index]`, whose data is in a subdirectory of `dir`.
pub(crate) fn member_options(
    dir: &Path,
    addresses: &[SocketAddr],
    index: usize,
    partitions: u32,
) -> NodeOptions {
    NodeOptions {
        peers_listen: Some(addresses[index]),
        members: addresses.iter().map(ToString::to_string).collect(),
        peers_address: addresses[index].to_string(),
        http_address: format!("127.0.0.1:{}", 4566 + index),
        ..NodeOptions::single_node(dir.join(format!("n{index}")), partitions)
    }
}

/// Starts or restarts every member, and waits until all are ready.
pub(crate) async fn start_members(
    dir: &Path,
    addresses: &[SocketAddr],
    partitions: u32,
) -> Vec<Node> {
    let starts = (0..addresses.len())
        .map(|index| start_node(member_options(dir, addresses, index, partitions)));
    futures::future::join_all(starts).await
}

/// Starts a node, and waits until it is ready. `RUST_LOG=debug` shows its log.
pub(crate) async fn start_node(options: NodeOptions) -> Node {
    // Fails if another test of this process has installed the subscriber.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_test_writer()
        .try_init();
    let node = Node::start(options).await.expect("the node starts");
    wait_ready(&node).await;
    node
}

pub(crate) async fn wait_ready(node: &Node) {
    let ready = tokio::time::timeout(TIMEOUT, node.wait_ready()).await;
    assert!(ready.is_ok(), "the node is not ready: {:#?}", node.status());
}
