//! Levada beside those whom people look at next: NATS and RabbitMQ on three nodes, ElasticMQ on one, each with the same load in turn.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::server::{Server, free_address};
use super::table::Figure;
use super::throughput::median;
use super::{Bench, create, delete};
use crate::load::peers::{self, Protocol};
use crate::load::{Plan, Report, send};

/// Beside NATS that syncs each message, and as it is delivered, which syncs every two minutes.
const SYNCED_MIN: f64 = 2.0;
const DEFAULT_MIN: f64 = 1.1;
const NODES: usize = 3;
const QUEUE: &str = "bench";
/// A cluster that takes longer than this to be one is not waited for.
const READY_MAX: Duration = Duration::from_secs(90);
/// NATS may never answer a request that came while it elected.
const ATTEMPT_MAX: Duration = Duration::from_secs(15);
const COOKIE: &str = "levada-bench";

/// A broker that is no Levada, and how it is spoken to.
struct Peer {
    name: &'static str,
    protocol: Protocol,
    nodes: Vec<Server>,
    /// Of Erlang, which has to be ended with them.
    _registry: Option<Server>,
}

pub(super) async fn peers(bench: &mut Bench) -> Result<(), String> {
    three(bench).await?;
    one(bench).await
}

/// Where `scripts/bench --peers` says that a program is.
fn program(variable: &str) -> Result<PathBuf, String> {
    let set = std::env::var_os(variable).filter(|path| !path.is_empty());
    let missing =
        || format!("{variable} is not set: run scripts/bench --peers to install the other brokers");
    set.map(PathBuf::from).ok_or_else(missing)
}

async fn three(bench: &mut Bench) -> Result<(), String> {
    let home = bench.home("peers");
    let levada = bench.cluster("peers/levada").await?;
    let mut others = Vec::new();
    for (name, sync) in [("NATS, synced", "always"), ("NATS, default settings", "2m")] {
        others.push((name, nats(&home.join(sync), name, sync)));
    }
    others.push(("RabbitMQ, quorum queue", rabbitmq(&home.join("rabbitmq"))));
    let mut started = Vec::new();
    for (name, peer) in others {
        match peer {
            Ok(peer) => started.push(peer),
            Err(why) => bench.table.failure(name, &why),
        }
    }
    for peer in &started {
        let plan = bench.plan(peer.name, &peer.nodes, QUEUE);
        ready(peer, &plan).await?;
    }
    let (mut ours, mut theirs) = (Vec::new(), vec![Vec::new(); started.len()]);
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let queue = format!("{QUEUE}-{round}");
        create(&levada[0], &queue).await?;
        let plan = bench.plan("Levada, three nodes", &levada, &queue);
        flush();
        ours.push(send::run(&plan).await);
        delete(&levada[0], &queue).await?;
        for (peer, reports) in started.iter().zip(&mut theirs) {
            let name = format!("{}, three nodes", peer.name);
            let plan = bench.plan(&name, &peer.nodes, QUEUE);
            flush();
            reports.push(peers::run(peer.protocol, &plan).await);
        }
    }
    let ours = median(ours);
    for (peer, reports) in started.iter().zip(theirs) {
        let target = match peer.name {
            "NATS, synced" => Some(SYNCED_MIN),
            "NATS, default settings" => Some(DEFAULT_MIN),
            _ => None,
        };
        beside(bench, &ours, median(reports), target);
    }
    bench.table.load(ours);
    Ok(())
}

/// A broker that does not sync leaves hundreds of megabytes, which the kernel would write in another one's round.
fn flush() {
    rustix::fs::sync();
}

/// A figure of Levada's rate beside another's.
fn beside(bench: &mut Bench, ours: &Report, theirs: Report, target: Option<f64>) {
    let times = ours.messages_per_s / theirs.messages_per_s.max(f64::EPSILON);
    bench.table.figure(Figure {
        name: format!("{}, compared with {}", ours.name, theirs.name),
        measured: format!(
            "{:.0} messages/s, {times:.2} times {:.0}",
            ours.messages_per_s, theirs.messages_per_s
        ),
        target: target.map_or_else(|| "more".to_owned(), |target| format!("{target:.1} times")),
        met: Some(times >= target.unwrap_or(1.0)),
        ratio: None,
    });
    bench.table.load(theirs);
}

/// Waits until a cluster has the queue.
async fn ready(peer: &Peer, plan: &Plan) -> Result<(), String> {
    let begun = Instant::now();
    loop {
        let attempt = tokio::time::timeout(ATTEMPT_MAX, peers::create(peer.protocol, plan)).await;
        match attempt.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into())) {
            Ok(()) => return Ok(()),
            Err(error) if begun.elapsed() > READY_MAX => {
                return Err(format!("{}: {error}", peer.name));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
}

fn written(path: &Path, text: &str) -> Result<String, String> {
    let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let done = made.and_then(|()| std::fs::write(path, text));
    done.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path.display().to_string())
}

fn addresses() -> Result<Vec<String>, String> {
    (0..NODES).map(|_| free_address()).collect()
}

fn nats(home: &Path, name: &'static str, sync: &str) -> Result<Peer, String> {
    let program = program("NATS_SERVER_BIN")?;
    let (clients, routes) = (addresses()?, addresses()?);
    let others: Vec<String> = routes
        .iter()
        .map(|route| format!("\"nats://{route}\""))
        .collect();
    let mut nodes = Vec::new();
    for (number, (client, route)) in clients.iter().zip(&routes).enumerate() {
        let directory = home.join(number.to_string());
        let text = format!(
            "listen: \"{client}\"\nserver_name: n{number}\njetstream {{ store_dir: \"{}\", max_file_store: 20GB, sync_interval: {sync} }}\ncluster {{ name: bench, listen: \"{route}\", routes: [{}] }}\n",
            directory.join("data").display(),
            others.join(", ")
        );
        let config = written(&directory.join("nats.conf"), &text)?;
        let arguments = vec!["-c".to_owned(), config];
        nodes.push(Server::foreign(
            client,
            &program,
            arguments,
            &[],
            &directory,
        )?);
    }
    Ok(Peer {
        name,
        protocol: Protocol::Nats,
        nodes,
        _registry: None,
    })
}

fn rabbitmq(home: &Path) -> Result<Peer, String> {
    let program = program("RABBITMQ_SERVER_BIN")?;
    // A registry of its own: the machine's may be in use, and one that a node starts would outlive it.
    let registry = free_address()?;
    let port = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
    written(&home.join("log"), "")?;
    let arguments = ["-address", "127.0.0.1", "-port", &port(&registry)].map(str::to_owned);
    let registered = Server::foreign(&registry, Path::new("epmd"), arguments.into(), &[], home)?;
    let clients = addresses()?;
    let mut config = String::from("cluster_formation.peer_discovery_backend = classic_config\n");
    for number in 0..NODES {
        config +=
            &format!("cluster_formation.classic_config.nodes.{number} = bench{number}@localhost\n");
    }
    let mut nodes = Vec::new();
    for (number, client) in clients.iter().enumerate() {
        let directory = home.join(number.to_string());
        let path = directory.join("rabbitmq.conf");
        let text = format!("{config}listeners.tcp.default = {client}\n");
        let file = written(&path, &text)?;
        let plugins = written(&directory.join("plugins"), "[].\n")?;
        let place = directory.display().to_string();
        let settings = [
            ("RABBITMQ_NODENAME", format!("bench{number}@localhost")),
            ("RABBITMQ_DIST_PORT", port(&free_address()?)),
            ("RABBITMQ_CONFIG_FILE", file),
            ("RABBITMQ_ENABLED_PLUGINS_FILE", plugins),
            ("RABBITMQ_MNESIA_BASE", place.clone()),
            ("RABBITMQ_LOG_BASE", place.clone()),
            (
                "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
                format!("-setcookie {COOKIE}"),
            ),
            ("ERL_EPMD_PORT", port(&registry)),
            // The script becomes the node, and does not stay as its parent.
            ("RUNNING_UNDER_SYSTEMD", "1".to_owned()),
            ("HOME", place),
        ];
        let settings: Vec<(&str, &str)> = settings
            .iter()
            .map(|(name, value)| (*name, &**value))
            .collect();
        nodes.push(Server::foreign(
            client,
            &program,
            Vec::new(),
            &settings,
            &directory,
        )?);
    }
    // A queue gets a copy on each node that is there when it is made.
    let control = program.with_file_name("rabbitmqctl");
    let begun = Instant::now();
    let online = || {
        let mut command = Command::new(&control);
        command.args(["--erlang-cookie", COOKIE, "-n", "bench0@localhost"]);
        command.args(["await_online_nodes", "3", "-t", "60"]);
        command
            .env("ERL_EPMD_PORT", port(&registry))
            .env("HOME", home);
        command.output()
    };
    loop {
        let said = online().map_err(|error| format!("{}: {error}", control.display()))?;
        if said.status.success() {
            break;
        }
        if begun.elapsed() > READY_MAX {
            return Err(String::from_utf8_lossy(&said.stderr).into_owned());
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    Ok(Peer {
        name: "RabbitMQ, quorum queue",
        protocol: Protocol::Amqp,
        nodes,
        _registry: Some(registered),
    })
}

/// One node, beside ElasticMQ, which keeps everything in memory and speaks the same protocol.
async fn one(bench: &mut Bench) -> Result<(), String> {
    let jars = program("ELASTICMQ_JARS")?;
    let home = bench.home("peers/elasticmq");
    let address = free_address()?;
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let text = format!(
        "rest-sqs {{ bind-port = {port}, bind-hostname = \"{host}\" }}\nrest-stats.enabled = false\nnode-address {{ host = \"{host}\", port = {port} }}\n"
    );
    let config = written(&home.join("elasticmq.conf"), &text)?;
    let arguments = [
        format!("-Dconfig.file={config}"),
        "-cp".to_owned(),
        format!("{}/*", jars.display()),
        "org.elasticmq.server.Main".to_owned(),
    ];
    let java = Path::new("java");
    let elasticmq = [Server::foreign(
        &address,
        java,
        arguments.into(),
        &[],
        &home,
    )?];
    let levada = [bench.node("peers/one").await?];
    let begun = Instant::now();
    while let Err(why) = create(&elasticmq[0], "warm").await {
        if begun.elapsed() > READY_MAX {
            return Err(format!("ElasticMQ: {why}"));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let queue = format!("{QUEUE}-{round}");
        for (name, node, reports) in [
            ("Levada, one node", &levada, &mut ours),
            ("ElasticMQ, in memory", &elasticmq, &mut theirs),
        ] {
            create(&node[0], &queue).await?;
            reports.push(send::run(&bench.plan(name, node, &queue)).await);
            delete(&node[0], &queue).await?;
        }
    }
    let (ours, theirs) = (median(ours), median(theirs));
    beside(bench, &ours, theirs, None);
    bench.table.load(ours);
    Ok(())
}
