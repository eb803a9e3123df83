//! Starts three-node clusters of Levada, NATS, RabbitMQ and Kafka on the loopback interface.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::suite::Bench;
use crate::suite::security::{MASTER_KEY, ROOT_SETTINGS};
use crate::suite::server::{FREE_ADDRESS, Server, free_address, stdout_of};

const NODES: usize = 3;
/// The startup timeout of another broker.
pub(super) const READY_MAX: Duration = Duration::from_secs(180);
const COOKIE: &str = "levada-bench";

/// A running cluster. Dropping it kills its processes.
pub(super) struct Cluster {
    /// Includes the version that the broker reports.
    pub(super) name: String,
    /// The driver's `-protocol` argument.
    pub(super) protocol: &'static str,
    /// Whether a majority syncs a message before the send is confirmed.
    pub(super) is_synced: bool,
    pub(super) nodes: Vec<Server>,
    /// Erlang's port mapper.
    _registry: Option<Server>,
}

pub(super) async fn levada(bench: &Bench, base_dir: &str) -> Result<Cluster, String> {
    let version = version(Command::new(&bench.binary).arg("--version"))?;
    Ok(Cluster {
        name: format!("Levada {version}"),
        protocol: "sqs",
        is_synced: true,
        nodes: bench.cluster(base_dir).await?,
        _registry: None,
    })
}

/// Levada with signatures, TLS for clients and peers, and encryption at rest.
pub(super) async fn production(bench: &Bench, base_dir: &str) -> Result<Cluster, String> {
    let certificate = written(&bench.scenario_dir(base_dir).join("certificate.pem"), "")?;
    let key = certificate.replace("certificate.pem", "key.pem");
    let options = "req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=levada -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,DNS:levada-peers";
    stdout_of(Command::new("openssl").args(options.split(' ')).args([
        "-out",
        &certificate,
        "-keyout",
        &key,
    ]))?;
    let settings = [
        ("LEVADA_ENCRYPTION_KEY", MASTER_KEY),
        ("LEVADA_HTTP_TLS_LISTEN", FREE_ADDRESS),
        ("LEVADA_HTTP_TLS_CERTIFICATE", &certificate),
        ("LEVADA_HTTP_TLS_KEY", &key),
        ("LEVADA_PEERS_TLS_CA", &certificate),
        ("LEVADA_PEERS_TLS_CERTIFICATE", &certificate),
        ("LEVADA_PEERS_TLS_KEY", &key),
    ];
    Ok(Cluster {
        name: "Levada, production".to_owned(),
        protocol: "sqs",
        is_synced: true,
        nodes: bench
            .cluster_with(base_dir, &[&settings[..], &ROOT_SETTINGS].concat())
            .await?,
        _registry: None,
    })
}

/// Three combined brokers and controllers, with the JVM options of Kafka's start script. Syncing is a setting of each topic.
pub(super) fn kafka(base_dir: &Path) -> Result<Cluster, String> {
    let jars = format!("{}/*", program("KAFKA_JARS")?.display());
    let java =
        |arguments: &[&str]| stdout_of(Command::new("java").args(["-cp", &jars]).args(arguments));
    let (clients, controllers) = (addresses()?, addresses()?);
    let voters: Vec<_> = controllers
        .iter()
        .enumerate()
        .map(|(id, address)| format!("{id}@{address}"))
        .collect();
    let mut nodes = Vec::new();
    for (id, (client, controller)) in clients.iter().zip(&controllers).enumerate() {
        let directory = base_dir.join(id.to_string());
        let text = format!(
            "process.roles=broker,controller\nnode.id={id}\ncontroller.quorum.voters={}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://{client},CONTROLLER://{controller}\nlog.dirs={}/data\n\
             log.segment.delete.delay.ms=100\nlog.initial.task.delay.ms=100\n",
            voters.join(","),
            directory.display()
        );
        let config = written(&directory.join("server.properties"), &text)?;
        java(&[
            "kafka.tools.StorageTool",
            "format",
            "-t",
            "bGV2YWRhLWJlbmNobWFyaw",
            "-c",
            &config,
        ])?;
        let options = "-Xms1G -Xmx1G -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -cp";
        let arguments = options
            .split(' ')
            .chain([&jars, "kafka.Kafka", &config])
            .map(str::to_owned)
            .collect();
        nodes.push(Server::foreign(
            client,
            Path::new("java"),
            arguments,
            &[],
            &directory,
        )?);
    }
    wait_for_ports(&nodes)?;
    let files = std::fs::read_dir(program("KAFKA_JARS")?).map_err(|error| error.to_string())?;
    let version = files.flatten().find_map(|file| {
        Some(
            file.file_name()
                .to_str()?
                .strip_prefix("kafka_2.13-")?
                .replace(".jar", ""),
        )
    });
    Ok(Cluster {
        name: format!("Kafka {}", version.unwrap_or_default()),
        protocol: "kafka",
        is_synced: false,
        nodes,
        _registry: None,
    })
}

/// Runs a command whose output ends with a version number.
fn version(command: &mut Command) -> Result<String, String> {
    let output = stdout_of(command)?;
    let word = output.split_whitespace().next_back().unwrap_or_default();
    Ok(word.trim_start_matches('v').to_owned())
}

/// Reads a path that `scripts/bench --peers` exports.
pub(super) fn program(variable: &str) -> Result<PathBuf, String> {
    let set = std::env::var_os(variable).filter(|path| !path.is_empty());
    let missing =
        || format!("{variable} is not set: run scripts/bench --peers to install the other brokers");
    set.map(PathBuf::from).ok_or_else(missing)
}

pub(super) fn written(path: &Path, text: &str) -> Result<String, String> {
    let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    let done = created.and_then(|()| std::fs::write(path, text));
    done.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path.display().to_string())
}

fn addresses() -> Result<Vec<String>, String> {
    (0..NODES).map(|_| free_address()).collect()
}

pub(super) fn nats(base_dir: &Path, is_synced: bool) -> Result<Cluster, String> {
    let program = program("NATS_SERVER_BIN")?;
    let version = version(Command::new(&program).arg("--version"))?;
    let (mode, sync) = if is_synced {
        ("synced", ", sync_interval: always")
    } else {
        ("not synced", "")
    };
    let (clients, routes) = (addresses()?, addresses()?);
    let others: Vec<String> = routes
        .iter()
        .map(|route| format!("\"nats://{route}\""))
        .collect();
    let mut nodes = Vec::new();
    for (number, (client, route)) in clients.iter().zip(&routes).enumerate() {
        let directory = base_dir.join(number.to_string());
        let text = format!(
            "listen: \"{client}\"\nserver_name: n{number}\njetstream {{ store_dir: \"{}\", max_file_store: 20GB{sync} }}\ncluster {{ name: bench, listen: \"{route}\", routes: [{}] }}\n",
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
    Ok(Cluster {
        name: format!("NATS {version}, {mode}"),
        protocol: "nats",
        is_synced,
        nodes,
        _registry: None,
    })
}

pub(super) fn rabbitmq(base_dir: &Path) -> Result<Cluster, String> {
    let program = program("RABBITMQ_SERVER_BIN")?;
    // A separate port mapper: the machine's may be in use, and one that a node starts would outlive it.
    let registry = free_address()?;
    let port = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
    written(&base_dir.join("log"), "")?;
    let arguments = ["-address", "127.0.0.1", "-port", &port(&registry)].map(str::to_owned);
    let registered = Server::foreign(
        &registry,
        Path::new("epmd"),
        arguments.into(),
        &[],
        base_dir,
    )?;
    let clients = addresses()?;
    let mut config = String::from("cluster_formation.peer_discovery_backend = classic_config\n");
    config += "distribution.listener.interface = 127.0.0.1\n";
    for number in 0..NODES {
        config +=
            &format!("cluster_formation.classic_config.nodes.{number} = bench{number}@localhost\n");
    }
    let mut nodes = Vec::new();
    for (number, client) in clients.iter().enumerate() {
        let directory = base_dir.join(number.to_string());
        let path = directory.join("rabbitmq.conf");
        let text = format!("{config}listeners.tcp.default = {client}\n");
        let file = written(&path, &text)?;
        let plugins = written(&directory.join("plugins"), "[].\n")?;
        let node_dir = directory.display().to_string();
        let settings = [
            ("RABBITMQ_NODENAME", format!("bench{number}@localhost")),
            ("RABBITMQ_DIST_PORT", port(&free_address()?)),
            ("RABBITMQ_CONFIG_FILE", file),
            ("RABBITMQ_ENABLED_PLUGINS_FILE", plugins),
            ("RABBITMQ_MNESIA_BASE", node_dir.clone()),
            ("RABBITMQ_LOG_BASE", node_dir.clone()),
            (
                "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
                format!("-setcookie {COOKIE}"),
            ),
            ("ERL_EPMD_PORT", port(&registry)),
            // Makes the start script `exec` the node instead of remaining its parent.
            ("RUNNING_UNDER_SYSTEMD", "1".to_owned()),
            ("HOME", node_dir),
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
    let control = || {
        let mut command = Command::new(program.with_file_name("rabbitmqctl"));
        command.args(["--erlang-cookie", COOKIE, "-n", "bench0@localhost"]);
        command
            .env("ERL_EPMD_PORT", port(&registry))
            .env("HOME", base_dir);
        command
    };
    // A quorum queue has replicas only on the nodes that have joined when it is declared.
    wait_for_ports(&nodes)?;
    stdout_of(control().args(["await_online_nodes", "3", "-t", "60"]))?;
    Ok(Cluster {
        name: format!("RabbitMQ {}", version(control().arg("version"))?),
        protocol: "amqp",
        is_synced: true,
        nodes,
        _registry: Some(registered),
    })
}

fn wait_for_ports(nodes: &[Server]) -> Result<(), String> {
    let started = Instant::now();
    for node in nodes {
        while let Err(error) = TcpStream::connect(&node.http) {
            if started.elapsed() > READY_MAX {
                return Err(format!(
                    "the broker did not start: {error}\n{}",
                    node.quote()
                ));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }
    Ok(())
}
