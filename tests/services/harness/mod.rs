//! Runs a test against a real node in the test's process, with paused time.
//!
//! The node has the gateway, all services, their workers, Raft and storage. Only its clock, its connections and the destinations
//! of its outbound HTTP requests are replaced. Time advances when every task waits, so a test can sleep through any timeout.

mod client;
mod destinations;
mod disk;
mod xml;

use std::cell::Cell;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, Once};
use std::time::{Duration, SystemTime};
use std::{panic, thread};

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use levada_node::Environment;
use levada_replica::{Blocking, Host};
use levada_server::{Config, serve_in_process};
use levada_types::Timestamp;
use tokio::time::{Instant, sleep};
use tracing_subscriber::EnvFilter;

pub(crate) use client::{ApiError, Client, ExpectError, Response};
pub(crate) use destinations::{Destinations, URL};
use disk::Disk;

/// The result of a test. An error names the request that failed.
pub(crate) type TestResult<T = ()> = Result<T, ApiError>;

/// The default account and region, as they appear in an ARN.
pub(crate) const SCOPE: &str = "us-east-1:000000000000";
/// The wall clock at the start of a test: 2030-01-01T00:00:00Z.
const START_MS: u64 = 1_893_456_000_000;
/// Every partition costs CPU time for each simulated second.
const DEFAULT_SETTINGS: [(&str, &str); 3] = [
    ("LEVADA_PARTITIONS", "2"),
    ("LEVADA_ROOT_ACCESS_KEY", client::ROOT_KEY.0),
    ("LEVADA_ROOT_SECRET_KEY", client::ROOT_KEY.1),
];
/// The test's thread also runs the parsers for which a server starts threads with large stacks.
const STACK_BYTES: usize = 32 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const EVENTUALLY_TIMEOUT: Duration = Duration::from_secs(300);

thread_local! {
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// A running node. It dereferences to a client of the default account's root user.
pub(crate) struct Node {
    root: Client,
    /// Receives the node's outbound HTTP requests.
    pub(crate) destinations: Destinations,
    pub(crate) data_dir: PathBuf,
}

impl Deref for Node {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.root
    }
}

/// The wall clock of the node and its clients.
#[derive(Clone, Copy, Debug)]
struct Clock(Instant);

impl Clock {
    fn now_ms(self) -> u64 {
        START_MS + self.0.elapsed().as_millis() as u64
    }

    fn now(self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.now_ms())
    }
}

/// Runs a test on a new node with the default settings.
pub(crate) fn run(test: impl AsyncFnOnce(&Node) -> TestResult + Send + 'static) {
    run_with(&[], test);
}

/// Runs a test on a new node. `settings` are environment variables, such as `LEVADA_AUTH`.
pub(crate) fn run_with(
    settings: &[(&str, &str)],
    test: impl AsyncFnOnce(&Node) -> TestResult + Send + 'static,
) {
    run_with_config("", settings, test);
}

/// Like [`run_with`], with the text of a configuration file, for settings that have no environment variable.
pub(crate) fn run_with_config(
    config: &str,
    settings: &[(&str, &str)],
    test: impl AsyncFnOnce(&Node) -> TestResult + Send + 'static,
) {
    run_boxed(
        config,
        settings,
        Box::new(|node| async move { test(&node).await }.boxed_local()),
    );
}

type Test = Box<dyn FnOnce(Node) -> LocalBoxFuture<'static, TestResult> + Send>;

fn run_boxed(config: &str, settings: &[(&str, &str)], test: Test) {
    let directory = tempfile::tempdir().expect("failed to create the data directory");
    let data_dir = directory.path().display().to_string();
    let file = tempfile::NamedTempFile::new().expect("failed to create the configuration file");
    std::fs::write(&file, config).expect("failed to write the configuration file");
    let config = Config::load(Some(file.path()), |name| {
        let all = [
            settings,
            &DEFAULT_SETTINGS,
            &[("LEVADA_DATA_DIR", &data_dir)],
        ]
        .concat();
        let setting = all.iter().find(|(known, _)| *known == name);
        setting.map(|(_, value)| (*value).to_owned())
    });
    let config = config.expect("the settings are invalid");
    let thread = thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || run_on_this_thread(config, test))
        .expect("failed to start the test's thread");
    if let Err(payload) = thread.join() {
        panic::resume_unwind(payload);
    }
}

fn run_on_this_thread(config: Config, test: Test) {
    track_panics();
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn".into());
    let logs = tracing_subscriber::fmt().with_env_filter(filter);
    let _logging =
        tracing::subscriber::set_default(logs.with_ansi(false).with_test_writer().finish());
    let disk = Disk::default();
    let idle_disk = disk.clone();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .on_thread_park(move || idle_disk.complete_writes())
        .build()
        .expect("failed to create the runtime");
    let result = runtime.block_on(async {
        let clock = Clock(Instant::now());
        let environment = Environment {
            host: Host {
                wall: Arc::new(move || Timestamp::from_millis(clock.now_ms())),
                memory: Default::default(),
                blocking: Blocking::Inline,
                end_process: Arc::new(|| panic!("the node aborted")),
            },
            ..disk.environment()
        };
        let destinations = Destinations::new(clock);
        let data_dir = config.data_dir.clone();
        let (gateway, running) =
            serve_in_process(config, environment, Arc::new(destinations.clone()));
        let root = Client::root(gateway, clock);
        let testing = async {
            eventually(async || Ok(root.get("/health/ready").await.is_ok())).await?;
            let node = Node {
                root,
                destinations,
                data_dir,
            };
            test(node).await
        };
        tokio::select! {
            error = running => panic!("the node stopped: {error}"),
            result = testing => result,
        }
    });
    if let Err(error) = result {
        panic!("{error}");
    }
    assert!(!HAS_PANICKED.get(), "a task of the node panicked");
}

/// The node restarts a task that panics, so the test would otherwise pass.
fn track_panics() {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            HAS_PANICKED.set(true);
            previous(info);
        }));
    });
}

/// Lets simulated time pass. All timers on the way fire in order.
pub(crate) async fn sleep_secs(seconds: f64) {
    sleep(Duration::from_secs_f64(seconds)).await;
}

/// Polls a condition until it is true. Fails after five simulated minutes.
#[track_caller]
pub(crate) fn eventually(
    mut condition: impl AsyncFnMut() -> TestResult<bool>,
) -> impl Future<Output = TestResult> {
    let caller = panic::Location::caller();
    async move {
        let deadline = Instant::now() + EVENTUALLY_TIMEOUT;
        while !condition().await? {
            assert!(
                Instant::now() < deadline,
                "the condition at {caller} is still false after {EVENTUALLY_TIMEOUT:?}"
            );
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
