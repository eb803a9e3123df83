//! The processes that the suite measures: Levada nodes, the reference server and other brokers. Each has a free port,
//! and its data and log under the suite's directory. Dropping one kills it.

use std::fmt::Write as _;
use std::fs::File;
use std::net::TcpListener;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::http::{CallError, Connection};

/// Below the ephemeral port range, in which an outgoing connection could take a server's port before it listens, or
/// connect to itself.
const PORTS: Range<u32> = 10_000..20_000;

/// The time limit for a node to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// The interval between readiness checks, which is the resolution of startup measurements.
const READY_POLL: Duration = Duration::from_millis(5);

/// The timeout of a readiness check, because a paused server accepts connections and never responds.
const READY_CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit for a graceful shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The readiness endpoint of Levada and the reference server.
const READY_PATH: &str = "/health/ready";

/// The number of log lines in the error of a failed server.
const LOG_LINES_QUOTED: usize = 15;

/// As the value of a cluster's setting, gives each node its own free address.
pub(super) const FREE_ADDRESS: &str = "FREE_ADDRESS";

/// A server process.
pub(crate) struct Server {
    /// Its HTTP address, as `host:port`.
    pub(crate) http: String,
    program: PathBuf,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    log: PathBuf,
    child: Child,
    started: Instant,
}

impl Server {
    /// Starts the reference server from this binary.
    pub(crate) async fn reference(directory: &Path) -> Result<Self, String> {
        let http = free_address()?;
        let program = std::env::current_exe()
            .map_err(|error| format!("failed to locate this executable: {error}"))?;
        let arguments = ["reference", "--listen", &http];
        let arguments = arguments.into_iter().map(str::to_owned).collect();
        let log = directory.join("reference.log");
        let mut server = Self::spawn(http, program, arguments, Vec::new(), log)?;
        server.ready().await?;
        Ok(server)
    }

    /// Starts any other program, without waiting for it to be ready.
    pub(crate) fn foreign(
        address: &str,
        program: &Path,
        arguments: Vec<String>,
        settings: &[(&str, &str)],
        directory: &Path,
    ) -> Result<Self, String> {
        let log = directory.join("log");
        let program = program.to_path_buf();
        Self::spawn(address.to_owned(), program, arguments, owned(settings), log)
    }

    /// Starts a single durable node on an empty directory, without waiting for it to be ready.
    pub(crate) fn node(
        binary: &Path,
        directory: &Path,
        settings: &[(&str, &str)],
    ) -> Result<Self, String> {
        std::fs::create_dir_all(directory).map_err(|error| error.to_string())?;
        let http = free_address()?;
        let data = directory.join("data").display().to_string();
        let own = [("LEVADA_DATA_DIR", &*data), ("LEVADA_HTTP_LISTEN", &*http)];
        let environment = owned(own.iter().chain(settings));
        let (program, log) = (binary.to_path_buf(), directory.join("log"));
        let arguments = vec!["serve".to_owned()];
        Self::spawn(http.clone(), program, arguments, environment, log)
    }

    /// Starts the three nodes of a new cluster, without waiting for them to be ready.
    pub(crate) fn cluster(
        binary: &Path,
        directory: &Path,
        settings: &[(&str, &str)],
    ) -> Result<Vec<Self>, String> {
        Self::cluster_of(3, binary, directory, settings)
    }

    /// As [`Self::cluster`], with `count` nodes.
    pub(crate) fn cluster_of(
        count: usize,
        binary: &Path,
        directory: &Path,
        settings: &[(&str, &str)],
    ) -> Result<Vec<Self>, String> {
        let peers: Vec<String> = (0..count)
            .map(|_| free_address())
            .collect::<Result<_, _>>()?;
        let mut nodes = Vec::new();
        for (index, peer) in peers.iter().enumerate() {
            let base_dir = directory.join(format!("n{}", index + 1));
            std::fs::create_dir_all(&base_dir).map_err(|error| error.to_string())?;
            let http = free_address()?;
            let config = base_dir.join("node.toml");
            let text = configuration(&base_dir.join("data"), &http, peer, &peers);
            std::fs::write(&config, text).map_err(|error| error.to_string())?;
            let arguments = vec![
                "serve".into(),
                "--config".into(),
                config.display().to_string(),
            ];
            let program = binary.to_path_buf();
            let mut settings = owned(settings);
            for (_, value) in settings
                .iter_mut()
                .filter(|(_, value)| value == FREE_ADDRESS)
            {
                *value = free_address()?;
            }
            nodes.push(Self::spawn(
                http,
                program,
                arguments,
                settings,
                base_dir.join("log"),
            )?);
        }
        Ok(nodes)
    }

    fn spawn(
        http: String,
        program: PathBuf,
        arguments: Vec<String>,
        environment: Vec<(String, String)>,
        log: PathBuf,
    ) -> Result<Self, String> {
        let started = Instant::now();
        let child = launch(&program, &arguments, &environment, &log)?;
        Ok(Self {
            http,
            program,
            arguments,
            environment,
            log,
            child,
            started,
        })
    }

    /// The value of a variable in its environment.
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        self.environment
            .iter()
            .find_map(|(key, value)| (key == name).then_some(&**value))
    }

    /// The process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Waits until the server is ready, and returns the time since its start.
    pub(crate) async fn ready(&mut self) -> Result<Duration, String> {
        let request = format!("GET {READY_PATH} HTTP/1.1\r\nHost: {}\r\n\r\n", self.http);
        while self.started.elapsed() < READY_TIMEOUT {
            let call = async {
                Connection::open(&self.http)
                    .await?
                    .call(request.as_bytes())
                    .await
                    .map(|_| ())
            };
            match tokio::time::timeout(READY_CALL_TIMEOUT, call).await {
                Ok(Ok(())) => return Ok(self.started.elapsed()),
                Ok(Err(CallError::Malformed(what))) => {
                    return Err(format!("{READY_PATH}: {what}"));
                }
                Ok(Err(_)) | Err(_) => {}
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                return Err(format!(
                    "{} exited ({status}):\n{}",
                    self.program.display(),
                    self.quote()
                ));
            }
            tokio::time::sleep(READY_POLL).await;
        }
        Err(format!(
            "{} was not ready in {READY_TIMEOUT:?}:\n{}",
            self.program.display(),
            self.quote()
        ))
    }

    /// Sends SIGKILL, and waits for the process to exit.
    pub(crate) fn kill(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }

    /// Requests a graceful shutdown, and waits for the process to exit.
    pub(crate) fn stop(&mut self) -> Result<(), String> {
        self.signal("TERM")?;
        let started = Instant::now();
        while started.elapsed() < STOP_TIMEOUT {
            if let Ok(Some(_)) = self.child.try_wait() {
                return Ok(());
            }
            std::thread::sleep(READY_POLL);
        }
        Err(format!(
            "{} did not exit within {STOP_TIMEOUT:?}",
            self.program.display()
        ))
    }

    /// Sends a signal by its name.
    pub(crate) fn signal(&self, name: &str) -> Result<(), String> {
        let status = Command::new("kill")
            .args(["-s", name, &self.pid().to_string()])
            .status();
        match status {
            Ok(status) if status.success() => Ok(()),
            other => Err(format!("kill -s {name}: {other:?}")),
        }
    }

    /// Starts it again with the same directory and ports, after a kill.
    pub(crate) fn restart(&mut self) -> Result<(), String> {
        self.started = Instant::now();
        self.child = launch(&self.program, &self.arguments, &self.environment, &self.log)?;
        Ok(())
    }

    /// The last lines of the log.
    pub(super) fn quote(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_QUOTED)..].join("\n")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // A build with profiling (`scripts/guide`) writes its profile only if it exits normally.
        if std::env::var_os("LLVM_PROFILE_FILE").is_some()
            && matches!(self.child.try_wait(), Ok(None))
        {
            self.stop().ok();
        }
        self.kill();
    }
}

fn owned<'a>(settings: impl IntoIterator<Item = &'a (&'a str, &'a str)>) -> Vec<(String, String)> {
    let pairs = settings.into_iter();
    pairs
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn launch(
    program: &Path,
    arguments: &[String],
    environment: &[(String, String)],
    log: &Path,
) -> Result<Child, String> {
    let file = File::options().create(true).append(true).open(log);
    let file = file.map_err(|error| format!("{}: {error}", log.display()))?;
    let errors = file.try_clone().map_err(|error| error.to_string())?;
    Command::new(program)
        .args(arguments)
        .envs(environment.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .stdout(file)
        .stderr(errors)
        .spawn()
        .map_err(|error| format!("{}: {error}", program.display()))
}

/// Runs a command to completion. If it fails, the error includes its stderr.
pub(super) fn stdout_of(command: &mut Command) -> Result<String, String> {
    let output = command.output();
    let program = command.get_program().to_string_lossy();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{program}: {}: {}", output.status, stderr.trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// An address with a port that was just free. Each call returns a different one.
pub(super) fn free_address() -> Result<String, String> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.end - PORTS.start;
    let next = |_| {
        let nth = std::process::id() + TRIED.fetch_add(1, Ordering::Relaxed);
        format!("127.0.0.1:{}", PORTS.start + nth % count)
    };
    let mut addresses = PORTS.map(next);
    let free = addresses.find(|address| TcpListener::bind(address).is_ok());
    free.ok_or_else(|| format!("no port is free in {PORTS:?}"))
}

fn configuration(data: &Path, http: &str, peer: &str, peers: &[String]) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail. The path is a TOML literal string, so it needs no escaping.
    writeln!(text, "data_dir = '{}'", data.display()).ok();
    writeln!(text, "[http]\nlisten = \"{http}\"").ok();
    writeln!(text, "[peers]\nlisten = \"{peer}\"\nmembers = {peers:?}").ok();
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_lists_every_member() {
        let peers = ["127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned()];
        let text = configuration(Path::new("d/data"), "127.0.0.1:9", &peers[0], &peers);
        assert_eq!(
            text,
            "data_dir = 'd/data'\n[http]\nlisten = \"127.0.0.1:9\"\n[peers]\nlisten = \
             \"127.0.0.1:1\"\nmembers = [\"127.0.0.1:1\", \"127.0.0.1:2\"]\n"
        );
    }

    #[tokio::test]
    async fn server_that_exits_is_reported_with_its_log() {
        let directory = tempfile::tempdir().unwrap();
        let arguments = vec!["-c".to_owned(), "echo no such option; exit 3".to_owned()];
        let log = directory.path().join("log");
        let shell = PathBuf::from("/bin/sh");
        let address = free_address().unwrap();
        let mut server = Server::spawn(address, shell, arguments, Vec::new(), log).unwrap();
        let reason = server.ready().await.unwrap_err();
        assert!(
            reason.contains("exit status: 3") && reason.contains("no such option"),
            "{reason}"
        );
    }
}
