//! The lifecycle of the process: startup, readiness and shutdown.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{OptionFuture, join_all};
use levada_broker::tier::TierOptions;
use levada_cloudformation::CloudFormation;
use levada_cluster::master::MasterKeys;
use levada_gateway::limits::RESET_DRAIN_MAX;
use levada_gateway::{Admin as _, Gateway, Listening, RequestMetrics};
use levada_host::Host;
use levada_identity::Identity;
use levada_node::{Environment, Node, StartError, StartPhase};
use levada_sns::deliver::NodeSigner;
use thiserror::Error;
use tokio::sync::mpsc;
use tracing::{error, info, warn};

use crate::certificate_expiry::Certificates;
use crate::config::Config;
use crate::console::Console;
use crate::dev::directory::DevDirectory;
use crate::options::{gateway_options, node_options};
use crate::pages::Pages;
use crate::peer_tls::{PeerTlsError, TlsTransport};
use crate::resource_types::resource_types;
use crate::signals::Signals;
use crate::time_zones::Loader;
use crate::tls::{self, TlsStartError};
use crate::trace::otlp::Exporter;
use crate::transports::{Transports, TransportsError};
use crate::{auth, doctor, function_host, greeting, process, restart, services, startup};

/// How long requests in flight may take to finish after a stop signal.
const DRAIN_MAX: Duration = Duration::from_secs(4);
/// How often a starting node checks whether it is ready.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a start waits for other nodes before it logs the reason.
const START_WAIT_LOG_DELAY: Duration = Duration::from_secs(5);
/// How long a removed node with `peers.rejoin` waits for its supervisor's signal. Exiting first would kill a pod's preStop hook.
const REMOVED_LINGER: Duration = Duration::from_secs(15);
/// The timeout of the shutdown after the workers have finished. The process then exits, which is as safe as being
/// killed.
const STOP_MAX: Duration = Duration::from_secs(9);

/// Why a node failed to start or stopped serving.
#[derive(Debug, Error)]
pub enum ServeError {
    /// The node did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A port cannot be opened.
    #[error("{0}")]
    Listen(ListenError),
    /// The certificate cannot be used.
    #[error("failed to set up TLS for clients: {0}")]
    Tls(#[from] TlsStartError),
    /// The credential for the other nodes cannot be used.
    #[error("failed to set up TLS between nodes: {0}")]
    PeerTls(#[from] PeerTlsError),
    /// The outbound transports cannot be set up.
    #[error(transparent)]
    Transports(#[from] TransportsError),
    /// The settings of tiered storage are incomplete.
    #[error("{0}")]
    Tiering(String),
    /// `run_functions` is set on a node that must not run code.
    #[error("cannot use --run-functions. {0}")]
    RunFunctions(String),
    /// The development directory, the time zone database, the startup template or an init script failed.
    #[error("{0}")]
    Startup(String),
    /// The key for signing SNS messages is unavailable.
    #[error("failed to set up SNS message signing: {0}")]
    Signing(#[from] levada_sns::SigningError),
    /// The cluster's auth mode is weaker than the configured one.
    #[error(transparent)]
    AuthMode(#[from] levada_identity::ModeConflict),
    /// The node was removed from its cluster while it was running.
    #[error("{0}")]
    Removed(String),
    /// The node must replace its data, which it does at its next start.
    #[error("{0}")]
    Fenced(String),
    /// The operating system failed to create threads or signal handlers.
    #[error("operating system error while starting the node: {0}")]
    System(#[from] io::Error),
}

/// Why a node cannot listen.
#[derive(Debug)]
pub struct ListenError {
    /// The listen address.
    pub address: SocketAddr,
    /// The I/O error.
    pub error: io::Error,
    /// The option or setting that selects another address.
    pub setting: &'static str,
}

impl fmt::Display for ListenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, setting) = (self.address, self.setting);
        let (ip, port) = (address.ip(), address.port());
        match self.error.kind() {
            io::ErrorKind::AddrInUse => write!(
                f,
                "port {port} is already in use, perhaps by another node or by LocalStack; stop that process, or choose another port with {setting}"
            ),
            io::ErrorKind::PermissionDenied => write!(
                f,
                "permission denied to listen on port {port}; choose port 1024 or higher with {setting}"
            ),
            io::ErrorKind::AddrNotAvailable => write!(
                f,
                "{ip} is not an address of this machine; specify a local address with {setting}, or 0.0.0.0 for all interfaces"
            ),
            _ => write!(
                f,
                "cannot listen on {address} ({}): choose another address with {setting}",
                self.error
            ),
        }
    }
}

/// How a node shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The shutdown completed.
    Graceful,
    /// The shutdown was interrupted by a second signal or a timeout.
    Forced,
}

/// Runs a node until a signal ends it.
///
/// Its data is encrypted under the master keys, if there are any.
///
/// The port opens before the node has found its peers, so that it can respond to liveness probes.
pub async fn serve(config: Config, master_keys: Option<MasterKeys>) -> Result<Ending, ServeError> {
    let started_at = Instant::now();
    let mut signals = Signals::new()?;
    process::raise_file_limit();
    let _directory = DevDirectory::prepare(&config).map_err(ServeError::Startup)?;
    let memory = crate::memory::create_pool(config.memory_limit).map_err(ServeError::Startup)?;
    let (pages, gateway, audit_records) = create_gateway(&config, master_keys.clone(), memory);
    let certificate = certificate(&config)?;
    let peer_tls = match &config.peers {
        Some(peers) => TlsTransport::load(peers, &config.data_dir)?,
        None => None,
    };
    pages.certificates.get_or_init(|| Certificates {
        clients: certificate.clone(),
        peers: peer_tls.clone(),
    });
    let tier = config
        .tiering
        .as_ref()
        .map(|tiering| tiering.open(&config.s3, &config.data_dir));
    let tier = tier.transpose().map_err(ServeError::Tiering)?;
    let transports = Transports::open(&config, None).await?;
    let (listening, reset_socket) = listen(&config, &gateway, certificate.as_ref())?;
    let peers = config.peers.as_ref().map_or("none", |peers| &peers.address);
    let http = listening.local_address();
    info!(%http, peers, data_dir = %config.data_dir.display(), "started");
    let following = tls::follow(certificate)?;
    let mut environment = environment(&config, peer_tls.clone(), master_keys, tier, pages.clone());
    environment.host.memory = gateway.process.memory.clone();
    let mut running = Box::pin(run(
        &pages,
        &gateway,
        &config,
        http,
        (&transports, environment),
        audit_records,
        started_at,
    ));
    let name = tokio::select! {
        never = following => match never {},
        never = maintain_peer_tls(peer_tls.as_ref(), &pages) => match never {},
        failed = &mut running => {
            if let ServeError::Fenced(reason) = &failed {
                error!("{reason}; restarting to replace this node's data");
                return restart_unless_stopped(&mut signals, None).await;
            }
            if matches!(failed, ServeError::Removed(_)) {
                stop(listening, &pages).await;
                if config.peers.as_ref().is_some_and(|peers| peers.rejoin)
                    && tokio::time::timeout(REMOVED_LINGER, signals.next()).await.is_ok()
                {
                    return Ok(Ending::Graceful);
                }
            }
            return Err(failed);
        }
        Some(socket) = gateway.reset_requested.notified().map(|()| reset_socket) => {
            info!("resetting");
            drop(running);
            listening.stop(RESET_DRAIN_MAX).await;
            return restart_unless_stopped(&mut signals, Some(socket)).await;
        }
        name = signals.next() => name,
    };
    info!(signal = name, "stopping");
    let stopping = async {
        pages.start_stopping();
        // Workers and function hosts need the listener to deliver their results.
        tokio::select! {
            () = pages.finish_work() => {}
            error = running => warn!(%error, "failed to finish the work in flight"),
        }
        stop(listening, &pages).await
    };
    let ending = tokio::select! {
        ending = stopping => ending,
        _ = signals.next() => Ending::Forced,
    };
    match ending {
        Ending::Graceful => info!("stopped"),
        Ending::Forced => {
            warn!("stopped without a graceful shutdown; all acknowledged writes are on disk")
        }
    }
    Ok(ending)
}

/// Executing the program would discard a signal that has arrived meanwhile.
async fn restart_unless_stopped(
    signals: &mut Signals,
    socket: Option<TcpListener>,
) -> Result<Ending, ServeError> {
    tokio::select! {
        biased;
        _ = signals.next() => Ok(Ending::Graceful),
        error = restart::execute(socket) => Err(error.into()),
    }
}

/// Returns the admin pages, the gateway, and the receiver of its audit records.
pub(crate) fn create_gateway(
    config: &Config,
    master_keys: Option<MasterKeys>,
    memory: levada_capacity::MemoryPool,
) -> (Arc<Pages>, Arc<Gateway>, Option<mpsc::Receiver<Bytes>>) {
    let requests = Arc::new(RequestMetrics::new(&services::apis()));
    let pages = Arc::new(Pages::new(
        Arc::clone(&requests),
        config,
        master_keys,
        startup::pending_step(config),
    ));
    let (gateway, audit_records) = Gateway::new(
        gateway_options(config),
        services::apis(),
        pages.clone(),
        requests,
        memory,
    );
    let gateway = Arc::new(gateway);
    if config.console.enabled {
        gateway.enable_console(Arc::new(Console::new(config.console.changes)));
    }
    (pages, gateway, audit_records)
}

/// Opens the ports. With `--dev`, also returns a handle that keeps the HTTP port open across a reset.
fn listen(
    config: &Config,
    gateway: &Arc<Gateway>,
    certificate: Option<&Arc<levada_gateway::Tls>>,
) -> Result<(Listening, Option<TcpListener>), ServeError> {
    let socket = restart::bind(config.http_listen);
    let socket = socket.map_err(|error| cannot_listen(config.http_listen, error, "--listen"))?;
    let retained = config
        .dev
        .is_enabled()
        .then(|| socket.try_clone())
        .transpose()?;
    let mut listening = Listening::start(socket.try_into()?, Arc::clone(gateway))?;
    if let (Some(certificate), Some(tls)) = (certificate, &config.tls) {
        let opened = listening.listen_tls(tls.listen, Arc::clone(certificate));
        let opened = opened.map_err(|error| cannot_listen(tls.listen, error, "--tls-listen"))?;
        info!(https = %opened, certificate = %tls.certificate.display(), "TLS");
    }
    Ok((listening, retained))
}

fn cannot_listen(address: SocketAddr, error: io::Error, setting: &'static str) -> ServeError {
    ServeError::Listen(ListenError {
        address,
        error,
        setting,
    })
}

/// Loads the certificate of the TLS listener, if there is one.
fn certificate(config: &Config) -> Result<Option<Arc<levada_gateway::Tls>>, TlsStartError> {
    let started = |tls| tls::start(tls, config.public_url.as_deref()).map(Arc::new);
    config.tls.as_ref().map(started).transpose()
}

/// Starts the node and serves. Returns only if the node fails to start or must stop, with the reason.
pub(crate) async fn run(
    pages: &Pages,
    gateway: &Arc<Gateway>,
    config: &Config,
    http: SocketAddr,
    (transports, environment): (&Transports, Environment),
    audit_records: Option<mpsc::Receiver<Bytes>>,
    started_at: Instant,
) -> ServeError {
    let time_zones = match Loader::open(&config.time_zones) {
        Ok(loader) => loader,
        Err(reason) => return ServeError::Startup(reason),
    };
    let node = match log_if_slow(config, pages, start(config, environment)).await {
        Ok(node) => node,
        Err(StartError::Listen { address, error }) => {
            return cannot_listen(address, error, "peers.listen");
        }
        Err(e) => return e.into(),
    };
    let broker = node.broker();
    let (removed, fenced) = (node.removed(), node.fenced());
    let clock = node.replicas().clock().clone();
    // Neither requests nor workers may act on a wall clock that no other member has confirmed.
    let has_time = async move { clock.wait_until_known().await };
    let signer = match NodeSigner::open(config.persistent_dir(), std::time::SystemTime::now()).await
    {
        Ok(signer) => signer,
        Err(e) => return e.into(),
    };
    let options = gateway_options(config);
    let identity = Identity::new(
        broker.clone(),
        options.auth,
        config.root_key.clone(),
        config.account,
    );
    let stacks = Arc::new(CloudFormation::new(&resource_types()));
    let services = services::build(services::Setup {
        config,
        node: &node,
        broker: broker.clone(),
        signer,
        stacks: stacks.clone(),
        egress: transports.exit_settings(),
        senders: transports.senders(),
        audit_records,
    });
    let host = Host::new(
        options.shared,
        gateway.process.clone(),
        broker,
        identity,
        transports.senders().transports,
        services,
    );
    host.tracer.set_first_run(node.is_first_run());
    crate::route_memory::add_to_reports(&node, &host);
    time_zones.attach(&node, &host);
    let certificates = pages.certificates.get().cloned().unwrap_or_default();
    doctor::add_to_reports(&node, &host, config, certificates.peers.clone());
    // A strong reference would form a cycle through the host's broker.
    let handle = host.handle();
    let store_source = crate::hidden_buckets::inferred_source(config);
    node.report_notices(Box::new(move || {
        let mut notices: Vec<_> = certificates.notices().collect();
        if let Some(host) = handle.upgrade() {
            notices.extend(auth::notices(&host));
            notices.extend(crate::hidden_buckets::notice(store_source, host.broker()));
        }
        notices
    }));
    let may_work = if config.pause_workers {
        warn!("service workers are paused; restart without pause_workers to resume deliveries");
        node.report_workers_paused();
        std::future::pending().boxed().shared()
    } else {
        // Workers authorize their deliveries, so they need the confirmed auth mode. It is determined after `has_time`.
        let host = Arc::clone(&host);
        async move { host.identity().settled().await }
            .boxed()
            .shared()
    };
    let exporter = config
        .trace
        .collector
        .clone()
        .map(|collector| Exporter::new(&host, collector));
    gateway.open(Arc::clone(&host));
    // Not earlier, because a client may send requests as soon as it sees that the node is ready.
    pages.put_node(node, Arc::clone(&host));
    // The token does not wait for a majority, because a node without one needs an operator most.
    auth::create_operator_token(gateway, config);
    let supervisor = host.broker().supervisor();
    let workers = host.services().map(|service| {
        let worker = supervisor.run(service.api().signing_name, &host, move |host| {
            service.run(host)
        });
        may_work.clone().then(|()| worker)
    });
    let export = exporter
        .as_ref()
        .map(|exporter| supervisor.run("trace-export", &host, move |host| exporter.run(host)));
    let serving = async {
        tokio::join!(
            supervisor.run("identity", &host, |host| host
                .identity()
                .run_catch_up_loop()),
            supervisor.run("quotas", &host, |host| host.quotas.run()),
            supervisor.run("delivery-status", &host, |host| host.deliveries.run()),
            supervisor.run("time-zones", &host, |host| time_zones.follow(host)),
            supervisor.run("sso", &host, |host| host.discovery.refresh_sso_keys()),
            join_all(workers),
            OptionFuture::from(export),
            transports.follow(|| pages.peer_addresses()),
        )
    };
    tokio::select! {
        farewell = removed => ServeError::Removed(farewell),
        reason = fenced => ServeError::Fenced(reason),
        reason = function_host::run(&host, config, http) => ServeError::RunFunctions(reason),
        Err(reason) = startup::run(&stacks, &host, pages, config, http) => ServeError::Startup(reason),
        Err(conflict) = has_time.then(|()| wait_until_ready(pages, &host, config, http, started_at)) => conflict.into(),
        (.., never) = serving => match never {},
    }
}

/// Logs once what a slow start is waiting for, so that it does not appear to hang.
async fn log_if_slow<T>(config: &Config, pages: &Pages, start: impl Future<Output = T>) -> T {
    let Some(peers) = &config.peers else {
        return start.await;
    };
    let mut start = std::pin::pin!(start);
    loop {
        if let Ok(started) = tokio::time::timeout(START_WAIT_LOG_DELAY, &mut start).await {
            return started;
        }
        if pages.start_phase() == StartPhase::WaitingForPeers {
            break;
        }
    }
    info!(
        members = peers.members.join(","),
        "waiting for the other nodes: a new cluster needs all members to start, and an existing cluster needs a majority"
    );
    start.await
}

/// The node's environment: the real clock, network and disk, with peer TLS and encryption at rest if they are
/// configured.
fn environment(
    config: &Config,
    peer_tls: Option<TlsTransport>,
    master_keys: Option<MasterKeys>,
    tier: Option<TierOptions>,
    pages: Arc<Pages>,
) -> Environment {
    Environment {
        transport: peer_tls.map(|tls| Arc::new(tls) as _),
        master_keys,
        tier,
        on_start_phase: Arc::new(move |phase| pages.set_start_phase(phase)),
        ..if config.dev.is_enabled() {
            Environment::disposable()
        } else {
            Environment::default()
        }
    }
}

async fn maintain_peer_tls(peer_tls: Option<&TlsTransport>, pages: &Pages) -> Infallible {
    match peer_tls {
        Some(tls) => tls.maintain(|| pages.other_peer_addresses()).await,
        None => std::future::pending().await,
    }
}

/// Starts the node. A removed node that may rejoin starts with an empty directory.
async fn start(config: &Config, environment: Environment) -> Result<Node, StartError> {
    let options = node_options(config);
    let may_rejoin = config.peers.as_ref().is_some_and(|peers| peers.rejoin);
    match Node::start_in(environment.clone(), options.clone()).await {
        Err(StartError::Removed(farewell)) if may_rejoin => {
            warn!("{farewell}");
            warn!(
                "peers.rejoin is set: clearing the data directory and requesting to rejoin the cluster"
            );
            levada_cluster::clear_removed_node_dir(&config.data_dir)?;
            Node::start_in(environment, options).await
        }
        other => other,
    }
}

/// Waits until the node is ready, and then notifies the services.
async fn wait_until_ready(
    pages: &Pages,
    host: &Host,
    config: &Config,
    http: SocketAddr,
    started_at: Instant,
) -> Result<(), levada_identity::ModeConflict> {
    let (broker, identity) = (host.broker(), host.identity());
    let is_mode_stored = auth::settle(host, config).await?;
    pages.admit_callers();
    while pages.ready().is_err() || broker.catch_up_catalog().await.is_err() {
        tokio::time::sleep(READY_POLL_INTERVAL).await;
    }
    if !config.is_encrypted_at_rest() {
        info!("{}", doctor::UNENCRYPTED_NOTICE);
    }
    info!(
        after_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
        "ready"
    );
    greeting::greet(config, http, identity.mode());
    let store_mode = async {
        if !is_mode_stored {
            auth::retry_storing_mode(host).await;
        }
    };
    let services = host.services().map(|service| service.on_ready(host));
    tokio::join!(store_mode, join_all(services));
    Ok(())
}

/// Stops accepting clients, finishes the requests in flight, ends deliveries, and transfers leaderships.
async fn stop(listening: Listening, pages: &Pages) -> Ending {
    pages.start_stopping();
    let stopped = async {
        let services = pages.host().into_iter().flat_map(|host| host.services());
        let services = join_all(services.map(|service| service.stop()));
        tokio::join!(listening.stop(DRAIN_MAX), services);
        if let Some(node) = pages.take_node() {
            node.shutdown().await;
        }
    };
    match tokio::time::timeout(STOP_MAX, stopped).await {
        Ok(()) => Ending::Graceful,
        Err(_) => Ending::Forced,
    }
}
