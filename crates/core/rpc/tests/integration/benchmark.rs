//! Benchmark of calls and streams: `cargo test --release -p levada-rpc --test integration benchmark -- --ignored
//! --nocapture`. The caller and the server share a process, so the CPU time covers both sides.

#![allow(clippy::print_stdout)]

use std::time::{Duration, Instant};

use crate::common::*;
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use levada_rpc::{Class, Peer, PeerState};

/// CPU time of this process's threads in seconds. Linux only.
fn cpu_secs() -> f64 {
    let threads = std::fs::read_dir("/proc/self/task").expect("Linux");
    let nanos = threads.map(|thread| {
        let path = thread.expect("a thread").path().join("schedstat");
        // A thread may end between the listing and the reading.
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let nanos = text.split(' ').next().unwrap_or_default();
        nanos.parse::<f64>().unwrap_or_default()
    });
    nanos.sum::<f64>() / 1e9
}

async fn measure_calls(peer: &Peer, method: u32, bytes: usize, concurrency: usize, total: usize) {
    let body = Bytes::from(vec![1; bytes]);
    let call = || peer.call(Class::Raft, method, 1, body.clone(), TIMEOUT);
    let (started, cpu) = (Instant::now(), cpu_secs());
    let mut waiting: FuturesUnordered<_> = (0..concurrency).map(|_| call()).collect();
    for number in 0..total {
        let response = waiting.next().await.expect("a call");
        assert_eq!(response.expect("a response").len(), bytes);
        if number + concurrency < total {
            waiting.push(call());
        }
    }
    report(
        &format!("{concurrency:4} calls of {bytes:6} B, method {method}"),
        total,
        started,
        cpu,
    );
}

fn report(what: &str, count: usize, started: Instant, cpu: f64) {
    #[allow(clippy::cast_precision_loss)]
    let count = count as f64;
    let (secs, cpu) = (started.elapsed().as_secs_f64(), cpu_secs() - cpu);
    let (rate, each, took) = (count / secs, cpu / count * 1e6, secs / count * 1e6);
    println!("{what}: {rate:9.0}/s, {each:6.2} us CPU each, one in {took:6.2} us");
}

async fn measure_stream_items(peer: &Peer, bytes: usize, total: usize) {
    let opened = peer.open(Class::Raft, STREAM_ECHO, 0).await;
    let (sender, mut receiver) = opened.expect("opened");
    let item = Bytes::from(vec![1; bytes]);
    let (started, cpu) = (Instant::now(), cpu_secs());
    let send = async {
        for _ in 0..total {
            sender.send(item.clone()).await.expect("sent");
        }
    };
    let receive = async {
        for _ in 0..total {
            receiver.next().await.expect("an item");
        }
    };
    tokio::join!(send, receive);
    report(
        &format!("items of {bytes:7} B, there and back"),
        total,
        started,
        cpu,
    );
}

/// Measures the latency of Raft calls while the bulk link is saturated.
async fn measure_raft_latency_during_bulk(peer: &Peer) {
    let large = Bytes::from(vec![5; 4 * 1024 * 1024]);
    let bulk = peer.clone();
    let bulk = tokio::spawn(async move {
        let call = || bulk.call(Class::Bulk, ECHO, 0, large.clone(), TIMEOUT);
        loop {
            let all = futures::future::try_join_all((0..4).map(|_| call())).await;
            assert!(all.is_ok());
        }
    });
    let mut took = Vec::new();
    for _ in 0..2_000 {
        let started = Instant::now();
        let response = peer.call(Class::Raft, ECHO, 0, Bytes::new(), TIMEOUT);
        assert_eq!(response.await, Ok(Bytes::new()));
        took.push(started.elapsed());
    }
    bulk.abort();
    took.sort();
    let [p50, p99, max] = [1_000, 1_980, 1_999].map(|at| took[at]);
    println!("Raft's calls beside bulk: p50 {p50:?}, p99 {p99:?}, longest {max:?}");
}

/// Measures the CPU usage of idle links.
async fn measure_idle_cpu(peer: &Peer) {
    const IDLE_DURATION: Duration = Duration::from_secs(5);
    let cpu = cpu_secs();
    tokio::time::sleep(IDLE_DURATION).await;
    let percent = (cpu_secs() - cpu) / IDLE_DURATION.as_secs_f64() * 100.0;
    println!(
        "idle, {:?}: {percent:.2} % of a core for both sides",
        *peer.state().borrow()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "benchmark; takes half a minute"]
async fn benchmark_prints_rpc_throughput_and_latency() {
    let node = Node::new(Handler::new()).await;
    let peer = peers().get(&node.addr.to_string());
    measure_calls(&peer, ECHO, 100, 1, 5_000).await;
    for (concurrency, total) in [(1, 10_000), (16, 50_000), (64, 100_000), (512, 200_000)] {
        measure_calls(&peer, ECHO, 100, concurrency, total).await;
        measure_calls(&peer, ECHO_AFTER_YIELD, 100, concurrency, total).await;
    }
    measure_calls(&peer, ECHO, 16 * 1024, 16, 20_000).await;
    measure_calls(&peer, ECHO, 256 * 1024, 8, 2_000).await;
    measure_stream_items(&peer, 100, 200_000).await;
    measure_stream_items(&peer, 16 * 1024, 20_000).await;
    measure_stream_items(&peer, 1024 * 1024, 500).await;
    measure_idle_cpu(&peer).await;
    measure_raft_latency_during_bulk(&peer).await;
    // By now the connection has been up for long enough to count as stable.
    let (killed, watch) = (Instant::now(), peer.state());
    node.kill();
    wait_until(watch, |state| *state == PeerState::Refused).await;
    println!(
        "from the death of a peer to Refused: {:?}",
        killed.elapsed()
    );
}
