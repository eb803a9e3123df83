//! Starts nodes in this process, with real sockets and disks.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use levada_node::{Node, NodeOptions};

/// How long a test waits for the cluster to reach a state. It is generous, to allow for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    let listeners: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port"))
        .collect();
    listeners
        .iter()
        .map(|listener| listener.local_addr().expect("an address"))
        .collect()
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
